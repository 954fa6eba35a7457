/** Tests how much memory a node retains for completed and pending work. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { Maintenance } from '../../../kv/bucket/acceptor/maintenance.ts';
import { localBucket } from '../../../kv/bucket/context.ts';
import { Bucket, cron, kv, PaxosKV, startQuorate, type Quorate, type QuorateOptions } from '../../../kv/index.ts';
import { unwrapChecked, encodeKey } from '../../../kv/key.ts';
import { ZERO } from '../../../kv/paxos/ballot.ts';
import { storageAt } from '../../../kv/storage/replica.ts';
import { Supervisor } from '../../../supervisors/index.ts';
import { retainedHeap, retainedMemory } from '../../kit/heap.ts';
import { freePort } from '../../kit/ports.ts';
import { until } from '../../kit/wait.ts';
import { paxosKvOf } from '../kit/bind-to-node.ts';

const RACING = new URL('../../fixtures/racing.js', import.meta.url).href;
let count = 0;

async function start(t: TestContext | null, more: QuorateOptions = {}): Promise<Quorate> {
  const alone = {
    cookie: 'secret',
    clusterSize: 1,
    dataDir: null,
    bootstrap: 'new',
    logger: false,
    threads: 0,
  } as const;
  const quorate = await startQuorate({
    name: `n${++count}@127.0.0.1`,
    epmd: { port: await freePort() },
    ...alone,
    ...more,
  });
  t?.after(() => quorate.stop());
  await quorate.ready();
  return quorate;
}

test('a node does not retain the replies of a worker thread', async (t) => {
  const { node } = await start(t, { threads: 1 });
  for (let i = 0; i < 500; i++) await node.spawn(RACING, 'answer', [], { thread: 1 });
  const before = retainedMemory().arrayBuffers;
  for (let i = 0; i < 20; i++) await node.processes();
  const bytes = retainedMemory().arrayBuffers - before;
  assert.ok(bytes < 1e6, `the size is above the limit: ${bytes} bytes`);
});

test('a stopped node can be garbage collected after a node with another name has started', async (t) => {
  const ref = await start(null).then((first) => first.stop().then(() => new WeakRef(first)));
  await start(t);
  retainedHeap();
  assert.ok(ref.deref() === undefined);
});

test('a node does not retain the values of stopped buckets, except for the most recent bucket', async (t) => {
  const { node } = await start(t, { threads: 2 });
  const keptAfter = async (bucket: string): Promise<number> => {
    await node.run(async () => {
      const tree = await Bucket.startLink({ bucket });
      await PaxosKV.waitForBucket(bucket);
      await Promise.all(Array.from({ length: 100 }, (_, key) => kv.update(key, () => 'x'.repeat(20_000), { bucket })));
      await Supervisor.stop(tree);
    });
    return retainedHeap();
  };
  const before = await keptAfter('first');
  for (let day = 0; day < 8; day++) await keptAfter(`day${day}`);
  const bytes = (await keptAfter('last')) - before;
  assert.ok(bytes < 8e6, `the size is above the limit: ${bytes} bytes`);
});

test('pausing a new schedule retains no memory for the other schedules', async (t) => {
  await start(t);
  const names = Array.from({ length: 600 }, (_, i) => `tenant ${i}`);
  for (const name of names) cron(name, '@yearly', () => undefined);
  const before = retainedHeap();
  const paused = names.map((name) => cron.pause(name));
  const bytes = (retainedHeap() - before) / names.length;
  await Promise.all(paused);
  assert.ok(bytes < 10_000, `too much memory is retained: ${bytes} bytes per operation`);
});

test('the buffer of pending disk writes is bounded, and a write that does not fit is retried', async (t) => {
  const dataDir = mkdtempSync(join(tmpdir(), 'quorate-swamped-'));
  const { node } = await start(t, { dataDir, buckets: [{ bucket: 'PaxosKV' }] });
  t.after(() => rmSync(dataDir, { recursive: true }));
  await paxosKvOf({ node }).put('large', 'x'.repeat(1e6));
  const acceptor = localBucket(node.scheduler, 'PaxosKV')?.acceptor ?? assert.fail();
  const { epoch, clock } = acceptor.core;
  const key = unwrapChecked('key', encodeKey('large'));
  const ballot = { epoch, round: clock + 1, proposer: 7 };
  for (let i = 0; i < 400; i++) acceptor.handleLocal({ kind: 'prepare', epoch, key, ballot, fast: null });
  assert.equal(Math.floor((storageAt(node.scheduler)?.pendingBytes ?? 0) / 2 ** 20), 256);
  assert.deepEqual(await paxosKvOf({ node }).put('next', 1, { timeoutMs: 120_000, noQuorum: 'retry' }), {
    ok: true,
    value: 1,
  });
});

test('a member fetches missed keys no faster than its disk can store them', async (t) => {
  const shared = localBucket((await start(t)).node.scheduler, 'PaxosKV') ?? assert.fail();
  const unsynced: (() => void)[] = [];
  const storage = { pendingBytes: 2 ** 20, whenSynced: (then: () => void) => unsynced.push(then) };
  const maintenance = new Maintenance(shared, storage as never, shared.acceptor?.core ?? assert.fail());
  t.after(() => maintenance.close());
  for (let i = 0; i < 1000; i++) maintenance.fetchLater(unwrapChecked('key', encodeKey(i)), ZERO);
  await until(() => maintenance.size < 1000);
  assert.ok(unsynced.length > 0 && maintenance.size > 0);
  await until(() => {
    for (const then of unsynced.splice(0)) then();
    return maintenance.size === 0;
  });
});
