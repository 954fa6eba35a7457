/** The moments between the loss of a lock and its next holder. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Paxtor, withLock, withLocks, type Hold } from '../../../../kv/index.ts';
import { LOCK_TIMES, QUICK_LOCK_TIMES } from '../../../../kv/locks/times.ts';
import { simulate } from '../../../../kv/testing/index.ts';
import { GenServer, Next } from '../../../../supervisors/index.ts';
import { withInside } from '../../kit/cluster-inside.ts';

const locks = { ...LOCK_TIMES, stopMs: 2000, takeoverMs: 3000 };
const block = (): string => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, LOCK_TIMES.takeoverMs);
const never = (): Promise<never> => new Promise(() => undefined);

test('who loses a lock while its ticket is renewed has all his time to stop', async () => {
  for (let cutMs = 20; cutMs < 200; cutMs += 30)
    await simulate({ seed: 1, latencyMs: [20, 20], locks }, async (cluster) => {
      const [n1, n2] = cluster.nodes;
      let [lostMs, nextMs] = [0, 0];
      await n1.run(() => void withLock('a', never).catch(() => (lostMs = Date.now())));
      await cluster.advance(1000);
      await n2.run(() => void withLock('a', () => (nextMs = Date.now())).catch(() => undefined));
      await cluster.advance(1000);
      // n3 gives its ticket up; the renewal hangs in the second cut, and ends just after the loss
      cluster.cut(n1, 'n3');
      await cluster.advance(locks.takeoverMs + 500);
      cluster.heal();
      await cluster.advance(cutMs);
      cluster.cut(n1);
      await cluster.until(() => lostMs > 0);
      cluster.heal();
      await cluster.advance(5000);
      assert.ok(nextMs - lostMs >= locks.stopMs, `cut at ${cutMs} ms: the next one came after ${nextMs - lostMs} ms`);
    });
});

test('work that holds up its thread through the loss, and then returns, is told', () =>
  withInside(async (cluster) => {
    const [first] = await cluster.startSettled(1, 2, 3);
    assert.ok(first);
    await assert.rejects(
      first.node.run(() => withLock('a', block)),
      { code: 'lock_lost' },
    );
  }));

test('work does not begin when other work has held up the thread between its grant and the loss', () =>
  withInside(async (cluster) => {
    const [first] = await cluster.startSettled(1, 2, 3);
    const leftMs: number[] = [];
    const work = (hold: Hold): void => {
      if (leftMs.push(hold.remainingMs()) === 1) block();
    };
    await first?.node.run(() => Promise.allSettled([1, 2, 3, 4, 5, 6].map((key) => withLock(key, work))));
    assert.ok(leftMs.length > 0 && !leftMs.includes(0), leftMs.join());
  }));

test('when one of several is stolen, the work has its time to stop under the others', () =>
  simulate({ seed: 1, locks }, async (cluster) => {
    const [n1, n2] = cluster.nodes;
    let lostMs = Infinity;
    await n1.run(() => void withLocks(['a', 'b'], never).catch(() => (lostMs = Date.now())));
    await cluster.advance(1000);
    await n2.run(() => withLock('a', { steal: true }, () => undefined));
    assert.ok((await n2.run(() => withLock('b', Date.now))) - lostMs >= locks.stopMs);
  }));

test('work does not begin when one of its locks was lost as the last one came', () =>
  simulate({ seed: 1, nodes: 1, latencyMs: [5, 5] }, async (cluster) => {
    const [n1] = cluster.nodes;
    const states: string[] = [];
    for (let turns = 0; turns < 24; turns++) {
      const [a, b] = [`a${turns}`, `b${turns}`];
      let free = (): void => undefined;
      await n1.run(() => void withLock(b, () => new Promise<void>((resolve) => (free = resolve))));
      await cluster.advance(200);
      await n1.run(
        () => void withLocks([a, b], (holds) => states.push(...holds.map(({ state }) => state))).catch(() => undefined),
      );
      await cluster.advance(200);
      await n1.run(async () => {
        free();
        for (let turn = 0; turn < turns; turn++) await Promise.resolve();
        await withLock(a, { steal: true }, () => undefined);
      });
    }
    assert.deepEqual(
      states.filter((state) => state !== 'held'),
      [],
    );
  }));

test('a state that is handed over too late does not come back after the next singleton', async () => {
  let begunWith: number[] = [];
  let isHanding = false;
  class Count extends GenServer<number> {
    override init(_args: unknown, handed = 0) {
      begunWith.push(handed);
      return Next.ok(handed);
    }
    override handleCall(request: unknown, _from: unknown, count: number) {
      assert.equal(request, 'count');
      return Next.reply(count, count + 1);
    }
    override handOver(count: number): number {
      isHanding = true;
      return count;
    }
  }
  const call =
    (request: string, idleMs = 60_000) =>
    () =>
      Count.call(Paxtor.name('k', Count, { placement: 'local', idleMs }), request);
  for (let cutMs = 0; cutMs <= 160; cutMs += 20)
    await simulate({ seed: 1, latencyMs: [20, 20] }, async (cluster) => {
      const [n1, n2] = cluster.nodes;
      isHanding = false;
      await n1.run(call('count', 500));
      await cluster.until(() => isHanding);
      await cluster.advance(cutMs);
      cluster.cut(n1);
      await cluster.advance(2000);
      await n2.run(call('count'));
      cluster.heal();
      await cluster.advance(12_000);
      begunWith = [];
      await assert.rejects(n2.run(call('crash')));
      await cluster.advance(500);
      await n2.run(call('count'));
      assert.deepEqual(begunWith, [0], `cut at ${cutMs} ms`);
    });
});

test('with short times a short pause is taken off what remains', () =>
  withInside(async (cluster) => {
    const [only] = await cluster.startSettledWith({ clusterSize: 1, locks: QUICK_LOCK_TIMES }, 1);
    let leftMs = NaN;
    const work = only?.node.run(() =>
      withLock('a', (hold) => {
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, QUICK_LOCK_TIMES.fenceMs);
        leftMs = hold.remainingMs();
      }),
    );
    await work?.catch(() => undefined);
    assert.equal(leftMs, 0);
  }));
