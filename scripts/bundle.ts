/**
 * Builds dist/package/, which is the published code. Each layer is bundled into one file, and all types into another.
 * `npm pack` runs this first. The repository itself runs from the compiler's output in dist/.
 *
 * For an install from a git URL, npm runs only the script `prepare`. That script does nothing when npm works on this
 * package itself, because setup.mjs holds its lock while it runs `npm ci`.
 *
 * The bundles are not minified and keep their comments, so the package needs no source maps.
 *
 * Threads load some modules of the library by URL. Each of those modules keeps a file at its original path, and
 * `import.meta.url` keeps the value that it has without bundling. When an application bundles the package into one
 * file, those paths no longer exist. The URLs then start with `quorate:`, and runtime/node/bundled.ts resolves them
 * with a table that is generated here.
 */
import { build } from 'esbuild';
import { cpSync, existsSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { basename, dirname, join, relative, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { rollup, type LogHandler, type OutputOptions, type Plugin } from 'rollup';
import { dts } from 'rollup-plugin-dts';
import { repositoryRoot } from './repository.ts';

const compiled = join(repositoryRoot, 'dist');
/** The URL scheme of modules that have no file. */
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
/** Entry points that no module of the package refers to. */
const FOR_BUNDLERS = ['runtime/node/bundled', 'runtime/node/bundled-entry'];

/** `NAMED_OTHER` matches the URL of another module, and `NAMED_ITSELF` a module that passes its own URL. */
const NAMED_OTHER = /new URL\('(\.[^']+\.js)', import\.meta\.url\)/g;
const NAMED_ITSELF = /(?:\bmodule(?: =|:)|\bspawn\w*\()\s*import\.meta\.url/;

/**
 * Modules that stay out of the shared bundles. Thread entries have side effects on import, and importing the store must
 * not load the CLI or the simulator.
 */
const STANDS_ALONE = /-entry\.js$|^kv\/tools\/(?:cli|testing)\b|\/bundled\.js$|\/page-files\.js$/;
/** The dashboard's files, which are loaded on demand. `import` and `require` share one copy. */
const PAGE = './page-files.js';
/** The modules that choose which copy of the library a thread loads. They must not import the library themselves. */
const LOADER = /^runtime\/(?:required|node\/(?:own-copy|tsx|resolve-package))\.js$/;
/** Among the shared bundles, only these modules and the loader may import dynamically. See runtime/imports.ts. */
const IMPORTS = /\/imports\.js$/;

const distPathOf = (id: string): string => relative(compiled, id).replaceAll('\\', '/');

const keepModulePaths = (places: Set<string>): Plugin => ({
  name: 'modules keep their places',
  resolveId: (source, importer) =>
    importer !== undefined && source.endsWith('/bundled.js') ? { id: '#bundled', external: true } : null,
  transform(code, id) {
    const named = [...code.matchAll(NAMED_OTHER)].map(([, path = '']) => resolve(dirname(id), path));
    if (NAMED_ITSELF.test(code)) named.push(id);
    for (const module of named) {
      const place = distPathOf(module);
      // The match may be in a comment and name a file that does not exist.
      if (places.has(place) || !existsSync(module)) continue;
      places.add(place);
      this.emitFile({ type: 'chunk', id: module, fileName: place });
    }
    return null;
  },
  resolveImportMeta(property, { moduleId }) {
    if (property !== 'url') return null;
    const place = distPathOf(moduleId);
    // Avoid `new URL('./...', import.meta.url)`, because bundlers treat it as an asset to copy.
    const directory = '/^.*\\/dist\\/package\\//.exec(import.meta.url)?.[0]';
    // Each copy of the library is identified by its file, if it has one.
    if (place === COPIES)
      return `(${directory}?.concat(import.meta.url.endsWith('.cjs') ? 'required.cjs' : '${place}') ?? import.meta.url ?? '${SCHEME}')`;
    return `((${directory} ?? '${SCHEME}/') + '${place}')`;
  },
  renderDynamicImport({ moduleId }) {
    const place = distPathOf(moduleId);
    if ([STANDS_ALONE, LOADER, IMPORTS].some((small) => small.test(place))) return null;
    throw new Error(`${place} has a dynamic import. Move it to runtime/imports.ts.`);
  },
});

/**
 * Writes the module table and the thread code for applications that bundle the package. Bundlers resolve `#bundled` to
 * this table through the `module` condition. Node.js resolves it to runtime/node/bundled.ts.
 */
async function writeBundled(directory: string, places: readonly string[]): Promise<void> {
  const file = join(directory, 'bundled.js');
  const modules = places.map((place) => `'${place}': () => import('./${place}'),\n`).join('');
  const loadThreadCode = "() => import('./thread-code.js')";
  writeFileSync(file, `export const bundled = { modules: {\n${modules}}, loadThreadCode: ${loadThreadCode} };\n`);
  const { outputFiles } = await build({
    entryPoints: [join(directory, 'runtime/node/bundled-entry.js')],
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
  writeFileSync(join(directory, 'thread-code.js'), `export default ${JSON.stringify(outputFiles[0]?.text)};\n`);
}

/**
 * Writes the CommonJS build for environments that cannot `require` ES modules: Jest, and Node.js before 20.19. The
 * library is one file, and each entry point exports its part. Threads still run the ES modules. The type declarations
 * are written for CommonJS and re-exported for ES modules.
 */
async function writeRequired(directory: string, entries: readonly string[]): Promise<void> {
  const parts = entries.map((entry, index) => `export * as p${index} from './${entry}.js';`);
  const { outputFiles } = await build({
    stdin: { contents: parts.join('\n'), resolveDir: directory },
    packages: 'external',
    external: [PAGE],
    alias: { '#bundled': join(directory, 'runtime/node/bundled.js') },
    define: { 'import.meta.url': 'fileUrl' },
    banner: { js: "const fileUrl = require('node:url').pathToFileURL(__filename).href;" },
    bundle: true,
    minify: true,
    keepNames: true,
    logLevel: 'error',
    platform: 'node',
    write: false,
  });
  const page = join(directory, PAGE);
  writeFileSync(
    page.replace(/js$/, 'cjs'),
    readFileSync(page, 'utf8').replace(/export \{ (\w+) \};[^]*/, 'module.exports = { $1 };\n'),
  );
  writeFileSync(page, `export { PAGE_FILES } from '${PAGE.replace(/js$/, 'cjs')}';\n`);
  // Jest also lacks `import()` unless it is enabled with a flag.
  const text = (outputFiles[0]?.text ?? '')
    .replaceAll(PAGE, PAGE.replace(/js$/, 'cjs'))
    .replace(/\bimport\(("[^"]+")\)/g, 'Promise.resolve(require($1))');
  writeFileSync(join(directory, 'required.cjs'), text);
  renameSync(join(directory, 'types.d.ts'), join(directory, 'types.d.cts'));
  for (const [index, entry] of entries.entries()) {
    const file = join(directory, entry);
    const required = relative(dirname(file), join(directory, 'required.cjs')).replaceAll('\\', '/');
    writeFileSync(`${file}.cjs`, `module.exports = require('${required}').p${index};\n`);
    writeFileSync(
      `${file}.d.cts`,
      readFileSync(`${file}.d.ts`, 'utf8').replace(/(?<= from '\..*\.)js(?=';$)/gm, 'cjs'),
    );
    writeFileSync(`${file}.d.ts`, `export * from './${basename(entry)}.cjs';\n`);
  }
}

/**
 * Fails on warnings, except for cycles, which the linter checks, and the top-level `this` in the compiler's helpers.
 */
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
    const place = distPathOf(id);
    // Shared types get their own file. An entry point that contained them would export them under one-letter names.
    if (extension === '.d.ts') return Object.values(input).includes(id) ? undefined : 'types';
    if (STANDS_ALONE.test(place)) return undefined;
    if (IMPORTS.test(place)) return 'imports';
    return LOADER.test(place) ? 'loader' : place.split('/')[0];
  };
  const names = { entryFileNames: `[name]${extension}`, chunkFileNames: `[name]${extension}` };
  await bundle.write({ ...names, manualChunks, hoistTransitiveImports: false, ...output });
  await bundle.close();
}

/** Bundles the compiler's output into `target`, and replaces its previous contents. */
export async function bundlePackage(target: string): Promise<void> {
  const places = new Set(ENTRIES.map((entry) => `${entry}.js`));
  const typed = ENTRIES.filter((entry) => entry !== 'kv/tools/cli/main');
  const fresh = `${target}.new`;
  rmSync(fresh, { recursive: true, force: true });
  await write('.js', [...ENTRIES, ...FOR_BUNDLERS], keepModulePaths(places), { dir: fresh });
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
 * Makes a copy of dist/ for tests, in which each module of the library re-exports its part of a bundle. A thread then
 * loads three files instead of hundreds, and a test can still import any module.
 */
export async function joinModules(target: string): Promise<void> {
  cpSync(compiled, target, { recursive: true, filter: (path) => !/\.(?:map|d\.ts)$/.test(path) });
  const plugin: Plugin = {
    name: 'every module keeps its place',
    moduleParsed({ id, isEntry }) {
      if (!isEntry) this.emitFile({ type: 'chunk', id, fileName: distPathOf(id), preserveSignature: 'strict' });
    },
    resolveImportMeta: (property, { moduleId }) =>
      property === 'url' ? JSON.stringify(pathToFileURL(join(target, distPathOf(moduleId)))) : null,
  };
  await write('.js', ['kv/index', 'runtime/index', 'supervisors/index'], plugin, { dir: target });
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) await bundlePackage(join(compiled, 'package'));
