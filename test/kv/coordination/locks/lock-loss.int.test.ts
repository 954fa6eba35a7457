/** Locks during partitions, crashes and blocked threads: when a holder loses its lock, and when the next may start. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { kv, Paxtor, withLock, withLocks, type Hold, type Quorate } from '../../../../kv/index.ts';
import type { StoreError } from '../../../../kv/index.ts';
import { simulate, type TestNode } from '../../../../kv/tools/testing/index.ts';
import { isDown } from '../../../../runtime/index.ts';
import { setTraceHooks, type TraceStep } from '../../../../runtime/process/tracing.ts';
import { times, unlessSoak } from '../../../kit/soak.ts';
import { beforeTimer, until } from '../../../kit/wait.ts';
import { settled, withCluster } from '../../kit/in-process-cluster.ts';
import { block, holding, never, request, sleep, TIMES } from '../../kit/lock-requests.ts';

const { leaseMs, renewMs, validMs, stopMs } = TIMES;

const steal = (key: string): Promise<void> => withLock(key, { steal: true }, () => undefined);

const waitersOn = async (node: TestNode): Promise<string[]> =>
  (await node.run(() => Paxtor.query())).flatMap(({ waiters }) => waiters.map((one) => one.node.slice(0, 2)));

test('a partitioned holder goes from held to doubtful to lost, and has time to stop before the next starts', () =>
  simulate({ seeds: times(24), latencyMs: [1, 20] }, async (cluster) => {
    const [n1, n2] = cluster.nodes;
    const first = await holding(n1, 'a');
    const second = await request(n2, 'a');
    await cluster.advance(2 * renewMs * cluster.random());
    cluster.cut(n1);
    const cutMs = cluster.now.getTime();
    const states = new Set<unknown>();
    await cluster.until(() => (states.add(first.hold?.state), second.hold !== null));
    assert.deepEqual([...states, first.result], ['held', 'doubtful', 'lost', 'lock_lost']);
    assert.ok(
      second.grantedMs - first.lostMs >= stopMs,
      `the first holder had only ${second.grantedMs - first.lostMs} ms to stop`,
    );
    assert.ok(second.grantedMs - cutMs < 1.2 * leaseMs, `takeover after ${second.grantedMs - cutMs} ms`);
  }));

test('a holder still has time to stop when the partition heals just after it has lost its lock', () =>
  simulate({ seeds: times(24), latencyMs: [20, 20] }, async (cluster) => {
    const [n1, n2] = cluster.nodes;
    const first = await holding(n1, 'a');
    const second = await request(n2, 'a');
    await cluster.advance(2 * renewMs * cluster.random());
    cluster.cut(n1);
    await cluster.until(() => first.lostMs > 0);
    cluster.heal();
    await cluster.until(() => second.hold !== null);
    assert.ok(
      second.grantedMs - first.lostMs >= stopMs,
      `the first holder had only ${second.grantedMs - first.lostMs} ms to stop`,
    );
  }));

test('a doubtful hold is held again after a partition of half the lease', () =>
  simulate({ seeds: times(24) }, async (cluster) => {
    const { hold } = await holding(cluster.nodes[0], 'a');
    await cluster.advance(2 * renewMs * cluster.random());
    cluster.cut('n1');
    await cluster.advance(leaseMs / 2);
    assert.equal(hold?.state, 'doubtful');
    cluster.heal();
    await cluster.advance(2 * leaseMs);
    assert.equal(hold.state, 'held');
  }));

test("a holder with takeover: 'fenced' is replaced before its lease expires", () =>
  simulate({}, async (cluster) => {
    const [n1, n2] = cluster.nodes;
    await holding(n1, 'fenced', { takeover: 'fenced' });
    await holding(n1, 'exclusive');
    const [fenced, exclusive] = [await request(n2, 'fenced'), await request(n2, 'exclusive')];
    await cluster.advance(renewMs);
    cluster.cut(n1);
    await cluster.advance(leaseMs / 2);
    assert.deepEqual([fenced.hold?.state, exclusive.hold], ['held', null]);
  }));

test('a function that ignores the loss delays the rejection by leaseMs, and its late error is logged', () =>
  simulate({}, async (cluster) => {
    const [n1, n2] = cluster.nodes;
    let rejection: [string, number] | undefined;
    const work = (): Promise<never> => sleep(3 * leaseMs).then(() => Promise.reject(new Error('late failure')));
    await n1.run(() => void withLock('a', work).catch(({ code }: StoreError) => (rejection = [code, Date.now()])));
    await cluster.advance(1000);
    const stolenMs = await n2.run(() => withLock('a', { steal: true }, Date.now));
    await cluster.advance(3 * leaseMs);
    assert.equal(rejection?.[0], 'lock_lost');
    assert.ok(Math.abs(rejection[1] - stolenMs - leaseMs) < 100);
    assert.equal(cluster.story.filter((line) => /lock_function_failed.*late failure/.test(line)).length, 1);
  }));

test('a function that finishes during a partition returns its result when the lease has ended', () =>
  simulate({}, async (cluster) => {
    const first = await holding(cluster.nodes[0], 'a');
    cluster.cut('n1');
    await cluster.nodes[0].run(first.finish);
    await cluster.until(() => first.result !== null, { withinMs: leaseMs });
    assert.equal(first.result, 'done');
  }));

test('a waiter whose node crashes leaves the queue', () =>
  simulate({ nodes: 4, clusterSize: 3 }, async (cluster) => {
    const [n1, n2] = cluster.nodes;
    const first = await holding(n1, 'a');
    await request(cluster.node('n4'), 'a');
    await cluster.advance(200);
    const next = await request(n2, 'a');
    await cluster.advance(200);
    assert.deepEqual(await waitersOn(n1), ['n4', 'n2']);
    cluster.crash('n4');
    await cluster.advance(1.2 * leaseMs);
    assert.deepEqual(await waitersOn(n1), ['n2']);
    await n1.run(first.finish);
    await cluster.until(() => next.hold !== null, { withinMs: 100 });
  }));

test('a waiter that has lost its lease queues again at the end, and ignores the grant that it missed', () =>
  simulate({ seeds: times(12) }, async (cluster) => {
    const [n1, n2] = cluster.nodes;
    const first = await holding(n2, 'a');
    const partitioned = await request(n1, 'a');
    await cluster.advance(200);
    cluster.cut(n1);
    await n2.run(first.finish);
    const second = await holding(n2, 'a');
    cluster.heal();
    await cluster.advance(2 * leaseMs);
    assert.deepEqual([partitioned.hold, await waitersOn(n2)], [null, ['n1']]);
    await n2.run(second.finish);
    await cluster.until(() => partitioned.hold !== null, { withinMs: 100 });
  }));

test('a holder keeps its lock while its links fail in turn and waiters come and go', { skip: unlessSoak }, () =>
  simulate({ latencyMs: [13, 17], seeds: times(6), leaseMs: 2000 }, async (cluster) => {
    const first = await holding(cluster.nodes[0], 'lock');
    const churn = async (): Promise<void> => {
      for (let i = 0; i < 400; i++, await sleep(50)) withLock('lock', { timeoutMs: 1000 }, never).catch(String);
    };
    const churning = Promise.all(cluster.nodes.map((node) => node.run(churn)));
    for (const other of ['n2', 'n3', 'n2', 'n3']) {
      await cluster.advance(2000);
      cluster.cut('n1', other);
      await cluster.advance(3000);
      cluster.heal();
    }
    await churning;
    assert.equal(first.hold?.state, 'held');
  }),
);

test('the lock of a node that died during an outage is free as soon as the quorum is back', () =>
  simulate({ latencyMs: [1, 2], seeds: 3 }, async (cluster) => {
    const [n1, n2] = cluster.nodes;
    await holding(n1, 'lock');
    await cluster.advance(100);
    cluster.crash(n1);
    cluster.cut('n3');
    await cluster.advance(20_000 + 2000 * cluster.random());
    cluster.heal();
    await n2.run(async () => {
      await kv.set('key', 1, { noQuorum: 'retry', timeoutMs: 20_000 });
      await withLock('lock', { timeoutMs: 300 }, () => undefined);
    });
  }));

test('a process that has released its lock does not exit when a steal races with the release', () =>
  simulate({ latencyMs: [2, 2] }, async (cluster) => {
    const [n1, n2] = cluster.nodes;
    const outcomes = new Set<string>();
    // A holder starts to follow its lock after 50 ms, so it hears of the steal no sooner.
    for (let releaseMs = 0; releaseMs < 80; releaseMs++) {
      let [isHeld, isReleased] = [false, false];
      const ended = n1.run(async (self) => {
        const pid = self.spawn(async () => {
          const hold = await Paxtor.lock('a');
          isHeld = true;
          await sleep(releaseMs);
          isReleased = hold.state === 'held';
          await hold.release();
          await sleep(1000);
        });
        return String((await self.receive(isDown(self.monitor(pid)))).reason).includes('normal');
      });
      await cluster.until(() => isHeld);
      await n2.run(() => steal('a'));
      const isNormal = await ended;
      outcomes.add(`released: ${isReleased}, normal exit: ${isNormal}`);
    }
    assert.deepEqual([...outcomes], ['released: true, normal exit: true', 'released: false, normal exit: false']);
  }));

test('when one of several locks is stolen, all are lost, and the function has time to stop under the others', () =>
  simulate({}, async (cluster) => {
    const [n1, n2] = cluster.nodes;
    const lostMs: number[] = [];
    const work = (holds: readonly Hold[]): Promise<void> => {
      for (const { signal } of holds) signal.addEventListener('abort', () => lostMs.push(Date.now()));
      return sleep(3000);
    };
    const rejected = n1.run(() => assert.rejects(withLocks(['a', 'b', 'c'], work), { code: 'lock_lost' }));
    await cluster.advance(1000);
    await n2.run(() => steal('a'));
    const nextMs = await n2.run(() => withLock('b', Date.now));
    assert.equal(lostMs.length, 3);
    assert.ok(nextMs - Math.max(...lostMs) >= stopMs);
    await rejected;
  }));

test('the function of withLocks does not start if one lock is lost just as the last is granted', () =>
  simulate({ nodes: 1 }, async (cluster) => {
    const [n1] = cluster.nodes;
    const states = new Set<string>();
    for (let turns = 0; turns < 24; turns++) {
      const [a, b] = [`a${turns}`, `b${turns}`];
      const other = await holding(n1, b);
      const work = (holds: readonly Hold[]): void => holds.forEach(({ state }) => states.add(state));
      await n1.run(() => void withLocks([a, b], work).catch(() => undefined));
      await cluster.advance(200);
      await n1.run(async () => {
        other.finish();
        for (let turn = 0; turn < turns; turn++) await Promise.resolve();
        await steal(a);
      });
    }
    states.delete('held');
    assert.deepEqual([...states], []);
  }));

test('a lock that reaches withLocks after another one was lost is released', (t) =>
  simulate({}, ({ nodes: [n1] }) =>
    n1.run(async () => {
      // A tracer stands between the grant and the caller, and can delay it.
      const slowly = (hold: unknown): Promise<unknown> => sleep(1000).then(() => hold);
      const follow = <T>({ key }: TraceStep, fn: () => T): T =>
        key?.() === 'b' ? (Promise.resolve(fn()).then(slowly) as T) : fn();
      setTraceHooks({ trace: follow, currentContext: () => undefined });
      t.after(() => setTraceHooks(null));
      setTimeout(() => void steal('a'), 500);
      await assert.rejects(withLocks(['a', 'b'], never), { code: 'lock_lost' });
      await sleep(2000);
      assert.deepEqual(await Paxtor.query(), []);
    }),
  ));

/** Runs `fn` on a node with `threads: 0`, where a blocked main thread also stops the lease renewals. */
function withBlockableNode(ownLeaseMs: number, fn: () => Promise<void>): Promise<void> {
  return withCluster(async (cluster) => {
    const [{ node }] = (await cluster.startSettledWith({ clusterSize: 1, leaseMs: ownLeaseMs }, 1)) as [Quorate];
    await node.run(fn);
  });
}

