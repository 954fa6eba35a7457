/** Where actors run: placement, rebalancing, rolling deploys and graceful shutdown. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { actors, type Actors } from '../../../kv/index.ts';
import { simulate, type TestCluster, type TestNode } from '../../../kv/tools/testing/index.ts';
import { errorWith } from '../../kit/errors.ts';
import { sleep } from '../coordination/singletons/kit.ts';
import { Counter, keysUpTo, labels, runs, simulateActors, TYPE } from './kit.ts';

/** Activates the actors from the first node, and counts them by node. */
async function countByNode(cluster: TestCluster, counters: Actors<Counter>, keys: string[]): Promise<number[]> {
  const pids = await cluster.nodes[0].run(() => Promise.all(keys.map((key) => counters.pid(key))));
  return cluster.nodes.map((node) => pids.filter((pid) => cluster.node(pid) === node).length);
}

test('actors that one node activates are spread over all hosts', () =>
  simulateActors(Counter, {}, async ({ cluster, subjects }) => {
    const counts = await countByNode(cluster, subjects, keysUpTo(90));
    assert.ok(Math.min(...counts) >= 15, String(counts));
  }));

test('actors run only on nodes that registered the type without host: false', () =>
  simulate({}, async (cluster) => {
    const [n1, n2] = cluster.nodes;
    const counters = await n1.run(() => actors(TYPE, Counter, { host: false }));
    const unhosted = n1.run(() => counters.get('a', { timeoutMs: 1000 }).add());
    await assert.rejects(unhosted, errorWith('timeout', { condition: 'actor_no_host' }));
    const early = n1.run(() => counters.get('a').add());
    await n2.run(() => actors(TYPE, Counter));
    assert.equal(await early, 1);
    assert.deepEqual(await countByNode(cluster, counters, keysUpTo(20)), [0, 20, 0]);
  }));

test('a host that joins gets its share of the active actors, and the others stay in memory', () =>
  simulate({ storage: 'memory' }, async (cluster) => {
    const [n1, n2] = cluster.nodes;
    const keys = keysUpTo(120);
    const counters = await n1.run(() => actors(TYPE, Counter));
    const pids = await n1.run(() => Promise.all(keys.map((key) => counters.pid(key))));
    const countMoved = (): Promise<number> => n1.run((self) => pids.filter((pid) => !self.isAlive(pid)).length);
    await cluster.advance(2000);
    await n2.run(() => actors(TYPE, Counter));
    await cluster.advance(3000);
    const moved = await countMoved();
    assert.ok(moved > 40 && moved < 80, String(moved));
    assert.deepEqual(await countByNode(cluster, counters, keys), [120 - moved, moved, 0]);
  }));

test('a method that the owner lacks gives no_method and loses nothing, and its timer waits for the deploy', () => {
  class Newer extends Counter {
    double(): number {
      return (this.state.count *= 2);
    }

    doubleLater(): void {
      this.after('double', 2000, 'double');
    }
  }
  return simulate({}, async (cluster) => {
    const [n1, n2, n3] = cluster.nodes;
    const deploy = async (node: TestNode, Class: typeof Counter): Promise<void> => {
      await cluster.stop(node);
      await cluster.restart(node);
      await node.run(() => actors(TYPE, Class));
    };
    const stub = (await n1.run(() => actors(TYPE, Newer, { host: false }))).get('a');
    await n2.run(() => actors(TYPE, Newer));
    await n1.run(() => Promise.all([stub.add(3), stub.doubleLater()]));
    await cluster.stop(n2);
    await n3.run(() => actors(TYPE, Counter));
    await cluster.restart(n2);
    await assert.rejects(
      n1.run(() => stub.double()),
      errorWith('no_method', { method: 'double', node: /^n3@/ }),
    );
    await cluster.advance(4000);
    assert.equal(await n1.run(() => stub.read()), 3);
    await deploy(n3, Newer);
    await cluster.advance(10_000);
    assert.equal(await n1.run(() => stub.read()), 6);
  });
});

test('in a graceful shutdown the running call finishes, and the waiting calls go to the next host', () =>
  simulateActors(Counter, {}, async ({ cluster, on, byRole }) => {
    const [owner, other] = await byRole();
    const running = on(other).addSlowly(2000);
    await cluster.until(() => runs.length === 1);
    const waiting = [on(other).add(), on(other).add()];
    await cluster.advance(100);
    await cluster.stop(owner);
    const stoppedMs = cluster.now.getTime();
    assert.deepEqual(await Promise.all([running, ...waiting]), [1, 2, 3]);
    assert.deepEqual(labels(), ['addSlowly', 'add', 'add']);
    assert.ok(cluster.now.getTime() - stoppedMs < 1000, 'The next host waited for the lease.');
  }));

test('a call that is finishing on the only instance can still call other actors', () => {
  let counters: Actors<Counter>;
  class Forwarding extends Counter {
    async forward(): Promise<void> {
      await sleep(500);
      for (const key of ['active', 'new', 'new']) this.state.count += await counters.get(key).add();
      this.state.count += await actors('other', Counter).get('a').add();
    }
  }
  return simulateActors(Forwarding, { nodes: 1 }, async ({ cluster, subjects, on }) => {
    const [n1] = cluster.nodes;
    counters = subjects;
    await on(n1, 'active').add();
    await n1.run(() => actors('other', Counter).get('a').add());
    const call = on(n1).forward();
    await cluster.advance(100);
    await cluster.stop(n1);
    await call;
    await cluster.restart(n1);
    assert.equal(await on(n1).read(), 2 + 1 + 2 + 2);
  });
});

test('no call fails or counts twice in a rolling restart, and no host stays empty', () =>
  simulateActors(Counter, {}, async ({ cluster, subjects }) => {
    const [n1, n2, n3] = cluster.nodes;
    const keys = keysUpTo(20);
    let isOver = false;
    const keepAdding = async (key: string): Promise<void> => {
      for (let count = 1; !isOver; count++, await sleep(300))
        assert.equal(await subjects.get(key, { timeoutMs: 2000 }).add(), count);
    };
    const load = n1.run(() => Promise.all(keys.map(keepAdding)));
    for (const node of [n2, n3]) {
      await cluster.advance(500);
      await cluster.stop(node);
      await cluster.restart(node);
    }
    await cluster.advance(2000);
    isOver = true;
    await load;
    assert.ok(!(await countByNode(cluster, subjects, keys)).includes(0));
  }));

test('a stopping host does not wait for a quorum to release its idle actors', () =>
  simulateActors(Counter, {}, async ({ cluster, subjects, byRole }) => {
    const [owner] = await byRole();
    const pid = await owner.run(() => subjects.pid('a'));
    const { scheduler } = owner.quorate.node;
    cluster.cut(owner);
    const stopped = cluster.stop(owner);
    await cluster.advance(1000);
    assert.equal(scheduler.isAlive(pid), false);
    await stopped;
  }));
