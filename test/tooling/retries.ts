/**
 * Decides which test files may run a second time. A retry can hide a race, so it is limited to the files below, and to
 * runs in which every failure was a timeout. A failed assertion is never retried.
 */

/** Files that start so many OS processes that a busy machine can make them miss a deadline. Relative to test/. */
export const RETRIED_ON_TIMEOUT: readonly string[] = ['faults/faults.soak.test.ts', 'kv/tools/cli/tour.int.test.ts'];

export interface Failure {
  /** The source of the test file, relative to test/. */
  readonly file: string;
  readonly test: string;
  readonly isTimeout: boolean;
}

/** Returns the files to run again. If any failure is final, the run has failed and nothing is retried. */
export function filesToRetry(failures: readonly Failure[], allowed: readonly string[] = RETRIED_ON_TIMEOUT): string[] {
  const mayRetry = failures.every(({ file, isTimeout }) => isTimeout && allowed.includes(file));
  return mayRetry ? [...new Set(failures.map(({ file }) => file))] : [];
}