test('a holder that blocks its thread sees doubtful at once, and held after the next renewal', () =>
  withBlockableNode(leaseMs, () =>
    withLock('a', async (hold) => {
      block(2 * renewMs + 10);
      assert.equal(hold.state, 'doubtful');
      assert.ok(hold.remainingMs() < validMs - 2 * renewMs);
      await until(() => hold.state === 'held');
    }),
  ));

test('a function that blocks its thread beyond the lease has no time left, and its result is discarded', () =>
  withBlockableNode(1000, async () => {
    let remainingMs = NaN;
    const work = (hold: Hold): void => {
      block(1000);
      remainingMs = hold.remainingMs();
    };
    await assert.rejects(withLock('a', work), { code: 'lock_lost' });
    assert.equal(remainingMs, 0);
  }));

test('a function does not start if other code has blocked the thread beyond the lease since the grant', () =>
  withBlockableNode(1000, async () => {
    const remainingMs: number[] = [];
    const work = (hold: Hold): void => void (remainingMs.push(hold.remainingMs()) === 1 && block(1000));
    await Promise.allSettled([1, 2, 3, 4, 5, 6].map((key) => withLock(key, work)));
    assert.ok(remainingMs.length > 0 && !remainingMs.includes(0), remainingMs.join());
  }));

