/** The rounds, syncs and exchanges of each everyday call. A higher count is a loss of speed that no timing shows. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import pg from 'pg';
import { Outbox } from '../../kv/backends/redis/outbox.ts';
import { localBucket } from '../../kv/bucket/context.ts';
import { Batches } from '../../kv/bucket/proposer/batches.ts';
import { kv, withLock, type Quorate } from '../../kv/index.ts';
import type { RegisterRequest } from '../../kv/paxos/messages.ts';
import { PostgresServer, skipWithoutPostgres } from '../kit/postgres.ts';
import { skipWithoutRedis, startServers, urlsOf } from '../kit/redis-servers.ts';
import { until } from '../kit/wait.ts';
import { count, measureCalls, type Counts } from './kit/everyday-calls.ts';
import { withCluster } from './kit/in-process-cluster.ts';
import { startInstances, type Instance } from './node/instances/store.ts';

const BUCKETS = ['PaxosKV', 'Paxtor'];

/** Hints and purges share the messages of other requests, and no call waits for them. */
function countRound(counts: Counts, { kind, key }: RegisterRequest): void {
  if (kind !== 'chosen' && kind !== 'purge' && !key.includes('$lease')) count(counts, kind);
}

/** A busy machine must not make a member look slow, which would cost a second round. */
function bePatient({ node }: Quorate): void {
  for (const bucket of BUCKETS) {
    const core = localBucket(node.scheduler, bucket)?.proposer?.core ?? assert.fail(`${bucket} does not run`);
    Object.assign(core, { limits: { ...core.limits, attemptMs: 60_000, slowMsMin: 5000, slowMsMax: 5000 } });
  }
}

test('rounds and syncs with three voters', async (t) => {
  const counts: Counts = {};
  const { add } = Batches.prototype;
  t.mock.method(Batches.prototype, 'add', function (this: Batches, places: number, request: RegisterRequest) {
    countRound(counts, request);
    add.call(this, places, request);
  });
  await withCluster(async (cluster) => {
    const [{ node }] = (await cluster.startSettled(1, 2, 3)).map((one) => (bePatient(one), one)) as [Quorate];
    const syncs = (): number => cluster.disk('/n2').syncs + cluster.disk('/n2/buckets').syncs;
    assert.deepEqual(await node.run(() => measureCalls(() => ({ ...counts, syncs: syncs() }))), {
      'put of a new key': { prepare: 1, syncs: 1 },
      'set of a new key': { prepare: 1, syncs: 1 },
      'set of an existing key': { accept: 1, syncs: 1 },
      'update of an existing key': { accept: 1, syncs: 1 },
      get: { read: 1 },
      delete: { accept: 1, syncs: 1 },
      'lock on a new key': { prepare: 1, accept: 1, syncs: 2 },
      'once on a new key': { read: 2, prepare: 2, accept: 1, syncs: 3 },
      '64 sets of one key': { prepare: 1, accept: 1, syncs: 2 },
    });

    const before = { ...counts };
    await node.run(async () => {
      await withLock('last', () => undefined);
      await kv.set('last', 1);
      await kv.delete('last');
    });
    const tombstonesIn = (bucket: string): number | undefined =>
      localBucket(node.scheduler, bucket)?.acceptor?.core.keys.tombstones;
    await until(() => BUCKETS.every((bucket) => tombstonesIn(bucket) === 0), 'the purges');
    const added = ['prepare', 'accept'].map((kind) => (counts[kind] ?? 0) - (before[kind] ?? 0));
    assert.deepEqual(added, [2, 2], 'a purge needs no round of its own');
  });
});

test('rounds on Redis', { skip: skipWithoutRedis() }, async (t) => {
  const counts: Counts = {};
  const seen = new WeakSet<RegisterRequest>();
  const { push } = Outbox.prototype;
  t.mock.method(Outbox.prototype, 'push', function (this: Outbox, request: RegisterRequest, encoded: string) {
    if (!seen.has(request)) countRound(counts, request);
    seen.add(request);
    push.call(this, request, encoded);
  });
  const [on] = (await startInstances(t, 1, { redis: urlsOf(await startServers(t)) })) as [Instance];
  assert.deepEqual(await on(() => measureCalls(() => counts)), {
    'put of a new key': { prepare: 1, accept: 1 },
    'set of a new key': { prepare: 1, accept: 1 },
    'set of an existing key': { accept: 1 },
    'update of an existing key': { read: 1, accept: 1 },
    get: { read: 1 },
    delete: { accept: 1 },
    'lock on a new key': { prepare: 1, accept: 2 },
    'once on a new key': { read: 2, prepare: 2, accept: 3 },
    '64 sets of one key': { prepare: 1, accept: 2 },
  });
});

test('exchanges on Postgres', { skip: skipWithoutPostgres() }, async (t) => {
  const [on] = (await startInstances(t, 1, { postgres: (await PostgresServer.start(t)).url })) as [Instance];
  const query = t.mock.method(pg.Client.prototype, 'query');
  const read = (): Counts => {
    const counts: Counts = {};
    for (const call of query.mock.calls) count(counts, (call.arguments[0] as { name?: string }).name ?? 'unprepared');
    return counts;
  };
  assert.deepEqual(await on(() => measureCalls(read)), {
    'put of a new key': { exchange: 1 },
    'set of a new key': { exchange: 1 },
    'set of an existing key': { exchange: 1 },
    'update of an existing key': { read: 1, exchange: 1 },
    get: { read: 1 },
    delete: { exchange: 1 },
    'lock on a new key': { exchange: 2 },
    'once on a new key': { read: 2, exchange: 3 },
    '64 sets of one key': { exchange: 2 },
  });
});
