/** Calls that the stub sends again after a failure. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { channelAt } from '../../../kv/actors/client/channel.ts';
import { shardOfActor } from '../../../kv/coordination/placement/choice.ts';
import { innerOf } from '../../../runtime/internal.ts';
import { sleep } from '../coordination/singletons/kit.ts';
import { Counter, recordRun, runs, simulateActors, TYPE } from './kit.ts';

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

test('a commit fails after the log has been taken, and the call runs in a new activation', () =>
  simulateActors(Counter, {}, async ({ subjects, on, byRole }) => {
    const [, other] = await byRole();
    await on(other).add();
    await other.run(async (self) => {
      const pid = await subjects.pid('a');
      const { map } = channelAt(innerOf(self).scheduler, TYPE).router;
      // The log seems to belong to a host that has left, so it is recovered while its owner is still running.
      const holder = { host: self.pid, claim: 'left', isLeaving: false };
      await map.change(({ logs, owners }) => ({ logs: logs.with(owners[shardOfActor('a')] as number, holder) }));
      await sleep(1000);
      assert.equal(await subjects.get('a').add(10), 11);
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
