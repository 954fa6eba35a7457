/** The checks of the actor benchmarks must reject an engine that is fast because it is wrong. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkCounter, createState, receiveMessage } from '../../bench/load/actors/counter.ts';
import { Ledger } from '../../bench/load/actors/workloads.ts';

/** Delivers messages of one sender to a counter that should get three. */
function deliver(...numbers: number[]): void {
  const state = createState();
  for (const number of numbers) receiveMessage(state, [0, number]);
  checkCounter(0, state, 3);
}

test('a lost, repeated or reordered message fails the benchmark', () => {
  deliver(1, 2, 3);
  for (const numbers of [
    [1, 2],
    [1, 2, 3, 3],
    [1, 1, 3],
    [1, 3, 2],
  ])
    assert.throws(() => deliver(...numbers));
});

test('a call whose result does not rise fails the benchmark', async () => {
  const ledger = new Ledger({ self: 0, instances: 1 });
  const stuck = (): Promise<number> => Promise.resolve(1);
  assert.equal(await ledger.call(0, stuck), 1);
  await assert.rejects(ledger.call(0, stuck));
});
