/**
 * A file to which the holders of one lock append their tokens while they work. The OS orders the appends, so the file
 * shows an overlap without any clock.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { temporaryDirectory } from '../../kit/directories.ts';

export function createWorkLog(): string {
  return join(temporaryDirectory(), 'log');
}

/** The tokens in the order of work, without consecutive repeats. Without an overlap, each token occurs once. */
export function turnsIn(workLog: string): number[] {
  const tokens = readFileSync(workLog, 'utf8').trimEnd().split('\n').map(Number);
  return tokens.filter((token, i) => token !== tokens[i - 1]);
}
