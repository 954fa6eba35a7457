/**
 * Tests leaders, singletons, names, `once` and cluster requests when a fault or a change occurs between two of their
 * steps.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster, kv, leader, once, Paxtor, StoreError } from '../../kv/index.ts';
import { retryWhileUnknown } from '../../kv/tools/backup/restore.ts';
import { runDiscovery } from '../../kv/node/discovery.ts';
import { simulate } from '../../kv/tools/testing/index.ts';
import { innerOf } from '../../runtime/process/internal-self.ts';
import { GenServer, Next } from '../../supervisors/index.ts';
import { unlessSoak } from '../kit/soak.ts';

const LOW_LATENCY = { seed: 1, latencyMs: [5, 5] } as const;

class Plain extends GenServer<null> {
  override init() {
    return Next.ok(null);
  }
}

/** Tracks the state of a promise: `waits`, `done`, or the code of its error. */
function track(work: Promise<unknown>): { state: string } {
  const seen = { state: 'waits' };
  work.then(
    () => (seen.state = 'done'),
    ({ code }: { code: string }) => (seen.state = code),
  );
  return seen;
}

test('once never calls its function with a signal that has already aborted', async () => {
  for (let stopMs = 20; stopMs <= 60; stopMs += 10)
    await simulate(LOW_LATENCY, async (cluster) => {
      const [n1, n2] = cluster.nodes;
      const wasAborted = (): Promise<boolean> => once('work', ({ signal }) => signal.aborted);
      await n1.run(() => track(wasAborted()));
      await cluster.advance(stopMs);
      await cluster.stop(n1);
      assert.equal(await n2.run(wasAborted), false, `stopped at ${stopMs} ms`);
    });
});

test(
  'a campaign survives a partition and can be aborted at any point before it succeeds',
  { skip: unlessSoak },
  async () => {
    for (let atMs = 5; atMs <= 45; atMs += 10)
      await simulate(LOW_LATENCY, async (cluster) => {
        const [n1, n2] = cluster.nodes;
        const ending = new AbortController();
        const partitioned = await n1.run(() => track(leader.campaign('a', 1)));
        const abandoned = await n2.run(() => track(leader.campaign('b', 1, { signal: ending.signal })));
        await cluster.advance(atMs);
        const expected = abandoned.state === 'waits' ? 'aborted' : 'done';
        ending.abort();
        cluster.cut(n1);
        await cluster.advance(4000);
        cluster.heal();
        await cluster.advance(10_000);
        assert.deepEqual([partitioned.state, abandoned.state], ['done', expected], `at ${atMs} ms`);
      });
  },
);

test('without a quorum, resign cancels a pending proclaim, and an observer ends with its process or node', () =>
  simulate(LOW_LATENCY, async (cluster) => {
    const [n1] = cluster.nodes;
    const leadership = await n1.run(() => leader.campaign('a', 1));
    cluster.cut(n1);
    const all = [await n1.run(() => track(leadership.proclaim(2)))];
    await cluster.advance(50);
    await n1.run(() => leadership.resign());
    const observe = (): number => all.push(track(leader.observe('a').next()));
    await n1.run((self) => self.spawn(observe));
    await cluster.advance(1000);
    assert.deepEqual(all, [{ state: 'lock_lost' }, { state: 'done' }]);
    await n1.run(observe);
    await cluster.stop(n1);
    assert.equal(all.at(-1)?.state, 'done');
  }));

test('compareAndSet and campaign store a value as it was at the time of the call', () =>
  simulate(LOW_LATENCY, ({ nodes: [n1] }) =>
    n1.run(async () => {
      const value = [1];
      const stored = Promise.all([kv.compareAndSet('a', null, value), leader.campaign('a', value)]);
      value.push(2);
      await stored;
      assert.deepEqual([await kv.get('a'), (await leader.observe('a').next()).value?.value], [[1], [1]]);
    }),
  ));

test('a placement function that never resolves fails one call, and the singleton can still be started', () =>
  simulate(LOW_LATENCY, async (cluster) => {
    const [n1] = cluster.nodes;
    const name = Paxtor.name('a', Plain, { timeoutMs: 1000, placement: () => new Promise(() => undefined) });
    const first = await n1.run(() => track(Paxtor.whereis(name)));
    await cluster.advance(1500);
    assert.equal(first.state, 'timeout');
    await n1.run(() => Paxtor.whereis(Paxtor.name('a', Plain)));
  }));

