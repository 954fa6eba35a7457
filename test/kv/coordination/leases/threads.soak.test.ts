/** Renewals run on the system thread, so a busy application does not delay them. Threads and time are real. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { kv, locks, Paxtor, startQuorate, withLock, type Quorate } from '../../../../kv/index.ts';
import { drainLocks } from '../../../../kv/node/coordination.ts';
import { temporaryDirectory } from '../../../kit/directories.ts';
import { retainedHeap } from '../../../kit/heap.ts';
import { freePort } from '../../../kit/ports.ts';
import { unlessSoak } from '../../../kit/soak.ts';
import { until } from '../../../kit/wait.ts';

async function startNodes(context: TestContext, options: { leaseMs?: number; threads?: number }): Promise<Quorate[]> {
  const nodes: Quorate[] = [];
  context.after(() => Promise.all(nodes.map((node) => node.stop())));
  const [directory, epmd] = [temporaryDirectory(), { port: await freePort() }];
  for (const name of ['n1', 'n2', 'n3']) {
    const own = { name: `${name}@127.0.0.1`, dataDir: join(directory, name) };
    nodes.push(await startQuorate({ cookie: 'secret', epmd, logger: false, ...own, ...options }));
  }
  await Promise.all(nodes.map((node) => node.ready()));
  return nodes;
}

/** Blocks the main thread for two leases under a lock that another node waits for. Resolves to the order of events. */
async function blockUnderLock(context: TestContext, options: { threads?: number }): Promise<string[]> {
  const leaseMs = 2000;
  const [n1, n2] = (await startNodes(context, { leaseMs, ...options })) as [Quorate, Quorate];
  const events: string[] = [];
  let waiter: Promise<unknown> | undefined;
  const block = async (): Promise<void> => {
    waiter = n2.node.run(() => withLock('key', () => events.push('next holder')));
    await until(async () => (await locks.query()).pending.length === 1);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2 * leaseMs);
    events.push('unblocked');
  };
  await n1.node.run(() => withLock('key', block)).finally(() => waiter);
  return events;
}

test('withLock resolves normally after the main thread was blocked for longer than the lease', async (context) => {
  assert.deepEqual(await blockUnderLock(context, {}), ['unblocked', 'next holder']);
});

test('without a system thread, a main thread that is blocked for longer than the lease loses its lock', (context) =>
  assert.rejects(blockUnderLock(context, { threads: 0 }), { code: 'lock_lost' }));

test('a graceful shutdown does not release the lock of a holder whose thread is blocked', async (context) => {
  const [n1, n2] = (await startNodes(context, { leaseMs: 4000 })) as [Quorate, Quorate];
  await new Promise((resolve) =>
    n1.node.spawn((self) =>
      Paxtor.lock('key')
        .then(resolve)
        .then(() => self.receive()),
    ),
  );
  const next = n2.node.run(() => withLock('key', () => Paxtor.query()));
  await until(async () => (await n2.node.run(() => locks.query())).pending.length === 1);
  const { scheduler } = n1.node;
  // The request must leave this thread before the thread blocks.
  const drained = drainLocks(scheduler);
  await nextTurn();
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2000);
  const unblockedAtMs = Date.now();
  await drained;
  const [status] = await next;
  assert.ok((status?.holders[0]?.sinceMs ?? 0) >= unblockedAtMs);
});

test('a lock is kept under a flood of writes and lock requests on real threads', async (context) => {
  const [n1] = (await startNodes(context, {})) as [Quorate];
  const untilMs = performance.now() + 7000;
  const flood = async (_: unknown, i: number): Promise<void> => {
    while (performance.now() < untilMs)
      await (i % 2 === 0 ? kv.set(i, 'x'.repeat(1000), { timeoutMs: 120_000 }) : withLock(i, () => undefined));
  };
  await n1.node.run(() => withLock('key', () => Promise.all(Array.from({ length: 6000 }, flood))));
});

test('a node acquires, keeps and releases 100,000 locks on real threads', { skip: unlessSoak }, async (context) => {
  const [n1] = (await startNodes(context, {})) as [Quorate];
  const count = 100_000;
  const [heapBefore, startedMs] = [retainedHeap(), performance.now()];
  const elapsed = (): string => `${Math.round(performance.now() - startedMs)} ms`;
  const releases: (() => void)[] = [];
  const keep = (): Promise<void> => new Promise((resolve) => releases.push(resolve));
  const done = n1.node.run(() => Promise.all(Array.from({ length: count }, (_, i) => withLock(i, keep))));
  await Promise.race([done, until(() => releases.length === count, 'all locks', 600_000)]);
  context.diagnostic(`held after ${elapsed()}, ${Math.round((retainedHeap() - heapBefore) / count)} bytes each`);
  for (const release of releases) release();
  await done;
  context.diagnostic(`released after ${elapsed()}`);
});
