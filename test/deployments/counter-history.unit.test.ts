/** Negative controls for the checker of counter histories. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { findViolations, type CounterEntry, type CounterEvent } from './counter-history.ts';

const by = (caller: string, ...events: CounterEvent[]): CounterEntry[] =>
  events.map((event) => ({ ...event, key: 'k', caller, osPid: 1 }));
const reply = (total: number, own: number): CounterEvent => ({ kind: 'reply', total, own });
const error = (outcome: string): CounterEvent => ({ kind: 'error', code: 'stopped', outcome });
const [READ, INCREMENT] = [{ kind: 'read' }, { kind: 'increment' }] as const;

test('the counter check accepts an unknown call, and rejects stale, repeated, refused and lost calls', () => {
  const count = (...parts: CounterEntry[][]): number => findViolations(parts.flat()).length;
  assert.equal(count(by('a', INCREMENT, error('unknown')), by('b', READ, reply(1, 0))), 0);
  assert.equal(count(by('a', INCREMENT, reply(1, 1)), by('b', READ, reply(0, 0))), 1);
  assert.equal(count(by('a', INCREMENT), by('b', INCREMENT, reply(2, 2))), 1);
  assert.equal(count(by('a', INCREMENT, error('not-applied')), by('b', READ, reply(1, 0))), 1);
  assert.equal(count(by('a', INCREMENT), by('b', INCREMENT, reply(1, 1)), by('a', reply(1, 1))), 1);
});
