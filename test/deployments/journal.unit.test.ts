/** Negative controls for the checker of deployment journals. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { findViolations, type JournalEntry } from './journal.ts';

function entries(kind: JournalEntry['kind'], ...values: number[]): JournalEntry[] {
  return values.map((value) => ({ kind, value, osPid: 1, atMs: 0 }));
}

test('the checker reports a repeated tick, a lost tick and a repeated count', () => {
  assert.equal(findViolations([...entries('tick', 1000, 3000, 2000), ...entries('increment', 1, 3)], 0).length, 0);
  assert.equal(findViolations(entries('tick', 1000, 2000, 1000), 0).length, 1);
  assert.equal(findViolations(entries('tick', 1000, 3000), 0).length, 1);
  assert.equal(findViolations(entries('tick', 1000, 4000), 1).length, 1);
  assert.equal(findViolations([...entries('tick', 1000), ...entries('increment', 1, 2, 1)], 0).length, 1);
});
