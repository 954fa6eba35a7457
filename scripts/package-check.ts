/**
 * Checks the published package. It packs the tarball, runs publint and attw on it, and installs it into an empty
 * project. There it imports every export, compiles against the types of every export, and runs the CLI.
 *
 * `checkPackage` takes the directory to pack, so that tests can show that it rejects a broken package.
 */
import { spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { forNpm } from './environment.ts';
import { bundlePackage } from './bundle.ts';
import { repositoryRoot } from './repository.ts';

interface Target {
  readonly types?: string;
  readonly require?: Target;
  readonly default?: string | Target;
}

interface Manifest {
  readonly name: string;
  readonly exports: Readonly<Record<string, string | Target>>;
  readonly bin?: Readonly<Record<string, string>>;
  readonly scripts?: Readonly<Record<string, string>>;
}

class PackageProblem extends Error {}

function run(what: string, cwd: string, program: string, args: readonly string[]): string {
  const env = program === 'npm' ? forNpm() : process.env;
  const { status, stdout, stderr, error } = spawnSync(program, args, { cwd, encoding: 'utf8', env });
  if (error !== undefined) throw new PackageProblem(`${what}: ${error.message}`);
  if (status !== 0) throw new PackageProblem(`${what} ended with ${status}:\n${stdout}${stderr}`);
  return stdout;
}

const runTool = (what: string, cwd: string, path: string, ...args: readonly string[]): string =>
  run(what, cwd, process.execPath, [join(repositoryRoot, 'node_modules', path), ...args]);

/** Returns the path of the tarball. */
export function pack(directory: string, target: string): string {
  // Skip `prepack`, because the caller has already built the files.
  const output = run('npm pack', directory, 'npm', [
    'pack',
    '--json',
    '--ignore-scripts',
    '--pack-destination',
    target,
  ]);
  const parsed: unknown = JSON.parse(output);
  const report = (Array.isArray(parsed) ? parsed[0] : Object.values(parsed as object)[0]) as { filename: string };
  return join(target, report.filename);
}

/**
 * Fills a directory with the package as it is after `prepack`. Packing in place would disturb other commands that use
 * dist/ at the same time.
 */
export async function stageRepository(directory: string): Promise<string> {
  await bundlePackage(join(directory, 'dist', 'package'));
  for (const name of ['package.json', 'README.md', 'LICENSE', 'CHANGELOG.md', 'examples']) {
    cpSync(join(repositoryRoot, name), join(directory, name), { recursive: true });
  }
  return directory;
}

const typesOf = (target: string | Target | undefined): string | undefined =>
  typeof target === 'object' ? (target.types ?? typesOf(target.default)) : undefined;

function checkManifest(manifest: Manifest, installed: string): void {
  for (const script of ['preinstall', 'install', 'postinstall']) {
    if (manifest.scripts?.[script] !== undefined)
      throw new PackageProblem(`the package has an install script: ${script}`);
  }
  for (const [path, target] of Object.entries(manifest.exports)) {
    if (path.endsWith('.json')) continue;
    const types = typesOf(target);
    if (types === undefined || !existsSync(join(installed, types))) {
      throw new PackageProblem(`the export ${path} has no types (${types ?? 'no types condition'})`);
    }
  }
}

/** Rejects dependencies that have install scripts. */
function checkDependencies(consumer: string): void {
  const lock = JSON.parse(readFileSync(join(consumer, 'package-lock.json'), 'utf8')) as {
    packages: Record<string, { hasInstallScript?: boolean }>;
  };
  const scripted = Object.keys(lock.packages).filter((name) => lock.packages[name]?.hasInstallScript);
  if (scripted.length > 0) throw new PackageProblem(`install scripts in dependencies: ${scripted.join(', ')}`);
}

/** Requires every export with `require(esm)` disabled, as in Jest and in older versions of Node.js. */
function requireExports({ name, exports }: Manifest, consumer: string): void {
  const required = Object.keys(exports).filter((path) => (exports[path] as Target).require !== undefined);
  writeFileSync(join(consumer, 'use.cjs'), required.map((path) => `require('${name + path.slice(1)}');\n`).join(''));
  const flag = '--no-experimental-require-module';
  const flags = process.allowedNodeEnvironmentFlags.has(flag) ? [flag] : [];
  run('requiring every export', consumer, process.execPath, [...flags, 'use.cjs']);
}

/** Uses every export from JavaScript and TypeScript, both as an ES module and from CommonJS. */
function useExports(manifest: Manifest, consumer: string): void {
  const names = Object.keys(manifest.exports)
    .filter((path) => !path.endsWith('.json'))
    .map((path) => manifest.name + path.slice(1));
  writeFileSync(join(consumer, 'use.mjs'), names.map((name) => `await import('${name}');\n`).join(''));
  run('importing every export', consumer, process.execPath, ['use.mjs']);
  requireExports(manifest, consumer);
  const lines = names.map(
    (name, index) => `import * as m${index} from '${name}';\nexport const k${index} = m${index};\n`,
  );
  for (const file of ['use.mts', 'use.cts']) writeFileSync(join(consumer, file), lines.join(''));
  mkdirSync(join(consumer, 'node_modules', '@types'), { recursive: true });
  symlinkSync(join(repositoryRoot, 'node_modules', '@types', 'node'), join(consumer, 'node_modules', '@types', 'node'));
  const options = ['--noEmit', '--strict', '--module', 'nodenext', '--target', 'es2022', '--types', 'node'];
  runTool(
    'compiling against the types',
    consumer,
    'typescript/bin/tsc',
    ...options,
    '--skipLibCheck',
    'false',
    'use.mts',
    'use.cts',
  );
}

function runCommands(manifest: Manifest, consumer: string, smoke: Smoke): void {
  for (const name of Object.keys(manifest.bin ?? {})) {
    const output = run(`${name} --help`, consumer, join(consumer, 'node_modules', '.bin', name), ['--help']);
    if (!output.includes(name)) throw new PackageProblem(`${name} --help printed no usage: ${output}`);
    const [args, expected] = smoke;
    if (args.length === 0) continue;
    const printed = run(`${name} ${args.join(' ')}`, consumer, join(consumer, 'node_modules', '.bin', name), args);
    if (printed !== expected) throw new PackageProblem(`${name} ${args.join(' ')} printed ${printed}`);
  }
}

/** The arguments of a smoke test for the package's CLI, and the expected output. */
export type Smoke = readonly [args: readonly string[], printed: string];

/** Packs the directory, and throws if the package has a problem. */
export function checkPackage(directory: string, smoke: Smoke = [[], '']): void {
  const work = mkdtempSync(join(tmpdir(), 'quorate-package-'));
  try {
    const tarball = pack(directory, work);
    runTool('publint', work, 'publint/src/cli.js', 'run', tarball, '--strict');
    runTool('attw', work, '@arethetypeswrong/cli/dist/index.js', tarball, '--profile', 'esm-only', '--no-color');
    const consumer = join(work, 'consumer');
    mkdirSync(consumer);
    writeFileSync(join(consumer, 'package.json'), '{ "private": true, "type": "module" }\n');
    const args = ['install', '--no-audit', '--no-fund', '--ignore-scripts', '--loglevel=error', tarball];
    run('installing the tarball', consumer, 'npm', args);
    const packed = JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8')) as { name: string };
    const installed = join(consumer, 'node_modules', packed.name);
    const manifest = JSON.parse(readFileSync(join(installed, 'package.json'), 'utf8')) as Manifest;
    checkManifest(manifest, installed);
    checkDependencies(consumer);
    useExports(manifest, consumer);
    runCommands(manifest, consumer, smoke);
  } finally {
    rmSync(work, { recursive: true, force: true });
  }
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-staged-'));
  try {
    // This starts a node with its worker thread, network and store. Its number is unlikely to be in use.
    const node = ['node', '987', '--data-dir', 'state', '--wait', '0', '--eval', "(await put('apple', 1)).error"];
    checkPackage(await stageRepository(directory), [node, "'no_quorum'\n"]);
    console.log('The package installs into an empty project, and every export works with its types.');
  } catch (error) {
    if (!(error instanceof PackageProblem)) throw error;
    console.error(error.message);
    process.exitCode = 1;
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}
