/**
 * Makes dist/package/, which is what users get: all modules of a folder in one file, and the types in another. `npm
 * pack` runs this before it packs; the repository itself runs from the compiler's output in dist/.
 *
 * Threads load modules of this library by their URL. Each module that is named so has a file at its own place, with its
 * own exports, and `import.meta.url` stays the URL of the module that says it. Once others bundle the package into one
 * file there are no such places. Then these URLs begin with `quorate:`, and what is named by them is found by
 * runtime/node/bundled.ts, which is filled in here.
 */
import { build } from 'esbuild';
import { cpSync, existsSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { basename, dirname, join, relative, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { rollup, type LogHandler, type OutputOptions, type Plugin } from 'rollup';
import { dts } from 'rollup-plugin-dts';
import { repositoryRoot } from './repository.ts';

const compiled = join(repositoryRoot, 'dist');
/** Of URLs of modules that have no files. */
const SCHEME = 'quorate:';
const COPIES = 'runtime/copies.js';
const ENTRIES = [
  'kv/index',
  'runtime/index',
  'supervisors/index',
  'kv/tools/otel/index',
  'kv/tools/testing/index',
  'kv/store/roles/index',
  'runtime/erlang/index',
  'kv/tools/frameworks/fastify',
  'kv/tools/frameworks/nestjs',
  'kv/tools/frameworks/node-cron',
  'kv/tools/cli/main',
];
/** No module of the package names these. */
const FOR_BUNDLERS = ['runtime/node/bundled', 'runtime/node/bundled-entry'];

/** `new URL('./other.js', import.meta.url)` names another module; the rest are the ways in which one names itself. */
const NAMED_OTHER = /new URL\('(\.[^']+\.js)', import\.meta\.url\)/g;
const NAMED_ITSELF = /(?:\bmodule(?: =|:)|\bspawn\w*\()\s*import\.meta\.url/;

/**
 * Entries do something when they are loaded, and neither the command nor what is for tests is loaded with the store:
 * those stay files of their own.
 */
const STANDS_ALONE = /-entry\.js$|^kv\/tools\/(?:cli|testing)\b|\/bundled\.js$|\/page-files\.js$/;
/** The observer page, which is loaded when it is served: there is one copy of it, for `import` and for `require`. */
const PAGE = './page-files.js';
/** What tells a thread which copy of the library to load must not bring one along. */
const LOADER = /^runtime\/(?:required|node\/(?:own-copy|tsx|resolve-package))\.js$/;
/** Beside these only the loader has dynamic imports: runtime/imports.ts says why. */
const IMPORTS = /\/imports\.js$/;

const placeOf = (id: string): string => relative(compiled, id).replaceAll('\\', '/');

const keepPlaces = (places: Set<string>): Plugin => ({
  name: 'modules keep their places',
  resolveId: (source, importer) =>
    importer !== undefined && source.endsWith('/bundled.js') ? { id: '#bundled', external: true } : null,
  load: (id) => ({ code: readFileSync(id, 'utf8'), map: readFileSync(`${id}.map`, 'utf8') }),
  transform(code, id) {
    const named = [...code.matchAll(NAMED_OTHER)].map(([, path = '']) => resolve(dirname(id), path));
    if (NAMED_ITSELF.test(code)) named.push(id);
    for (const module of named) {
      const place = placeOf(module);
      // A comment may name what is not there.
      if (places.has(place) || !existsSync(module)) continue;
      places.add(place);
      this.emitFile({ type: 'chunk', id: module, fileName: place });
    }
    return null;
  },
  resolveImportMeta(property, { moduleId }) {
    if (property !== 'url') return null;
    const place = placeOf(moduleId);
    // No `new URL('./...', import.meta.url)`, by which bundlers mean files to take along.
    const folder = '/^.*\\/dist\\/package\\//.exec(import.meta.url)?.[0]';
    // Of several copies each is known by its file, as far as it has one.
    if (place === COPIES)
      return `(${folder}?.concat(import.meta.url.endsWith('.cjs') ? 'required.cjs' : '${place}') ?? import.meta.url ?? '${SCHEME}')`;
    return `((${folder} ?? '${SCHEME}/') + '${place}')`;
  },
  renderDynamicImport({ moduleId }) {
    const place = placeOf(moduleId);
    if ([STANDS_ALONE, LOADER, IMPORTS].some((small) => small.test(place))) return null;
    throw new Error(`${place} has a dynamic import: its place is runtime/imports.ts`);
  },
  /** Files that only pass on what others export have nothing to debug. */
  generateBundle(_options, files) {
    for (const file of Object.values(files)) {
      if (file.type !== 'chunk' || file.map === null || file.map.sources.length > 0) continue;
      delete files[`${file.fileName}.map`];
      file.code = file.code.replace(/\/\/# sourceMappingURL=.*\n/, '');
    }
  },
});

/**
 * What bundlers take along: `#bundled` is this for them (by the condition `module`), and runtime/node/bundled.ts for
 * Node.
 */
async function writeBundled(folder: string, places: readonly string[]): Promise<void> {
  const file = join(folder, 'bundled.js');
  const modules = places.map((place) => `'${place}': () => import('./${place}'),\n`).join('');
  const loadThreadCode = "() => import('./thread-code.js')";
  writeFileSync(file, `export const bundled = { modules: {\n${modules}}, loadThreadCode: ${loadThreadCode} };\n`);
  const { outputFiles } = await build({
    entryPoints: [join(folder, 'runtime/node/bundled-entry.js')],
    external: ['./thread-code.js', PAGE, 'piscina'],
    nodePaths: [join(repositoryRoot, 'node_modules')],
    alias: { '#bundled': file },
    define: { 'import.meta.url': `'${SCHEME}threads'` },
    bundle: true,
    minify: true,
    keepNames: true,
    logLevel: 'error',
    platform: 'node',
    write: false,
  });
  writeFileSync(join(folder, 'thread-code.js'), `export default ${JSON.stringify(outputFiles[0]?.text)};\n`);
}

/**
 * The library for those who cannot `require` modules: Jest, and Node before 20.19. All in one file, of which each entry
 * gives its part. Threads run the modules all the same. The types are those of `require`, and passed on to `import`.
 */
async function writeRequired(folder: string, entries: readonly string[]): Promise<void> {
  const parts = entries.map((entry, index) => `export * as p${index} from './${entry}.js';`);
  const { outputFiles } = await build({
    stdin: { contents: parts.join('\n'), resolveDir: folder },
    packages: 'external',
    external: [PAGE],
    alias: { '#bundled': join(folder, 'runtime/node/bundled.js') },
    define: { 'import.meta.url': 'fileUrl' },
    banner: { js: "const fileUrl = require('node:url').pathToFileURL(__filename).href;" },
    bundle: true,
    minify: true,
    keepNames: true,
    logLevel: 'error',
    platform: 'node',
    write: false,
  });
  const page = join(folder, PAGE);
  writeFileSync(
    page.replace(/js$/, 'cjs'),
    readFileSync(page, 'utf8').replace(/export \{ (\w+) \};[^]*/, 'module.exports = { $1 };\n'),
  );
  writeFileSync(page, `export { PAGE_FILES } from '${PAGE.replace(/js$/, 'cjs')}';\n`);
  // Jest has no `import()` either, unless it is asked for.
  const text = (outputFiles[0]?.text ?? '')
    .replaceAll(PAGE, PAGE.replace(/js$/, 'cjs'))
    .replace(/\bimport\(("[^"]+")\)/g, 'Promise.resolve(require($1))');
  writeFileSync(join(folder, 'required.cjs'), text);
  renameSync(join(folder, 'types.d.ts'), join(folder, 'types.d.cts'));
  for (const [index, entry] of entries.entries()) {
    const file = join(folder, entry);
    const required = relative(dirname(file), join(folder, 'required.cjs')).replaceAll('\\', '/');
    writeFileSync(`${file}.cjs`, `module.exports = require('${required}').p${index};\n`);
    writeFileSync(
      `${file}.d.cts`,
      readFileSync(`${file}.d.ts`, 'utf8').replace(/(?<= from '\..*\.)js(?=';$)/gm, 'cjs'),
    );
    writeFileSync(`${file}.d.ts`, `export * from './${basename(entry)}.cjs';\n`);
  }
}

/** Cycles are the linter's matter, and the compiler's helpers begin with a `this` that is nothing. */
const onLog: LogHandler = (level, log) => {
  if (level !== 'warn' || log.code === 'CIRCULAR_DEPENDENCY' || log.code === 'THIS_IS_UNDEFINED') return;
  throw new Error(`bundling: ${log.message}`);
};

async function write(
  extension: string,
  entries: readonly string[],
  plugin: Plugin,
  output: OutputOptions,
): Promise<void> {
  const input = Object.fromEntries(entries.map((entry) => [entry, join(compiled, entry + extension)]));
  const bundle = await rollup({ input, external: /^[^./]/, plugins: [plugin], onLog });
  const manualChunks = (id: string): string | undefined => {
    const place = placeOf(id);
    // an entry that had types of another in its file would export them too, under one letter each
    if (extension === '.d.ts') return Object.values(input).includes(id) ? undefined : 'types';
    if (STANDS_ALONE.test(place)) return undefined;
    if (IMPORTS.test(place)) return 'imports';
    return LOADER.test(place) ? 'loader' : place.split('/')[0];
  };
  const names = { entryFileNames: `[name]${extension}`, chunkFileNames: `[name]${extension}` };
  await bundle.write({ ...names, manualChunks, hoistTransitiveImports: false, ...output });
  await bundle.close();
}

/** Bundles what is built into a folder that is made anew. */
export async function bundlePackage(target: string): Promise<void> {
  const places = new Set(ENTRIES.map((entry) => `${entry}.js`));
  const typed = ENTRIES.filter((entry) => entry !== 'kv/tools/cli/main');
  const fresh = `${target}.new`;
  rmSync(fresh, { recursive: true, force: true });
  await write('.js', [...ENTRIES, ...FOR_BUNDLERS], keepPlaces(places), { dir: fresh, sourcemap: true });
  await writeBundled(
    fresh,
    [...places].sort().filter((place) => !ENTRIES.includes(place.slice(0, -'.js'.length))),
  );
  await write('.d.ts', typed, dts(), { dir: fresh });
  await writeRequired(fresh, typed);
  rmSync(target, { recursive: true, force: true });
  renameSync(fresh, target);
}

/**
 * A copy of dist/ for tests, in which each module of the library only passes on its part of a bundle: a thread loads
 * three files in place of five hundred, and a test can still import any module.
 */
export async function joinModules(target: string): Promise<void> {
  cpSync(compiled, target, { recursive: true, filter: (path) => !/\.(?:map|d\.ts)$/.test(path) });
  const plugin: Plugin = {
    name: 'every module keeps its place',
    moduleParsed({ id, isEntry }) {
      if (!isEntry) this.emitFile({ type: 'chunk', id, fileName: placeOf(id), preserveSignature: 'strict' });
    },
    resolveImportMeta: (property, { moduleId }) =>
      property === 'url' ? JSON.stringify(pathToFileURL(join(target, placeOf(moduleId)))) : null,
  };
  await write('.js', ['kv/index', 'runtime/index', 'supervisors/index'], plugin, { dir: target });
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) await bundlePackage(join(compiled, 'package'));
