/** Checks that a watch reports every result of concurrent updates, or a gap in place of those that it skips. */
import assert from 'node:assert/strict';
import { kv } from '../../../kv/index.ts';

type Change = (value: number | null) => number | null;

const increment: Change = (count) => (count ?? 0) + 1;
const remove: Change = () => null;
const LAST = -1;

/** The first update of a burst is written alone, and the others are combined. */
export const WATCHED: readonly (readonly [name: string, changes: readonly Change[]])[] = [
  ['increments', new Array<Change>(10).fill(increment)],
  ['a value that returns', [increment, increment, () => 1]],
  ['a deletion', [increment, increment, remove]],
  ['a creation', [remove, increment, increment]],
  ['a creation and a deletion', [remove, increment, remove]],
];

export function assertWatchMissesNothing(key: string, changes: readonly Change[]): Promise<void> {
  return assertWatchSees(key, () => changes.map((change) => kv.update<number>(key, change)));
}

export function assertWatchMissesNoSet(key: string): Promise<void> {
  return assertWatchSees(key, () => [1, 2, 3, 4].map((value) => kv.set(key, value)));
}

async function assertWatchSees(key: string, write: () => Promise<number | null>[]): Promise<void> {
  await kv.set(key, 0);
  const events = kv.watch<number>(key);
  await events.next();
  const results = await Promise.all(write());
  results.push(await kv.set(key, LAST));
  let isAfterGap = false;
  for await (const event of events) {
    if (event.kind !== 'gap') {
      const value = event.kind === 'value' ? event.value : null;
      if (isAfterGap) results.splice(0, results.indexOf(value));
      assert.equal(value, results.shift());
      if (value === LAST) break;
    }
    isAfterGap = event.kind === 'gap';
  }
}
