/** Tests growing and shrinking a cluster with `Cluster.resizeCluster`. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { Cluster, type Quorate } from '../../../kv/index.ts';
import { errorWith } from '../../kit/errors.ts';
import { until } from '../../kit/wait.ts';
import { withCluster } from '../kit/in-process-cluster.ts';
import {
  assertKeys,
  namesOf,
  putKeys,
  resize,
  startReady,
  startThree,
  untilCondition,
  untilVoters,
} from './cluster-helpers.ts';
import { paxosKvOf } from '../kit/bind-to-node.ts';

/** Puts new keys while `work` runs, and resolves to those that were acknowledged. */
async function writeDuring({ node }: Quorate, work: () => Promise<void>): Promise<string[]> {
  const acknowledged: string[] = [];
  let isOver = false;
  const write = async (): Promise<void> => {
    for (let i = 0; !isOver; i++) {
      if ((await paxosKvOf({ node }).put(`load ${i}`, `load ${i}`)).ok) acknowledged.push(`load ${i}`);
      await delay(1);
    }
  };
  await Promise.all([write(), work().finally(() => (isOver = true))]);
  return acknowledged;
}

for (const storage of ['disk', 'memory'] as const) {
  test(`a cluster grows from 2 to 5 and shrinks back to 2 under load, in the order of the guide: ${storage}`, () =>
    withCluster(async (cluster) => {
      const options = { clusterSize: 2, storage };
      const nodes = await cluster.startSettledWith(options, 1, 2);
      const [a, b] = nodes as [Quorate, Quorate];
      await putKeys(a);
      const written = await writeDuring(b, async () => {
        for (const size of [3, 4, 5]) {
          await resize(a, size);
          nodes.push(await cluster.start(size, options));
          await untilVoters(nodes, ...nodes.map((_, i) => i + 1));
        }
        // The original member n1 leaves first, so the keys must have been copied.
        for (const size of [4, 3, 2]) {
          await nodes.splice(size === 4 ? 0 : 1, 1)[0]?.stop();
          await resize(b, size);
        }
      });
      await untilVoters(nodes, 2, 5);
      assert.equal(b.status?.clusterSize, 2);
      assert.ok(written.length > 0);
      await assertKeys(nodes[1] as Quorate);
      await assertKeys(nodes[1] as Quorate, written);
    }));
}

test('a cluster of one stays available after a resize, and grows as the new nodes start', () =>
  withCluster(async (cluster) => {
    const a = await startReady(cluster, 1, { clusterSize: 1 });
    await putKeys(a);
    await resize(a, 3);
    assert.equal(await a.node.run(Cluster.clusterSize), 3);
    const { clusterSize, targetSize } = await a.node.run(Cluster.status);
    assert.deepEqual([clusterSize, targetSize], [1, 3]);
    await assertKeys(a);
    const b = await startReady(cluster, 2, { clusterSize: 3, peers: namesOf(1) });
    await until(() => b.status?.members.length === 2);
    const c = await startReady(cluster, 3, { clusterSize: 3, peers: namesOf(1) });
    await untilVoters([a, b, c], 1, 2, 3);
    await assertKeys(c);
  }));

test('a resize back to one withdraws the growth', () =>
  withCluster(async (cluster) => {
    const a = await startReady(cluster, 1, { clusterSize: 1 });
    await resize(a, 2);
    assert.equal(await a.node.run(Cluster.clusterSize), 2);
    await resize(a, 1);
    assert.equal(await a.node.run(Cluster.clusterSize), 1);
    const b = await startReady(cluster, 2, { clusterSize: 1, peers: namesOf(1) });
    assert.deepEqual(await b.ready(), { role: 'non-voter' });
  }));

test('three nodes of a new cluster of five have a quorum, and the others join later', () =>
  withCluster(async (cluster) => {
    const options = { clusterSize: 5, peers: namesOf(1, 2, 3, 4, 5) };
    const first = await Promise.all([1, 3, 5].map((number) => startReady(cluster, number, options)));
    await putKeys(first[0] as Quorate);
    const b = await startReady(cluster, 2, options);
    await untilVoters([...first, b], 1, 2, 3, 5);
    await assertKeys(b);
  }));

test('shrinking from 2 to 1 is refused at once unless both members run', () =>
  withCluster(async (cluster) => {
    const options = { clusterSize: 2 };
    const [a, b] = (await cluster.startSettledWith(options, 1, 2)) as [Quorate, Quorate];
    await putKeys(a);
    await a.stop();
    await assert.rejects(resize(b, 1), errorWith('resize_refused', { condition: 'shrink_needs_both' }));
    const again = await startReady(cluster, 1, options);
    await resize(b, 1);
    await again.stop();
    await untilVoters([b], 2);
    await assertKeys(b);
  }));

test('a waiting shrink takes the vote of a stopping member before a non-voting node does', () =>
  withCluster(async (cluster) => {
    const [a, b, c] = await startThree(cluster);
    const d = await startReady(cluster, 4);
    const shrunk = resize(a, 2);
    for (const node of [c, d]) await untilCondition(node, { code: 'stop_needed', nodes: namesOf(1, 2, 3) });
    await c.stop();
    await shrunk;
    await untilVoters([a, b, d], 1, 2);
    await assertKeys(d);
  }));

test('a node that has missed a resize uses the agreed size, and warns that its option differs', () =>
  withCluster(async (cluster) => {
    const [a, , c] = await startThree(cluster);
    await c.stop();
    await startReady(cluster, 4, { replaceAfterMs: Infinity });
    await resize(a, 4);
    const again = await cluster.start(3);
    await until(() => again.status?.clusterSize === 4);
    assert.deepEqual(again.status?.warnings, [{ code: 'cluster_size_differs', configuredSize: 3, clusterSize: 4 }]);
  }));
