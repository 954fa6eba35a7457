/**
 * Installs the dependencies if node_modules is missing or does not match package-lock.json.
 *
 * A stamp file in node_modules holds the hash of the lock file that last matched. If the stamp differs, the lock file
 * is compared with npm's own record in node_modules, so that a manual `npm ci` is not repeated.
 */
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, lstatSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { SetUpError, readIfThere, say } from './report.mjs';

const stampFile = (root) => join(root, 'node_modules', '.quorate-lock-hash');

export function lockHash(root) {
  return createHash('sha256')
    .update(readFileSync(join(root, 'package-lock.json')))
    .digest('hex');
}

/** Whether exactly the packages and versions of the lock file are installed. */
function installedMatches(root) {
  const hidden = readIfThere(join(root, 'node_modules', '.package-lock.json'));
  if (hidden === undefined) return false;
  const wanted = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8')).packages;
  const installed = JSON.parse(hidden).packages;
  const same = (name) =>
    installed[name]?.version === wanted[name]?.version && installed[name]?.integrity === wanted[name]?.integrity;
  // An optional package may be missing, because it can be for another platform.
  const complete = Object.keys(wanted).every(
    (name) => name === '' || same(name) || (wanted[name].optional && !installed[name]),
  );
  return complete && Object.keys(installed).every((name) => same(name) && existsSync(join(root, name)));
}

export function dependenciesAreFresh(root) {
  const hash = lockHash(root);
  if (readIfThere(stampFile(root)) === hash) return true;
  if (!installedMatches(root)) return false;
  writeFileSync(stampFile(root), hash);
  return true;
}

/** Returns the npm that started this script, or else the one on the PATH. */
function npmCommand() {
  const script = process.env['npm_execpath'];
  if (script !== undefined && basename(script).startsWith('npm')) return [process.execPath, [script]];
  return [process.platform === 'win32' ? 'npm.cmd' : 'npm', []];
}

export function installDependencies(root) {
  const directory = join(root, 'node_modules');
  if (lstatSync(directory, { throwIfNoEntry: false })?.isSymbolicLink()) {
    throw new SetUpError('node_modules is a link and does not match package-lock.json: run npm ci where it points to');
  }
  say(
    existsSync(directory)
      ? 'dependencies are stale, installing them (npm ci) ...'
      : 'installing dependencies (npm ci) ...',
  );
  const [command, prefix] = npmCommand();
  // The build needs the development dependencies regardless of NODE_ENV. npm writes to stderr to keep stdout clean.
  const args = [...prefix, 'ci', '--include=dev', '--no-audit', '--no-fund', '--loglevel=error'];
  const { status, error } = spawnSync(command, args, { cwd: root, stdio: ['ignore', 2, 2] });
  if (error !== undefined || status !== 0) {
    const found = error === undefined ? `it ended with ${status}` : error.message;
    throw new SetUpError(`npm ci failed (${found}). See its messages above, and check that the registry is reachable.`);
  }
  writeFileSync(stampFile(root), lockHash(root));
}
