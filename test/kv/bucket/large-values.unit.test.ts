/**
 * Tests that the sweep measures its time slices in bytes, so that a few large values count as much as many small
 * values.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Sweep } from '../../../kv/bucket/acceptor/sweep.ts';
import { SWEEP_TIMES } from '../../../kv/bucket/context.ts';
import { createAcceptor, type Acceptor } from '../../../kv/paxos/acceptor.ts';
import { ZERO } from '../../../kv/paxos/ballot.ts';
import { EMPTY } from '../../../kv/paxos/change.ts';
import type { Member } from '../../../kv/paxos/messages.ts';
import { adopt } from '../../../kv/paxos/transfer.ts';
import { realEnv, type Env } from '../../../runtime/env.ts';
import { configOf } from '../paxos/small-cluster.ts';

const KEYS = 40;
const config = configOf(3);

/** Creates an acceptor whose acceptances are not known to be chosen. */
function acceptorWithValues(valueBytes: number): Acceptor {
  const acceptor = createAcceptor(config.members[0] as Member, false);
  adopt(acceptor, config, 1);
  const b = { epoch: 1, round: 1, proposer: 1 };
  const cell = { ...EMPTY, live: true, created: b, value: 'x'.repeat(valueBytes) };
  const entry = {
    promised: b,
    acceptedAt: b,
    fast: false,
    cell,
    chosen: false,
    acceptedEpoch: 1,
    lowWaterBefore: ZERO,
  };
  for (let key = 0; key < KEYS; key++) acceptor.keys.set(`${key}`, { ...entry, seen: null });
  return acceptor;
}

function pausesOfSweep(valueBytes: number): number {
  const pauses: (() => void)[] = [];
  const env: Env = { ...realEnv, setTimer: (_ms, resume) => (pauses.push(resume), { cancel: () => undefined }) };
  const chores = { collect: () => assert.fail(), settle: () => assert.fail() };
  new Sweep({ env, sweepTimes: SWEEP_TIMES, proposer: null }, acceptorWithValues(valueBytes), chores).begin();
  for (const resume of pauses) resume();
  return pauses.length;
}

test('a sweep pauses after each large value, but not between a few small ones', () => {
  assert.deepEqual([pausesOfSweep(500_000), pausesOfSweep(10)], [KEYS, 0]);
});