test('non-voting nodes that cannot reach each other hand over and steal locks promptly', () =>
  withCluster(async (cluster) => {
    const portOf = (name: string): number => 41_000 + Number(/\d+/.exec(name)?.[0]);
    const startMember = (n: number): Promise<Quorate> => cluster.start(n, { listen: { port: portOf(String(n)) } });
    await settled(...(await Promise.all([1, 2, 3].map(startMember))));
    const resolve = (name: string): { host: string; port: number } | null =>
      portOf(name) <= 41_003 ? { host: '127.0.0.1', port: portOf(name) } : null;
    const options = { resolve, peers: [cluster.name(1)] };
    const [a, b] = await Promise.all([cluster.start(4, options), cluster.start(5, options)]);
    await Promise.all([a.ready(), b.ready()]);

    const [next] = await a.node.run(() =>
      withLock('a', async () => {
        const waiting = b.node.run(() => withLock('a', () => undefined));
        await until(async () => (await Paxtor.query())[0]?.waiters.length === 1);
        return [waiting];
      }),
    );
    await beforeTimer(1500, next);

    const work = async ({ signal }: Hold): Promise<void> => {
      await b.node.run(() => steal('b'));
      await until(() => signal.aborted);
    };
    const stolen = a.node.run(() => withLock('b', work));
    await assert.rejects(beforeTimer(1500, stolen), { code: 'lock_lost' });
    assert.equal(a.node.nodes().includes(cluster.name(5)), false);
  }));
