/** Tests bursts of more operations than a proposer runs concurrently. */
import assert from 'node:assert/strict';
import { mock as mocks, test } from 'node:test';
import { kv, PaxosKV, Paxtor, withLock, type Quorate } from '../../../../kv/index.ts';
import { LOCK_BUCKET } from '../../../../kv/coordination/lock-server/messages.ts';
import { Outbox } from '../../../../runtime/dist/outbox.ts';
import { eventually, withCluster } from '../../kit/in-process-cluster.ts';

const LONG_TIMEOUT = { timeoutMs: 60_000 };

test('a burst of thousands of operations succeeds, and so does a burst of large values', () =>
  withCluster(async (cluster) => {
    const [first, second] = (await cluster.startSettled(1, 2, 3)) as [Quorate, Quorate, Quorate];
    const value = 'x'.repeat(10_000);
    const keys = Array.from({ length: 3000 }, (_, i) => `key ${i}`);
    await first.node.run(() => Promise.all(keys.map((key) => kv.set(key, value, LONG_TIMEOUT))));
    const read = await second.node.run(() => Promise.all(keys.map((key) => kv.get(key, LONG_TIMEOUT))));
    assert.ok(read.every((one) => one === value));
    const large = 'x'.repeat(1_000_000);
    const few = keys.slice(0, 20);
    await first.node.run(() => Promise.all(few.map((key) => kv.set(key, large, LONG_TIMEOUT))));
  }));

test('a burst of new keys has no unknown outcome while another node purges keys', () =>
  withCluster(async (cluster) => {
    const [first, second] = (await cluster.startSettled(1, 2, 3)) as [Quorate, Quorate, Quorate];
    let isOver = false;
    const churn = async (_: unknown, caller: number): Promise<void> => {
      for (let i = 0; !isOver; i++) await kv.delete([caller, i], LONG_TIMEOUT);
    };
    const value = 'x'.repeat(10_000);
    const burst = (): Promise<unknown> =>
      Promise.all(Array.from({ length: 3000 }, (_, i) => kv.set(i, value, LONG_TIMEOUT)));
    await Promise.all([
      second.node.run(() => Promise.all(Array.from({ length: 8 }, churn))),
      first.node.run(burst).finally(() => (isOver = true)),
    ]);
  }));

test('an operation that times out in the backlog is not applied', () =>
  withCluster(async (cluster) => {
    const [first] = (await cluster.startSettled(1, 2, 3)) as [Quorate, Quorate, Quorate];
    await first.node.run(async () => {
      const many = Array.from({ length: 5000 }, (_, i) => kv.set(`key ${i}`, i, LONG_TIMEOUT));
      const late = kv.set('late', 1, { timeoutMs: 0 });
      await assert.rejects(late, { code: 'no_quorum', outcome: 'not-applied' });
      await Promise.all(many);
      assert.equal(await kv.get('late'), null);
    });
  }));

test('thousands of aborted lock requests are removed in few operations and do not block the next request', () =>
  withCluster(async (cluster) => {
    const [quorate] = (await cluster.startSettledWith({ clusterSize: 1 }, 1)) as [Quorate];
    const countOperations = async (): Promise<number> => {
      const { buckets } = await quorate.metrics();
      const ofLocks = buckets.filter(({ bucket }) => bucket === LOCK_BUCKET);
      return ofLocks.flatMap(({ operations }) => operations).reduce((sum, { count }) => sum + count, 0);
    };
    const lock = (signal?: AbortSignal): Promise<void> =>
      quorate.node.run(() => withLock('hot', signal === undefined ? {} : { signal }, () => undefined));
    let release: (() => void) | undefined;
    const held = quorate.node.run(() => withLock('hot', () => new Promise<void>((free) => (release = free))));
    await eventually(() => release !== undefined);
    const gone = new AbortController();
    const crowd = Array.from({ length: 2000 }, () => lock(gone.signal).catch(() => undefined));
    // The query is answered only after all of the lock requests have been received.
    await quorate.node.run(() => Paxtor.query());
    const before = await countOperations();
    gone.abort();
    await Promise.all(crowd);
    const next = lock();
    release?.();
    await Promise.all([held, next]);
    const count = (await countOperations()) - before;
    assert.ok(count < 1000, `it took ${count} operations`);
  }));

test('the first puts of a burst are sent while the rest are still being created in the same event loop turn', () =>
  withCluster(async (cluster) => {
    const [first] = (await cluster.startSettledWith({ threads: 0 }, 1, 2, 3)) as [Quorate];
    await first.node.run(async () => {
      const { mock } = mocks.method(Outbox.prototype, 'flush');
      const puts = Array.from({ length: 200 }, (_, i) => PaxosKV.put(i, i));
      const writes = mock.callCount();
      mock.restore();
      await Promise.all(puts);
      assert.ok(writes >= 4 && writes <= 20, `the number of writes is outside the expected range: ${writes}`);
    });
  }));
