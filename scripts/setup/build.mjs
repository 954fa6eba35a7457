/**
 * Builds the sources into dist/ if they have changed since the last build.
 *
 * A stamp file in dist/ lists the path, size and modification time of every source, and the hash of the lock file,
 * because another compiler version may build differently. The stamp is removed before a build, so a partial build never
 * counts as fresh. Outputs of deleted sources are removed afterward, so a deleted test stops running.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { lockHash } from './dependencies.mjs';
import { buildPage } from './page.mjs';
import { SetUpError, readIfThere, say } from './report.mjs';

const stampFile = (root) => join(root, 'dist', '.build-stamp');
const OUTPUT = /\.(?:js|js\.map|d\.ts|d\.ts\.map)$/;
const isSource = (path) => /\.tsx?$/.test(path) && !path.endsWith('.d.ts');
/** The HTML and CSS files of the dashboard. */
const isPageFile = (path) => /\/page\/[^/]*\.(?:css|html)$/.test(path);

/** Returns all files below a directory, as paths relative to the root. */
function filesBelow(root, directory) {
  const found = [];
  for (const entry of readdirSync(join(root, directory), { withFileTypes: true })) {
    const path = `${directory}/${entry.name}`;
    if (entry.isDirectory() && entry.name !== 'node_modules') found.push(...filesBelow(root, path));
    else if (entry.isFile()) found.push(path);
  }
  return found;
}

/** Returns the project directories that the root tsconfig.json references. */
function projectDirectories(root) {
  const solution = JSON.parse(readFileSync(join(root, 'tsconfig.json'), 'utf8'));
  return solution.references.map((reference) => reference.path.replace(/^\.\//, ''));
}

/** Removes duplicates, because one project may be inside another. */
function sourceFiles(root, isWanted = isSource) {
  const all = projectDirectories(root).flatMap((directory) => filesBelow(root, directory));
  return [...new Set(all)].filter(isWanted);
}

/** Returns one line for each input of the build. */
function fingerprint(root, sources) {
  const settings = projectDirectories(root).map((directory) => `${directory}/tsconfig.json`);
  const pageFiles = sourceFiles(root, isPageFile);
  const lines = [
    ...sources,
    ...pageFiles,
    ...settings,
    'tsconfig.json',
    'scripts/tsconfig.base.json',
    'package.json',
  ].map((path) => {
    const stat = statSync(join(root, path), { throwIfNoEntry: false });
    return `${stat?.mtimeMs} ${stat?.size} ${path}`;
  });
  return [lockHash(root), ...lines].join('\n');
}

/**
 * Whether every changed file is newer than the last build. The compiler compares only modification times, so an
 * incremental build would miss a file that was replaced by an older one, for example from an archive.
 */
function changesAreNewer(root, now) {
  const before = readIfThere(stampFile(root));
  if (before === undefined) return false;
  const builtMs = statSync(stampFile(root)).mtimeMs;
  const known = new Set(before.split('\n'));
  return now.split('\n').every((line) => known.has(line) || Number.parseFloat(line) > builtMs);
}

const outputOf = (source) => `dist/${source.replace(/\.tsx?$/, '.js')}`;
const missingOutputs = (root, sources) => sources.filter((source) => !existsSync(join(root, outputOf(source))));

export function buildIsFresh(root) {
  const sources = sourceFiles(root);
  return readIfThere(stampFile(root)) === fingerprint(root, sources) && missingOutputs(root, sources).length === 0;
}

function compile(root, args) {
  const compiler = join(root, 'node_modules', 'typescript', 'bin', 'tsc');
  const { status } = spawnSync(process.execPath, [compiler, '-b', ...args], { cwd: root, stdio: ['ignore', 2, 2] });
  if (status !== 0) throw new SetUpError('the build failed: see the messages of tsc above');
}

function removeOrphans(root) {
  for (const directory of projectDirectories(root)) {
    if (!existsSync(join(root, 'dist', directory))) continue;
    for (const path of filesBelow(root, `dist/${directory}`)) {
      const source = join(root, path.replace(/^dist\//, '').replace(OUTPUT, '.ts'));
      if (OUTPUT.test(path) && !existsSync(source) && !existsSync(`${source}x`)) {
        rmSync(join(root, path));
        if (readdirSync(dirname(join(root, path))).length === 0) rmSync(dirname(join(root, path)), { recursive: true });
      }
    }
  }
}

/**
 * package.json points to dist/package/, where `prepack` writes the bundles. This writes re-exports of the current build
 * there, for applications that use the repository itself as the package.
 */
function writePackageEntries(root) {
  const target = join(root, 'dist', 'package');
  rmSync(target, { recursive: true, force: true });
  const manifest = readFileSync(join(root, 'package.json'), 'utf8');
  for (const [, path] of manifest.matchAll(/"(?:\.\/)?dist\/package\/([^"]+\.(?:js|d\.ts))"/g)) {
    const built = relative(dirname(join(target, path)), join(root, 'dist', path)).replaceAll('\\', '/');
    mkdirSync(dirname(join(target, path)), { recursive: true });
    writeFileSync(join(target, path), `#!/usr/bin/env node\nexport * from '${built.replace(/\.d\.ts$/, '.js')}';\n`);
  }
}

export function build(root) {
  say('building ...');
  // The stamp is computed first, so a source that changes during the build causes another build.
  const sources = sourceFiles(root);
  const stamp = fingerprint(root, sources);
  const incremental = changesAreNewer(root, stamp);
  rmSync(stampFile(root), { force: true });
  writePackageEntries(root);
  compile(root, incremental ? [] : ['--force']);
  // The compiler trusts its build info and does not notice a deleted output.
  if (missingOutputs(root, sources).length > 0) compile(root, ['--force']);
  removeOrphans(root);
  buildPage(root);
  writeFileSync(stampFile(root), stamp);
}
