/** The durable timers of actors, and the purge of destroyed actors, which uses the same wake-ups. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { TestCluster } from '../../../kv/tools/testing/index.ts';
import { recordLog, sleep } from '../coordination/singletons/kit.ts';
import { assertBackoff, Counter, countRows, keysUpTo, labels, recordRun, runs, simulateActors } from './kit.ts';

class Alarm extends Counter {
  set(name: string, delayMs: number, label = name): void {
    this.after(name, delayMs, 'ring', label);
  }

  unset(name: string): boolean {
    return this.cancelTimer(name);
  }

  ring(label: string): void {
    recordRun(label, this.callId);
    this.state.count += 1;
  }
}

async function restartAll(cluster: TestCluster, outageMs: number): Promise<void> {
  for (const node of cluster.nodes) cluster.crash(node);
  await cluster.advance(outageMs);
  await Promise.all(cluster.nodes.map((node) => cluster.restart(node)));
}

test('timers run on time and in order, and can be replaced and canceled by name', () =>
  simulateActors(Alarm, {}, async ({ cluster, on }) => {
    const stub = on(cluster.nodes[0]);
    const startMs = cluster.now.getTime();
    await stub.set('postponed', 1000, 'replaced');
    await stub.set('postponed', 5000);
    await stub.set('advanced', 8000, 'replaced');
    await stub.set('advanced', 3000);
    await stub.set('cancelled', 2000);
    await stub.set('next year', 365 * 86_400_000);
    assert.deepEqual([await stub.unset('cancelled'), await stub.unset('cancelled')], [true, false]);
    await cluster.advance(10_000);
    const seen = runs.map(({ label, atMs }) => `${label} at ${Math.floor((atMs - startMs) / 1000)} s`);
    assert.deepEqual(seen, ['advanced at 3 s', 'postponed at 5 s']);
    assert.equal(await stub.read(), 2);
  }));

test('a timer wakes a sleeping actor, also after its last owner has crashed', () =>
  simulateActors(Alarm, { actors: { idleMs: 500 } }, async ({ cluster, on, byRole }) => {
    const [owner, other] = await byRole();
    await on(other).set('first', 2000);
    await on(other).set('second', 4000);
    await cluster.advance(3500);
    assert.deepEqual(labels(), ['first']);
    cluster.crash(owner);
    await cluster.advance(12_000);
    assert.deepEqual(labels(), ['first', 'second']);
  }));

test('timers survive a restart of all nodes, and only actors with a timer are woken', () => {
  class Waking extends Alarm {
    onActivate(): void {
      recordRun(`activate ${this.key}`, this.callId);
    }
  }
  return simulateActors(Waking, {}, async ({ cluster, on }) => {
    const [n1] = cluster.nodes;
    await on(n1, 'no timer').add();
    await on(n1, 'a').set('overdue', 1000);
    await on(n1, 'b').set('later', 20_000);
    runs.length = 0;
    await restartAll(cluster, 3000);
    await cluster.advance(20_000);
    assert.deepEqual(labels(), ['activate a', 'overdue', 'activate b', 'later']);
  });
});

test('after an outage, overdue timers run at the rate of wakeupsPerSecond', () =>
  simulateActors(Alarm, { nodes: 1, actors: { wakeupsPerSecond: 10 } }, async ({ cluster, subjects }) => {
    await cluster.nodes[0].run(() => Promise.all(keysUpTo(50).map((key) => subjects.get(key).set(key, 1000))));
    await restartAll(cluster, 5000);
    await cluster.until(() => runs.length === 50, { withinMs: 15_000 });
    assert.equal(new Set(labels()).size, 50);
    for (const { atMs } of runs)
      assert.ok(runs.filter((run) => run.atMs >= atMs && run.atMs < atMs + 1000).length <= 12);
  }));

test('slow timers that are due together do not block calls or a shutdown, and each runs once', () => {
  class Slow extends Alarm {
    setAll(names: string[]): void {
      for (const name of names) this.after(name, 100, 'ringSlowly', name);
    }

    async ringSlowly(label: string): Promise<void> {
      this.ring(label);
      await sleep(4000);
    }
  }
  return simulateActors(Slow, {}, async ({ cluster, on, byRole }) => {
    const [[owner, other], names] = [await byRole(), keysUpTo(7)];
    await on(other).setAll(names);
    await cluster.until(() => runs.length === 1);
    assert.equal(await on(other).read(), 1);
    await cluster.stop(owner);
    await cluster.advance(30_000);
    assert.deepEqual(labels(), names);
  });
});

test('a timer that throws is rolled back, and retried with backoff and the same call id', () => {
  class Failing extends Alarm {
    override ring(label: string): void {
      super.ring(label);
      if (runs.length <= 3) throw new Error('not yet');
    }
  }
  return simulateActors(Failing, { nodes: 1 }, async ({ cluster, on }) => {
    const [log, stub] = [recordLog(cluster), on(cluster.nodes[0])];
    await stub.set('retry', 100);
    await cluster.advance(30_000);
    assertBackoff(runs, [1000, 2000, 4000]);
    assert.equal(new Set(runs.map(({ callId }) => callId)).size, 1);
    assert.ok(log.has('actor_timer_failed', { timer: 'retry' }));
    assert.equal(await stub.read(), 1);
  });
});

test('a timer that sets itself again before the clock advances has a new call id', (t) => {
  class Looping extends Alarm {
    override ring(label: string): void {
      super.ring(label);
      if (this.state.count < 5) this.set('step', 0);
    }
  }
  return simulateActors(Looping, { nodes: 1 }, async ({ cluster, on }) => {
    const { env } = cluster.nodes[0].quorate.node.scheduler;
    t.mock.method(env, 'systemTime', () => Math.floor(cluster.now.getTime() / 100) * 100);
    await on(cluster.nodes[0]).set('step', 0);
    await cluster.advance(3000);
    assert.equal(new Set(runs.map(({ callId }) => callId)).size, 5);
  });
});

test('a due timer runs although onActivate replaces it, and does not run if onActivate cancels it', () => {
  class Revising extends Alarm {
    onActivate(): void {
      if (this.cancelTimer('old') && this.key === 'replace') this.set('old', 100, 'replacement');
    }
  }
  return simulateActors(Revising, { nodes: 1, actors: { idleMs: 500 } }, async ({ cluster, on }) => {
    for (const key of ['cancel', 'replace']) await on(cluster.nodes[0], key).set('old', 2000);
    await cluster.advance(5000);
    assert.deepEqual(labels(), ['old', 'replacement']);
  });
});

test('a periodic timer that onActivate sets runs once per period, also if the actor sleeps in between', () => {
  class Polling extends Counter {
    onActivate(): void {
      this.after('poll', 10_000, 'poll');
    }

    poll(): void {
      this.add();
      if (this.key === 'sets itself') this.after('poll', 10_000, 'poll');
    }
  }
  return simulateActors(Polling, { nodes: 1, actors: { idleMs: 500 } }, async ({ cluster, on }) => {
    const stubs = ['sets itself', 'relies on onActivate'].map((key) => on(cluster.nodes[0], key));
    for (const stub of stubs) await stub.read();
    await cluster.advance(45_000);
    for (const stub of stubs) assert.equal(await stub.read(), 4);
  });
});

test('destroy drops the timers, and no register is left of a destroyed or unchanged actor', () =>
  simulateActors(Alarm, { nodes: 1, actors: { idleMs: 1000 } }, async ({ cluster, on }) => {
    const [n1] = cluster.nodes;
    await on(n1, 'unchanged').read();
    for (const key of ['destroyed', 'revived']) {
      await on(n1, key).set('soon', 5000);
      await on(n1, key).set('next week', 7 * 86_400_000);
      await on(n1, key).remove();
    }
    await on(n1, 'revived').add(3);
    await cluster.advance(2000);
    await restartAll(cluster, 610_000);
    await cluster.advance(10_000);
    assert.deepEqual(labels(), ['add']);
    assert.equal(await countRows(n1), 1);
    assert.equal(await on(n1, 'revived').read(), 3);
  }));
