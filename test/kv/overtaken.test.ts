import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Needs } from '../../kv/bucket/partition.ts';
import { Overtaken } from '../../kv/bucket/proposer/overtaken.ts';
import { ZERO } from '../../kv/paxos/ballot.ts';
import type { Operation } from '../../kv/paxos/operation.ts';
import type { Proposer } from '../../kv/paxos/proposer-state.ts';

test('an overtaken put that the core puts off again waits for its time', () => {
  const keys = new Map([['k', { fast: false, chosen: true, acceptedAt: { ...ZERO, round: 1 } }]]);
  const shared = { table: { core: { keys } } } as unknown as Needs<'table'>;
  const overtaken = new Overtaken(shared, { config: { seats: 3 }, connected: 0b111 } as Proposer);
  const put = { key: 'k', ballot: ZERO, fastCell: {}, phase: 'waiting' } as Operation;
  for (const woken of [put, null]) {
    overtaken.add(put);
    assert.equal(overtaken.take(put.key), woken);
  }
});