test('moving an eager singleton that has no other standby node leaves it running', () =>
  simulate(LOW_LATENCY, async (cluster) => {
    const [n1] = cluster.nodes;
    const name = await n1.run(() => Paxtor.name('a', Plain, { eager: true }));
    await cluster.advance(500);
    await n1.run(async () => assert.ok((await Paxtor.whereis(name)).equals(await Paxtor.move(name))));
  }));

for (const how of ['move', 'stop'])
  test(`a singleton that started before its standbys leaves its node promptly on ${how}`, () =>
    simulate(LOW_LATENCY, async (cluster) => {
      const [n1, n2] = cluster.nodes;
      const name = Paxtor.name('a', Plain, { placement: 'local' });
      const before = await n1.run(() => Paxtor.whereis(name));
      for (const node of cluster.nodes) {
        await node.run(() => Paxtor.name('a', Plain, { eager: true }));
        await cluster.advance(200);
      }
      const sinceMs = Number(cluster.now);
      await (how === 'move' ? n1.run(() => Paxtor.move(name)) : cluster.stop(n1));
      assert.notEqual((await n2.run(() => Paxtor.whereis(name))).node, before.node);
      assert.ok(Number(cluster.now) - sinceMs < 2000);
    }));

test('once keeps waiting if the lock is lost before its function has started', async () => {
  for (let cutMs = 25; cutMs <= 55; cutMs += 10)
    await simulate(LOW_LATENCY, async (cluster) => {
      const [n1] = cluster.nodes;
      const work = await n1.run(() => track(once('work', () => 1)));
      await cluster.advance(cutMs);
      cluster.cut(n1);
      await cluster.advance(4000);
      cluster.heal();
      await cluster.advance(10_000);
      assert.equal(work.state, 'done', `cut at ${cutMs} ms`);
    });
});

test('a write with an unknown outcome is not reported as not-applied when its retry fails', () => {
  const errors = [new StoreError('unknown', 'unknown', ''), new StoreError('timeout', 'not-applied', '')];
  return assert.rejects(
    retryWhileUnknown(() => Promise.reject(errors.shift() as Error)),
    { code: 'timeout', outcome: 'unknown' },
  );
});

test('a resize request is withdrawn when it was given the signal of a process that exits', () =>
  simulate(LOW_LATENCY, async (cluster) => {
    const [n1] = cluster.nodes;
    cluster.cut(n1);
    await cluster.advance(15_000);
    await n1.run((self) => self.spawn(({ signal }) => track(Cluster.resizeCluster(4, { signal }))));
    await cluster.advance(3000);
    cluster.heal();
    await cluster.advance(30_000);
    assert.equal(await n1.run(() => Cluster.clusterSize()), 3);
  }));

test('peer discovery continues after a lookup that never settles', () =>
  simulate({ seed: 1, nodes: 1 }, async (cluster) => {
    const seen: string[] = [];
    const find = (): Promise<never> => new Promise(() => seen.push('look'));
    await cluster.nodes[0].run((self) =>
      self.spawn((own) =>
        runDiscovery(own, innerOf(own).scheduler.env, find, (event) => seen.push(JSON.stringify(event))),
      ),
    );
    await cluster.advance(70_000);
    assert.match(seen.join(), /^look,.*no list of names.*,look$/);
  }));

test('a start under a global name fails with the error from init, even if the quorum is lost meanwhile', () =>
  simulate(LOW_LATENCY, async (cluster) => {
    class Failing extends Plain {
      override init(): never {
        cluster.cut('n1');
        throw new Error('its own');
      }
    }
    await assert.rejects(
      cluster.nodes[0].run(() => Failing.start(undefined, { name: { global: 'a' } })),
      /its own/,
    );
  }));

test('Paxtor.childSpec refuses a singleton key that cannot be stored', () => {
  for (const key of ['x'.repeat(2 ** 20), Symbol('key')])
    assert.throws(() => Paxtor.childSpec(key, Plain), { code: 'invalid_value', message: /^Paxtor.childSpec/ });
});
