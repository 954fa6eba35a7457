/**
 * Locates the package for the programs that tests start. A full test run first bundles the package as it is published,
 * which halves the startup time of these programs. A partial run uses the repository itself.
 */
import { join } from 'node:path';
import { repositoryRoot } from '../../scripts/repository.ts';

/** The directory of the bundled package, or undefined in a partial run. */
export const stagedPackage: string | undefined = process.env['TESTS_PACKAGE'];

export const packageRoot: string = stagedPackage ?? repositoryRoot;

/** The `quorate` command. */
export const COMMAND: string = join(packageRoot, 'dist', 'package', 'kv', 'tools', 'cli', 'main.js');

/** Returns the path of a compiled program under test/. The program may import only the package's public API. */
export function testProgram(path: string): string {
  return join(packageRoot, 'dist', 'test', path);
}

/** Returns the path of an example's compiled entry point. */
export function exampleProgram(name: string): string {
  return join(packageRoot, 'dist', 'examples', name, 'main.js');
}
