/**
 * Creates the directory for `TESTS_PACKAGE` (see test/kit/package.ts): `node dist/scripts/stage.js DIRECTORY`. It
 * contains the published package, its dependencies, the examples and the test applications. The examples import the
 * package by name, and the test applications import it by its path in the repository.
 */
import { cpSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { stageRepository } from './package-check.ts';
import { repositoryRoot } from './repository.ts';

const directory = await stageRepository(process.argv[2] as string);
const dist = join(directory, 'dist');
for (const programs of ['examples', 'test/deployments', 'test/fixtures', 'test/kv/kit']) {
  cpSync(join(repositoryRoot, 'dist', programs), join(dist, programs), { recursive: true });
}
for (const entry of ['runtime', 'supervisors', 'kv']) {
  mkdirSync(join(dist, entry));
  writeFileSync(join(dist, entry, 'index.js'), `export * from '../package/${entry}/index.js';\n`);
}
symlinkSync(join(repositoryRoot, 'node_modules'), join(directory, 'node_modules'));
