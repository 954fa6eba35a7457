/**
 * A file to which the holders of one lock append their tokens while they work. The OS orders the appends, so the file
 * shows an overlap without any clock.
 */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Owner } from '../../kit/programs.ts';

export function createWorkLog(test: Owner): string {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-work-'));
  test.after(() => rmSync(directory, { recursive: true, force: true }));
  return join(directory, 'log');
}

/** The tokens in the order of work, without consecutive repeats. Without an overlap, each token occurs once. */
export function turnsIn(workLog: string): number[] {
  const tokens = readFileSync(workLog, 'utf8').trimEnd().split('\n').map(Number);
  return tokens.filter((token, i) => token !== tokens[i - 1]);
}
