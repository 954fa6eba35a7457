/**
 * Lets a unit or integration test file do more under `npm run test:soak`: more seeds, more placements, or a slow case
 * that shares the file's fixtures. The soak tier runs every file that imports this module.
 */

/** True under `npm run test:soak`. */
export const isSoak: boolean = process.env['TESTS_TIER'] === 'soak';

/** The `skip` option of a slow case in a file of a faster tier. */
export const unlessSoak: string | false = isSoak ? false : 'runs in npm run test:soak';

/** Values for the `threads` option: 1 is the default placement of connections, and 0 puts them on the main thread. */
export const SYSTEM_THREADS: readonly (0 | 1)[] = isSoak ? [0, 1] : [1];

/** Scales a number of seeds or repetitions: the soak tier runs all of them, and the other tiers a sixth. */
export function times(all: number): number {
  return isSoak ? all : Math.ceil(all / 6);
}
