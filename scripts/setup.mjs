/**
 * The first step of every npm script: `node scripts/setup.mjs [dist/program.js [arguments]]`. It installs the
 * dependencies and builds the sources if they are missing or stale, and then runs the script in this OS process.
 *
 * Concurrent runs are safe, because one waits for the other. This file is plain JavaScript without dependencies. Old
 * versions of Node.js must be able to parse it, so that their users get a helpful error.
 */
import { dirname, join, resolve } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';

const NODE_MAJOR_MIN = 20;

async function setUp(root) {
  const { dependenciesAreFresh, installDependencies } = await import('./setup/dependencies.mjs');
  const { buildIsFresh, build } = await import('./setup/build.mjs');
  if (dependenciesAreFresh(root) && buildIsFresh(root)) return;
  const { withLock } = await import('./setup/lock.mjs');
  await withLock(join(root, 'dist', '.setup-lock'), () => {
    // Another run may have done the work while this one waited for the lock.
    if (!dependenciesAreFresh(root)) installDependencies(root);
    if (!buildIsFresh(root)) build(root);
  });
}

async function main() {
  const major = Number(process.versions.node.split('.')[0]);
  if (major < NODE_MAJOR_MIN) {
    throw new Error(
      'this is Node ' +
        process.versions.node +
        ', but Node ' +
        NODE_MAJOR_MIN +
        ' or newer is needed: https://nodejs.org',
    );
  }
  const root = resolve(dirname(fileURLToPath(import.meta.url)), '..');
  await setUp(root);
  const program = process.argv[2];
  if (program === undefined) return;
  const file = join(root, program);
  process.argv.splice(1, 2, file);
  await import(pathToFileURL(file).href);
}

main().catch((error) => {
  // A setup problem is printed as one line. Any other error is a bug, so its stack trace is printed.
  console.error(error.isSetUpError || error.message.startsWith('this is Node') ? 'quorate: ' + error.message : error);
  process.exitCode = 1;
});
