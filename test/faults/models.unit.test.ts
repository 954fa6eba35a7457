/** Correct histories and negative controls for the models of `kv` keys and locks. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkHistory } from './check.ts';
import type { Action, Result } from './history.ts';

/**
 * An operation and its result, or null if it got no answer. Its ID, which is the value that it writes, is its index.
 */
type Step = readonly [Action, Result | null];

const set: Step = [{ kind: 'set' }, { applied: true }];
const unanswered: Step = [{ kind: 'set' }, null];
const get = (value: string | null): Step => [{ kind: 'get' }, { value }];
const replace = (value: string | null): Step => [{ kind: 'replace' }, { value }];
const remove = (applied: boolean): Step => [{ kind: 'delete' }, { applied }];
const swap = (expected: string | null, applied: boolean): Step => [{ kind: 'compareAndSet', expected }, { applied }];
const enter = (token: number): Step => [{ kind: 'enter', token }, { applied: true }];
const leave = (token: number): Step => [{ kind: 'leave', token }, { applied: true }];

function isLinearizable(key: string, ...steps: readonly Step[]): boolean {
  const operations = steps.map(([action, result], i) => {
    return { id: String(i), key, action, result, calledAt: i, answeredAt: result === null ? Infinity : i + 0.5 };
  });
  return checkHistory(operations).every(({ what }) => what !== 'not linearizable');
}

test('correct histories of a key and of a lock are accepted', () => {
  assert.ok(
    isLinearizable('v', set, replace('0'), swap('0', false), swap('1', true), get('3'), remove(true), get(null)),
  );
  assert.ok(isLinearizable('v', unanswered, remove(false), remove(true)));
  assert.ok(isLinearizable('m', enter(1), leave(1), enter(5), enter(6), leave(6)));
});

const CONTROLS: Readonly<Record<string, Parameters<typeof isLinearizable>>> = {
  'a stale read': ['v', set, set, get('0')],
  'a lost update': ['v', set, replace('0'), replace('0')],
  'an update that is applied twice': ['v', replace('0')],
  'two winners of a compare-and-set': ['v', swap(null, true), swap(null, true)],
  'a compare-and-set that fails without a cause': ['v', set, swap('0', false)],
  'a deleted value that returns': ['v', set, remove(true), get('0')],
  'a write without an answer that is applied twice': ['v', unanswered, remove(true), remove(true)],
  'two holders': ['m', enter(1), enter(2), leave(1)],
  'a repeated token': ['m', enter(1), leave(1), enter(1)],
  'a lower token': ['m', enter(2), leave(2), enter(1)],
};

for (const [name, history] of Object.entries(CONTROLS)) {
  test(`${name} is rejected`, () => assert.equal(isLinearizable(...history), false));
}
