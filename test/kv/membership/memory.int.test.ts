/** Tests restarts and data loss in clusters with memory storage. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster, type Quorate } from '../../../kv/index.ts';
import { errorWith } from '../../kit/errors.ts';
import { until } from '../../kit/wait.ts';
import { withCluster } from '../kit/in-process-cluster.ts';
import {
  assertEmpty,
  assertKeys,
  assertNoQuorum,
  nameOf,
  namesOf,
  startReady,
  startThree,
  untilCondition,
  untilVoters,
} from './cluster-helpers.ts';

const MEMORY = { storage: 'memory' } as const;

test('a memory node never gets a vote in a disk cluster', () =>
  withCluster(async (cluster) => {
    const [a, b, c] = await startThree(cluster, { replaceAfterMs: 0 });
    const d = await startReady(cluster, 4, MEMORY);
    assert.deepEqual(d.status?.warnings, [{ code: 'storage_differs', nodes: namesOf(4) }]);
    await c.stop();
    const replaced = a.node.run(() => Cluster.replaceMember(nameOf(3), nameOf(4), { timeoutMs: 1000 }));
    await assert.rejects(replaced, errorWith('timeout', {}));
    await untilVoters([a, b, d], 1, 2);
    await assertKeys(d);
  }));

for (const dataDir of [{}, { dataDir: null }]) {
  test(`a rolling restart of a memory cluster keeps the keys, ${'dataDir' in dataDir ? 'without' : 'with'} data directories`, () =>
    withCluster(async (cluster) => {
      const nodes: Quorate[] = await startThree(cluster, { ...MEMORY, ...dataDir, bootstrap: 'new' });
      for (const [i, node] of nodes.entries()) {
        await (i === 0 ? node.stop() : cluster.crash(node));
        nodes[i] = await startReady(cluster, i + 1, { ...MEMORY, ...dataDir, bootstrap: 'join' });
      }
      for (const node of nodes) await assertKeys(node);
    }));
}

test('a memory cluster blocks when a majority restarts at once, and a force reset continues with the rest', () =>
  withCluster(async (cluster) => {
    const [a, b, c] = await startThree(cluster, MEMORY);
    await Promise.all([b, c].map((node) => cluster.crash(node)));
    const nodes = [a, await cluster.start(2, MEMORY)];
    await untilCondition(a, { code: 'state_unavailable', nodes: namesOf(3) });
    nodes.push(await cluster.start(3, MEMORY));
    for (const node of nodes) {
      await untilCondition(node, { code: 'state_lost', nodes: namesOf(2, 3), storage: 'memory' });
      await assertNoQuorum(node);
    }
    await a.node.run(() => Cluster.forceReset({ cluster: a.status?.cluster ?? '', members: namesOf(1, 2, 3) }));
    await untilVoters(nodes, 1, 2, 3);
    await a.stop();
    await assertKeys(nodes[1] as Quorate);
  }));

test('a memory cluster starts empty and logs an error when all members have restarted, and not before', () =>
  withCluster(async (cluster) => {
    const old = await startThree(cluster, MEMORY);
    const id = old[0].status?.cluster;
    await Promise.all(old.map((node) => node.stop()));
    const [a, b] = [await cluster.start(1, MEMORY), await cluster.start(2, MEMORY)];
    await untilCondition(a, { code: 'state_unavailable', nodes: namesOf(3) });
    await assertNoQuorum(a);
    const lost: string[] = [];
    a.on('dataLost', (bucket) => lost.push(bucket));
    await untilVoters([a, b, await cluster.start(3, MEMORY)], 1, 2, 3);
    await assertEmpty(b);
    await until(() => cluster.logged.all('memory_reset', { level: 'error', nodes: namesOf(1, 2, 3) }).length === 3);
    assert.ok(lost.includes('PaxosKV'));
    assert.equal(a.status?.cluster, id);
  }));
