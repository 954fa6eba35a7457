/** The moments between the loss of a lock and its next holder. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Paxtor } from '../../kv/index.ts';
import { LOCK_TIMES } from '../../kv/locks/times.ts';
import { simulate } from '../../kv/testing/index.ts';
import { withInside } from './kit/cluster-inside.ts';

const locks = { ...LOCK_TIMES, stopMs: 2000, takeoverMs: 3000 };
const never = (): Promise<never> => new Promise(() => undefined);

test('who loses a lock while its ticket is renewed has all his time to stop', async () => {
  for (let cutMs = 20; cutMs < 200; cutMs += 30)
    await simulate({ seed: 1, latencyMs: [20, 20], locks }, async (cluster) => {
      const [n1, n2] = cluster.nodes;
      let [lostMs, nextMs] = [0, 0];
      await n1.run(() => void Paxtor.withLock('a', never).catch(() => (lostMs = Date.now())));
      await cluster.advance(1000);
      await n2.run(() => void Paxtor.withLock('a', () => (nextMs = Date.now())).catch(() => undefined));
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
    const block = (): string => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, LOCK_TIMES.takeoverMs);
    await assert.rejects(
      first.node.run(() => Paxtor.withLock('a', block)),
      { code: 'lock_lost' },
    );
  }));

test('when one of several is stolen, the work has its time to stop under the others', () =>
  simulate({ seed: 1, locks }, async (cluster) => {
    const [n1, n2] = cluster.nodes;
    let lostMs = Infinity;
    await n1.run(() => void Paxtor.withLocks(['a', 'b'], never).catch(() => (lostMs = Date.now())));
    await cluster.advance(1000);
    await n2.run(() => Paxtor.withLock('a', { steal: true }, () => undefined));
    assert.ok((await n2.run(() => Paxtor.withLock('b', Date.now))) - lostMs >= locks.stopMs);
  }));
