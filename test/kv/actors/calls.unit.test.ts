/** Identity, transactions, group commit, cycles and backpressure of durable actors. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Actor, actors, type ActorStub } from '../../../kv/index.ts';
import { Exit, isDown } from '../../../runtime/index.ts';
import { errorWith } from '../../kit/errors.ts';
import { never, recordLog, sleep } from '../coordination/singletons/kit.ts';
import { Counter, keysUpTo, labels, onOneNode, recordRun, runs, simulateActors, TYPE } from './kit.ts';
import { countWrites } from './registers.ts';

test('first calls from all nodes share one activation per type and key', () => {
  class Named extends Counter {
    readonly #constructedAs = this.key;

    onActivate(): void {
      recordRun(`activate ${this.#constructedAs}`, this.callId);
    }
  }
  return simulateActors(Named, {}, async ({ cluster, on }) => {
    const [n1] = cluster.nodes;
    const counts = await Promise.all(cluster.nodes.map((node) => on(node).add()));
    assert.deepEqual(counts.sort(), [1, 2, 3]);
    assert.deepEqual(labels(), ['activate a', 'add', 'add', 'add']);
    assert.equal(await on(n1, '').add(), 1);
    assert.equal(await n1.run(() => actors('other', Named).get('a').add()), 1);
  });
});

test('an actor sleeps after idleMs, which a monitor on its pid sees, and wakes with its state', () =>
  simulateActors(Counter, { actors: { idleMs: 3000 } }, async ({ subjects, byRole }) => {
    const [, other] = await byRole();
    await other.run(async (self) => {
      const pid = await subjects.pid('a');
      const ref = self.monitor(pid);
      await sleep(2000);
      await subjects.get('a').add(5);
      const calledMs = Date.now();
      assert.equal((await self.receive(isDown(ref))).reason, Exit.normal);
      assert.equal(Math.round((Date.now() - calledMs) / 1000), 3);
      assert.equal(await subjects.get('a').read(), 5);
      assert.ok(!pid.equals(await subjects.pid('a')));
    });
  }));

test('an actor whose process is killed runs its call again, and its signal aborts', () => {
  class Aborting extends Counter {
    onActivate(): void {
      this.signal.addEventListener('abort', () => recordRun('abort', ''));
    }
  }
  return simulateActors(Aborting, {}, async ({ cluster, subjects, on, byRole }) => {
    const [, other] = await byRole();
    const pid = await other.run(() => subjects.pid('a'));
    const call = on(other).addSlowly(1000);
    await cluster.until(() => runs.length === 1);
    await other.run((self) => self.exit(pid, Exit.kill));
    assert.equal(await call, 1);
    assert.deepEqual(labels(), ['addSlowly', 'abort', 'addSlowly']);
    assert.equal(await on(other).read(), 1);
  });
});

test('onActivate migrates old state, and runs again after it has thrown', () => {
  let isBroken = true;
  class Migrating extends Actor {
    state: { count?: number; total?: number } = { total: 0 };

    async onActivate(): Promise<void> {
      await sleep(10);
      this.state = { total: this.state.total ?? this.state.count ?? 0 };
      if (isBroken) throw new RangeError('not yet');
    }

    read(): unknown {
      return this.state;
    }
  }
  return simulateActors(Counter, { nodes: 1, actors: { idleMs: 500 } }, async ({ cluster, on }) => {
    const [n1] = cluster.nodes;
    await on(n1).add(7);
    await cluster.advance(1000);
    await n1.run(async () => {
      const migrating = actors(TYPE, Migrating).get('a');
      await assert.rejects(migrating.read(), RangeError);
      isBroken = false;
      assert.deepEqual(await migrating.read(), { total: 7 });
    });
  });
});

test('calls run one at a time, also across awaits', () =>
  simulateActors(Counter, {}, async ({ cluster, on }) => {
    const calls = cluster.nodes.flatMap((node) => [on(node).addSlowly(100), on(node).addSlowly(10)]);
    assert.deepEqual((await Promise.all(calls)).sort(), [1, 2, 3, 4, 5, 6]);
  }));

test('a call that changes nothing writes nothing', (t) =>
  onOneNode(Counter, {}, async (subjects) => {
    await subjects.get('a').add();
    const writes = countWrites(t);
    await Promise.all([subjects.get('a').read(), subjects.get('a').add(0), subjects.get('new').read()]);
    assert.equal(writes(), 0);
    await subjects.get('a').add();
    assert.equal(writes(), 1);
  }));

test('a partitioned owner answers no read after another node has taken over', () =>
  simulateActors(Counter, {}, async ({ cluster, on, byRole }) => {
    const [owner, other] = await byRole();
    await on(owner).add();
    cluster.cut(owner);
    assert.equal(await on(other).add(), 2);
    await assert.rejects(on(owner, 'a', { timeoutMs: 1000 }).read(), { code: 'timeout' });
    cluster.heal();
    assert.equal(await on(owner).read(), 2);
  }));

test('a read that blocks its thread for longer than the lease is discarded and runs again', (t) => {
  let blockedMs = 0;
  class Blocking extends Counter {
    block(): number {
      recordRun('block', this.callId);
      blockedMs = 10_000;
      return runs.length;
    }
  }
  return simulateActors(Blocking, {}, async ({ on, byRole }) => {
    const [owner, other] = await byRole();
    const { env } = owner.quorate.node.scheduler;
    const now = env.now.bind(env);
    t.mock.method(env, 'now', () => now() + blockedMs);
    assert.equal(await on(other).block(), 2);
  });
});

test('a throw rolls back state and timers, reaches the caller with all fields, and does not affect the next call', () => {
  class SoldOut extends Error {
    override name = 'SoldOut';
    seats = [4, 5];
  }
  class Throwing extends Counter {
    async book(): Promise<void> {
      this.state.count = 100;
      this.after('later', 100, 'add');
      await sleep(10);
      throw new SoldOut('no seat', { cause: 'full' });
    }
  }
  return simulateActors(Throwing, {}, async ({ cluster, subjects, on, byRole }) => {
    const [, other] = await byRole();
    await other.run(async () => {
      const [stub, pid] = [subjects.get('a'), await subjects.pid('a')];
      const [before, failing, behind] = [stub.add(), stub.book(), stub.add()];
      const expected = { name: 'SoldOut', message: 'no seat', seats: [4, 5], cause: 'full', stack: /\.book \(/ };
      await assert.rejects(failing, expected);
      assert.deepEqual([await before, await behind], [1, 2]);
      assert.ok(pid.equals(await subjects.pid('a')));
    });
    await cluster.advance(2000);
    assert.equal(await on(other).read(), 2);
  });
});

test('an error that is too large to store reaches the caller shortened, with its other fields', () => {
  class Verbose extends Counter {
    fail(): void {
      throw Object.assign(new RangeError('x'.repeat(2 * 1024 * 1024)), { cause: () => 1, seat: 7 });
    }
  }
  return simulateActors(Verbose, { nodes: 1 }, ({ cluster, on }) =>
    assert.rejects(on(cluster.nodes[0]).fail(), { name: 'RangeError', seat: 7, message: /^x{100,10000}$/ }),
  );
});

test('calls run while a write is in flight, and no reply or watch reveals them before they are durable', () =>
  simulateActors(Counter, {}, async ({ cluster, subjects, on, byRole }) => {
    const [owner] = await byRole();
    const seen: number[] = [];
    const watching = owner.run(async () => {
      for await (const { count } of subjects.watch('a')) if (count > 0) return void seen.push(count);
    });
    // The first run of a method shows that it does not wait for anything.
    await on(owner).add(0);
    await on(owner).read();
    runs.length = 0;
    await cluster.advance(100);
    cluster.cut(owner);
    const calls = [];
    for (const method of ['add', 'read', 'add'] as const) {
      calls.push(
        on(owner)
          [method]()
          .then((count) => (seen.push(count), count)),
      );
      await cluster.advance(100);
    }
    assert.deepEqual([labels(), seen], [['add', 'add'], []]);
    cluster.heal();
    assert.deepEqual(await Promise.all(calls), [1, 1, 2]);
    await watching;
  }));

test('one write covers all calls that ran during the previous write', () =>
  simulateActors(Counter, { latencyMs: [20, 20] }, async ({ subjects, byRole }) => {
    const [owner] = await byRole();
    const repliedAtMs = await owner.run(() =>
      Promise.all(
        keysUpTo(30).map((_, i) =>
          sleep(i)
            .then(() => subjects.get('a').add())
            .then(() => Date.now()),
        ),
      ),
    );
    assert.ok(new Set(repliedAtMs).size <= 3, String(repliedAtMs));
  }));

test('a call cycle is refused at once with its path, and a diamond-shaped call graph is allowed', () => {
  let relayOf: (key: string) => ActorStub<Relay>;
  class Relay extends Actor {
    async pass(keys: string[]): Promise<string> {
      const [next, ...rest] = keys;
      await sleep(1);
      return next === undefined ? this.key : relayOf(next).pass(rest);
    }

    async fanOut(routes: string[][]): Promise<string[]> {
      return Promise.all(routes.map((keys) => this.pass(keys)));
    }
  }
  return simulateActors(Relay, { actors: { timeoutMs: 1000 } }, async ({ cluster, subjects, on }) => {
    const a = on(cluster.nodes[0]);
    const cycle = (...keys: string[]): ((error: unknown) => true) =>
      errorWith('call_cycle', { cycle: keys.map((key) => `${TYPE}("${key}").pass`).join(' -> ') });
    relayOf = (key) => subjects.get(key);
    await assert.rejects(a.pass(['a']), cycle('a', 'a'));
    await assert.rejects(a.pass(['b', 'c', 'd', 'b']), cycle('b', 'c', 'd', 'b'));
    assert.deepEqual(await a.fanOut(['b', 'c'].map((key) => [key, 'd'])), ['d', 'd']);
  });
});

test('a call beyond queueMax is refused, and the queued calls still run', () =>
  simulateActors(Counter, { nodes: 1, actors: { queueMax: 2 } }, async ({ cluster, on }) => {
    const stub = on(cluster.nodes[0]);
    const running = stub.addSlowly(1000);
    await cluster.until(() => runs.length === 1);
    const queued = [stub.add(), stub.add()];
    await assert.rejects(stub.add(), { code: 'overloaded', outcome: 'not-applied' });
    assert.deepEqual(await Promise.all([running, ...queued]), [1, 2, 3]);
    assert.equal(await stub.add(), 4);
  }));

test('a call whose deadline passed while it waited is not started', () =>
  simulateActors(Counter, { nodes: 1 }, async ({ cluster, on }) => {
    const [n1] = cluster.nodes;
    const running = on(n1).addSlowly(2000);
    await assert.rejects(on(n1, 'a', { timeoutMs: 500 }).add(), { code: 'timeout', outcome: 'unknown' });
    await running;
    assert.equal(await on(n1).read(), 1);
  }));

test('a signal ends the wait for a call, and a signal that is already aborted prevents the call', () =>
  simulateActors(Counter, { nodes: 1 }, ({ cluster, subjects }) =>
    cluster.nodes[0].run(async () => {
      const stub = subjects.get('a', { signal: AbortSignal.timeout(500) });
      await assert.rejects(stub.addSlowly(1000), { code: 'aborted', outcome: 'unknown' });
      await assert.rejects(stub.add(), { code: 'aborted', outcome: 'not-applied' });
      assert.equal(await subjects.get('a').read(), 1);
    }),
  ));

test('a method that never returns is rolled back and logged, and the actor serves calls again', () => {
  class Stuck extends Counter {
    async hang(): Promise<void> {
      this.state.count = 100;
      return never();
    }
  }
  return simulateActors(Stuck, { nodes: 1 }, async ({ cluster, on }) => {
    const [log, stub] = [recordLog(cluster), on(cluster.nodes[0])];
    await assert.rejects(stub.hang(), { code: 'timeout' });
    await cluster.until(() => log.has('actor_stuck', { call: /hang/ }));
    assert.equal(await stub.add(), 1);
  });
});
