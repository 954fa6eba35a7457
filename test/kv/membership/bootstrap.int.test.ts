/** Tests how the initial members bootstrap a cluster, and how other nodes join it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { QuorateOptions } from '../../../kv/index.ts';
import { until } from '../../kit/wait.ts';
import { withCluster } from '../kit/in-process-cluster.ts';
import {
  assertKeys,
  assertNoQuorum,
  nameOf,
  namesOf,
  putKeys,
  startReady,
  startThree,
  untilCondition,
  untilVoters,
} from './cluster-helpers.ts';
import { paxosKvOf } from '../kit/bind-to-node.ts';

test('two of three initial members bootstrap a cluster, and the third takes the vacant vote', () =>
  withCluster(async (cluster) => {
    const c = await cluster.start(3);
    await untilCondition(c, { code: 'bootstrap_waiting', nodes: namesOf(1, 2), needed: 2 });
    await assertNoQuorum(c);
    const a = await startReady(cluster, 1);
    await putKeys(a);
    assert.deepEqual([a.status?.connected, a.status?.clusterSize], [2, 3]);
    const b = await cluster.start(2);
    assert.deepEqual(await b.ready(), { role: 'voter' });
    await a.stop();
    await assertKeys(b);
  }));

test('a healthy start logs at most three lines per node, all at the level info', () =>
  withCluster(async (cluster) => {
    await startThree(cluster);
    await until(() => cluster.logged.all('quorum_reached').length === 3);
    for (const number of [1, 2, 3])
      assert.ok(cluster.log.filter((line) => line.startsWith(`${number}:`)).length <= 3, cluster.log.join('\n'));
    assert.deepEqual(new Set(cluster.logged.entries.map(({ level }) => level)), new Set(['info']));
  }));

test('a cluster of one needs no other node, whatever number its name ends in', () =>
  withCluster(async (cluster) => {
    const node = await cluster.start(7, { clusterSize: 1 });
    assert.deepEqual(await node.ready(), { role: 'voter' });
    await putKeys(node);
  }));

test('a single initial member bootstraps with the nodes that join it, and a surplus node serves without a vote', () =>
  withCluster(async (cluster) => {
    const options = { peers: namesOf(2) };
    await startThree(cluster, options);
    const surplus = await cluster.start(7, options);
    assert.deepEqual(await surplus.ready(), { role: 'non-voter' });
    await assertKeys(surplus);
  }));

const MISMATCHES: Partial<QuorateOptions>[] = [
  { peers: namesOf(1, 2, 4) },
  { peers: namesOf(1, 2, 3), clusterSize: 2 },
  { storage: 'memory' },
];

for (const options of MISMATCHES) {
  test(`initial members refuse each other if one of them has ${JSON.stringify(options)}`, () =>
    withCluster(async (cluster) => {
      const [a, b] = [await cluster.start(1), await cluster.start(2, options)];
      await untilCondition(a, { code: 'bootstrap_mismatch', peer: nameOf(2) });
      await untilCondition(b, { code: 'bootstrap_mismatch', initialMembers: namesOf(1, 2, 3), clusterSize: 3 });
      await untilCondition(a, { code: 'bootstrap_waiting', nodes: namesOf(2, 3) });
      await assertNoQuorum(a);
    }));
}

test("nodes with bootstrap: 'join' do not bootstrap, even if they are a majority of the initial members", () =>
  withCluster(async (cluster) => {
    for (const number of [1, 2])
      await untilCondition(await cluster.start(number, { bootstrap: 'join' }), { code: 'cluster_not_found' });
    const c = await cluster.start(3);
    await untilCondition(c, { code: 'bootstrap_waiting', nodes: namesOf(1, 2) });
    await assertNoQuorum(c);
  }));

test('a node that joins needs to know only one member, and not the cluster size', () =>
  withCluster(async (cluster) => {
    await untilVoters(await cluster.startSettledWith({ clusterSize: 2 }, 1, 2), 1, 2);
    const web = await startReady(cluster, 9, { name: 'web1@127.0.0.1', peers: namesOf(2) });
    assert.deepEqual([web.status?.clusterSize, web.status?.warnings], [2, []]);
    await putKeys(web);
  }));

test('a node of another cluster is refused', () =>
  withCluster(async (cluster) => {
    await (await startReady(cluster, 3, { clusterSize: 1 })).stop();
    const [a] = await Promise.all([startReady(cluster, 1), startReady(cluster, 2)]);
    await putKeys(a);
    const stranger = await startReady(cluster, 3);
    await untilCondition(stranger, { code: 'cluster_mismatch', peer: nameOf(1) });
    await until(() => cluster.logged.has('cluster_mismatch', { peer: nameOf(3) }));
    assert.deepEqual([stranger.status?.members, await paxosKvOf(stranger).keys()], [namesOf(3), []]);
  }));
