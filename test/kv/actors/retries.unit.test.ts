/** Calls that are sent again, by the stub after a failure or by the application with an idempotency key. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { actorKey, type StoredActor } from '../../../kv/actors/record.ts';
import { registersAt } from '../../../kv/coordination/remote-registers.ts';
import { innerOf } from '../../../runtime/internal.ts';
import { errorWith } from '../../kit/errors.ts';
import { Counter, keysUpTo, recordRun, runs, simulateActors, TYPE } from './kit.ts';

test('after a crash during a call, the next owner runs the method with the same call id', () =>
  simulateActors(Counter, {}, async ({ cluster, on, byRole }) => {
    const [owner, other] = await byRole();
    const call = on(other).addSlowly(1000);
    await cluster.until(() => runs.length === 1);
    cluster.crash(owner);
    assert.equal(await call, 1);
    assert.equal(await on(other).addSlowly(1), 2);
    const [first, again, next] = runs.map(({ callId }) => callId);
    assert.equal(again, first);
    assert.notEqual(next, first);
  }));

test('after a crash between the write and the reply, the next owner returns the stored result', () =>
  simulateActors(Counter, {}, async ({ cluster, on, byRole }) => {
    const [owner, other, third] = await byRole();
    const call = on(other).addSlowly(100);
    await cluster.until(() => runs.length === 1);
    cluster.cut(owner, other);
    assert.equal(await on(third).add(), 2);
    cluster.crash(owner);
    assert.equal(await call, 1);
    assert.equal(await on(other).read(), 2);
    assert.equal(runs.length, 2);
  }));

test('a write fails after the register has changed, and the call runs in a new activation', () =>
  simulateActors(Counter, {}, async ({ subjects, on, byRole }) => {
    const [, other] = await byRole();
    await on(other).add();
    await other.run(async (self) => {
      const pid = await subjects.pid('a');
      const registers = registersAt(innerOf(self).scheduler);
      await registers.change(actorKey(TYPE, 'a'), (found) => ({ ...(found?.value as StoredActor), state: null }));
      assert.equal(await subjects.get('a').add(10), 10);
      assert.ok(!pid.equals(await subjects.pid('a')));
    });
  }));

test('without a quorum, a call rejects at its deadline with the outcome unknown', () =>
  simulateActors(Counter, {}, async ({ cluster, on, byRole }) => {
    const [owner] = await byRole();
    const startMs = cluster.now.getTime();
    cluster.cut(owner);
    await assert.rejects(on(owner, 'a', { timeoutMs: 12_000 }).add(), { code: 'timeout', outcome: 'unknown' });
    assert.equal(Math.round((cluster.now.getTime() - startMs) / 1000), 12);
  }));

test('an idempotency key runs a method once, from any node and after a crash or destroy', () =>
  simulateActors(Counter, {}, async ({ cluster, on, byRole }) => {
    const [owner, other] = await byRole();
    const options = { idempotencyKey: 'order 1' };
    assert.deepEqual(await Promise.all(cluster.nodes.map((node) => on(node, 'a', options).add())), [1, 1, 1]);
    cluster.crash(owner);
    assert.equal(await on(other, 'a', { idempotencyKey: 'order 2' }).add(), 2);
    await on(other, 'a', options).remove();
    assert.equal(await on(other, 'a', options).add(), 1);
    assert.equal(await on(other).read(), 0);
  }));

test('a throw does not use up an idempotency key', () => {
  class Flaky extends Counter {
    addSecondTime(): number {
      if (this.add() > 0 && runs.length === 1) throw new RangeError('first time');
      return this.state.count;
    }
  }
  return simulateActors(Flaky, { nodes: 1 }, async ({ cluster, on }) => {
    const stub = on(cluster.nodes[0], 'a', { idempotencyKey: 'order' });
    await assert.rejects(stub.addSecondTime(), RangeError);
    assert.deepEqual([await stub.addSecondTime(), await stub.addSecondTime()], [1, 1]);
  });
});

test('a retry whose key was evicted is refused as too old', () =>
  simulateActors(Counter, { nodes: 1 }, async ({ cluster, subjects, on }) => {
    const [n1] = cluster.nodes;
    const old = on(n1, 'a', { idempotencyKey: 'old', firstSentAt: cluster.now.getTime() });
    await old.add();
    await n1.run(() => Promise.all(keysUpTo(256).map((key) => subjects.get('a', { idempotencyKey: key }).add())));
    await assert.rejects(old.add(), { code: 'too_old', outcome: 'unknown' });
    assert.equal(await on(n1, 'a', { idempotencyKey: 'new', firstSentAt: cluster.now.getTime() }).add(), 258);
  }));

test('a firstSentAt in the future is refused, because its eviction would make all later keys too old', () =>
  simulateActors(Counter, { nodes: 1 }, async ({ cluster, on }) => {
    const stub = on(cluster.nodes[0], 'a', { idempotencyKey: 'order', firstSentAt: 1000 * cluster.now.getTime() });
    await assert.rejects(stub.add(), errorWith('invalid_value', { path: 'firstSentAt' }));
  }));

test('call ids are short tokens that differ between actors with long, similar keys', () => {
  class Charging extends Counter {
    charge(): void {
      recordRun('charge', this.callId);
    }
  }
  return simulateActors(Charging, { nodes: 1 }, async ({ cluster, on }) => {
    for (const last of 'ab') await on(cluster.nodes[0], '"'.repeat(1023) + last, { idempotencyKey: 'order' }).charge();
    assert.notEqual(runs[0]?.callId, runs[1]?.callId);
    for (const { callId } of runs) assert.match(callId, /^[\w-]{20,64}$/);
  });
});
