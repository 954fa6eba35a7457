/** What goes through a whole table does so much in a turn by bytes: a few large values count as many small ones. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Sweep } from '../../../kv/bucket/acceptor/sweep.ts';
import { createBucketContext } from '../../../kv/bucket/context.ts';
import { foundConfig, nextConfig } from '../../../kv/membership/config.ts';
import { createAcceptor, type Acceptor } from '../../../kv/paxos/acceptor.ts';
import { ZERO } from '../../../kv/paxos/ballot.ts';
import { EMPTY } from '../../../kv/paxos/change.ts';
import type { Member } from '../../../kv/paxos/messages.ts';
import { adopt, merging, serveSnapshot } from '../../../kv/paxos/transfer.ts';
import { realEnv, type Env } from '../../../runtime/env.ts';

const KEYS = 40;
const member = (n: number, boot = 1): Member => ({ name: `n${n}@h`, id: `r${n}`, boot });
const first = foundConfig({ cluster: 'c', clusterSize: 3, members: [1, 2, 3].map((n) => member(n)), bucket: 'B' });

const OPTIONS = { bucket: 'B', storage: 'memory' } as const;

/** With acceptances that are not known to be chosen. */
function holding(n: number, valueBytes: number): Acceptor {
  const acceptor = createAcceptor(member(n), false);
  adopt(acceptor, first);
  const b = { epoch: 1, round: 1, proposer: 1 };
  const cell = { ...EMPTY, live: true, created: b, value: 'x'.repeat(valueBytes) };
  const entry = { promised: b, acceptedAt: b, fast: false, cell, chosen: false, acceptedEpoch: 1, floorBefore: ZERO };
  for (let key = 0; key < KEYS; key++) acceptor.keys.set(`${key}`, { ...entry, seen: [] });
  return acceptor;
}

function pausesOfMerge(valueBytes: number): number {
  const next = nextConfig(first, { kind: 'replace', member: member(3, 2) });
  const states = [1, 2].map((n) => {
    const giver = holding(n, valueBytes);
    adopt(giver, next);
    return serveSnapshot(giver, next) ?? assert.fail();
  });
  const joiner = createAcceptor(member(3, 2), false);
  adopt(joiner, next);
  const { length } = [...merging(joiner, states, first, [])];
  assert.equal(joiner.keys.size, KEYS);
  return length;
}

function pausesOfSweep(valueBytes: number): number {
  const pauses: (() => void)[] = [];
  const env: Env = { ...realEnv, setTimer: (_ms, goOn) => (pauses.push(goOn), { cancel: () => undefined }) };
  const chores = { collect: () => assert.fail(), settle: () => assert.fail() };
  new Sweep(createBucketContext(OPTIONS, env), holding(1, valueBytes), chores).begin();
  for (const goOn of pauses) goOn();
  return pauses.length;
}

test('a merge pauses after each large value, and not between a few small ones', () => {
  assert.deepEqual([pausesOfMerge(500_000), pausesOfMerge(10)], [KEYS, 0]);
});

test('so does a sweep', () => {
  assert.deepEqual([pausesOfSweep(500_000), pausesOfSweep(10)], [KEYS, 0]);
});
