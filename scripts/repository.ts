/** Locates the repository and reads its text files, except for dependencies, build output and Git's files. */
import { readFileSync, readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

/** This file runs from dist/scripts/. */
export const repositoryRoot: string = join(dirname(fileURLToPath(import.meta.url)), '..', '..');

/**
 * The name prefix of the bundled copy of dist/ that exists during a test run. It sorts after `dist/`, so Node.js starts
 * the long simulations in dist/ first. If they ran last, they would leave most cores idle.
 */
export const JOINED = 'dist_';

/** These are paths from the root, so `runtime/dist` is not skipped. */
const SKIPPED_DIRECTORIES = new Set([
  'node_modules',
  'dist',
  'coverage',
  '.git',
  'docs/site/node_modules',
  'docs/site/build',
]);
const TEXT_NAME = /(?:\.(?:ts|mjs|js|json|md|txt|erl|ex|exs|sh)|^LICENSE|^run|^\.[a-z]+ignore)$/;

export interface RepositoryText {
  /** Relative to the root, with slashes. */
  readonly path: string;
  readonly text: string;
}

export function readRepositoryTexts(directory = ''): RepositoryText[] {
  return readdirSync(join(repositoryRoot, directory), { withFileTypes: true }).flatMap((entry) => {
    const path = directory === '' ? entry.name : `${directory}/${entry.name}`;
    if (entry.isDirectory())
      return SKIPPED_DIRECTORIES.has(path) || path.startsWith(JOINED) ? [] : readRepositoryTexts(path);
    if (!entry.isFile() || !TEXT_NAME.test(entry.name)) return [];
    return [{ path, text: readFileSync(join(repositoryRoot, path), 'utf8') }];
  });
}
