/**
 * The package for programs that tests start. A run of all tests bundles it first, as for users: so each of these
 * programs starts in half the time. Where only some tests are run it is the repository itself.
 */
import { join } from 'node:path';
import { repositoryRoot } from '../tooling/repository.ts';

/** The folder of the bundled package; undefined where there is none. */
export const stagedPackage: string | undefined = process.env['TESTS_PACKAGE'];

export const packageRoot: string = stagedPackage ?? repositoryRoot;

/** The `quorate` command. */
export const COMMAND: string = join(packageRoot, 'dist', 'package', 'kv', 'tools', 'cli', 'main.js');

/** A program below test/ that imports nothing else of the package than what it exports; compiled. */
export function testProgram(path: string): string {
  return join(packageRoot, 'dist', 'test', path);
}

/** Of an example. */
export function exampleProgram(name: string): string {
  return join(packageRoot, 'dist', 'examples', name, 'main.js');
}
