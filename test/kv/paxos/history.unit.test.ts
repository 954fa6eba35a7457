/** Compares the bounded history of a cell with the complete list of the key's changes (PROTOCOL.md, 2.4 and 3.13). */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HISTORY_MAX, historyOf, makeCell, mayHaveDropped } from '../../../kv/paxos/change.ts';
import type { Ballot, Cell } from '../../../kv/paxos/messages.ts';
import { streamOf } from '../../../kv/tools/testing/random.ts';

/** Yields each successive cell of a key with all changes so far. Proposers alternate at random, sometimes in runs. */
function* changesBy(proposers: number, seed: number): Generator<readonly [Cell, readonly Ballot[]]> {
  const random = streamOf(seed, 'history');
  const made: Ballot[] = [];
  for (let cell: Cell | null = null, proposer = 1; made.length < 100;) {
    if (random.chance(0.7)) proposer = 1 + random.below(proposers);
    const b = { epoch: 1, round: made.length + 1, proposer };
    made.push(b);
    cell = makeCell({ live: random.chance(0.8), value: null, bind: null }, cell, b);
    yield [cell, made];
  }
}

for (const proposers of [1, 3, HISTORY_MAX - 2, HISTORY_MAX - 1, HISTORY_MAX, HISTORY_MAX + 1, 3 * HISTORY_MAX]) {
  test(`with ${proposers} proposers, the history has the last two changes and never rules out a change that was made`, () => {
    for (let seed = 1; seed <= 10; seed++) {
      for (const [cell, made] of changesBy(proposers, seed)) {
        const history = historyOf(cell);
        assert.deepEqual(history.slice(0, 2), made.slice(-2).reverse());
        for (const b of made.filter((one) => !history.includes(one))) {
          // A retry checks the ballot of its first offer, which may be lower than the ballot that was applied.
          assert.ok(mayHaveDropped(cell, b) && mayHaveDropped(cell, { ...b, round: b.round - 3 }), `seed ${seed}`);
        }
        if (proposers < HISTORY_MAX - 1) assert.ok(!mayHaveDropped(cell, { epoch: 1, round: 1, proposer: 99 }));
      }
    }
  });
}
