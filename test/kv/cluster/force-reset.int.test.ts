/** A reset by force loses what it has to and no more, and leaves one store. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Bucket, Cluster, once, PaxosKV } from '../../../kv/index.ts';
import { simulate, type TestCluster, type TestNode } from '../../../kv/testing/index.ts';
import { reasonMessages } from '../../kit/log.ts';

const JOBS = { bucket: 'jobs' };

function force(at: TestNode, ...names: readonly string[]): Promise<unknown> {
  const cluster = at.quorate.status?.cluster ?? '';
  return at.run(() => Cluster.forceReset({ cluster, members: names.map((name) => `${name}@127.0.0.1`) }));
}

const startJobs = (node: TestNode): Promise<unknown> => node.run(() => Bucket.startLink({ ...JOBS, ephemeral: false }));

/** Only n1 has the bucket on its disk, and does not run it yet. */
async function leaveOnDisk(cluster: TestCluster): Promise<void> {
  const [n1, , n3] = cluster.nodes;
  for (const node of [n1, n3]) await startJobs(node);
  await cluster.advance(3000);
  assert.ok((await n1.run(() => PaxosKV.put('key', 'first', JOBS))).ok);
  for (const node of [n1, n3]) cluster.crash(node);
  await cluster.restart(n1);
}

test('of two resets that knew nothing of each other one wins, in the buckets too', () =>
  simulate({ nodes: 3, seeds: 3, storage: 'memory' }, async (cluster) => {
    const [n1, n2, n3] = cluster.nodes;
    cluster.crash(n3);
    cluster.cut(n1, n2);
    await cluster.advance(25_000);
    for (const node of [n1, n2]) await force(node, node.name);
    await cluster.advance(5000);
    cluster.heal();
    await cluster.advance(60_000);
    for (const node of [n1, n2])
      assert.deepEqual(await node.run(() => PaxosKV.put('key', node.name)), { ok: true, value: 'n1' });
  }));

test('after a reset a bucket waits for a survivor that has it on its disk, and says so', () =>
  simulate({ nodes: 3, seeds: 2, storage: 'disk' }, async (cluster) => {
    const [n1, n2] = cluster.nodes;
    await leaveOnDisk(cluster);
    await force(n1, 'n1', 'n2');
    await cluster.advance(5000);
    await startJobs(n2);
    await cluster.advance(5000);
    const waits = reasonMessages(n2.quorate);
    await startJobs(n1);
    await cluster.advance(5000);
    assert.deepEqual(await n1.run(() => PaxosKV.put('key', 'second', JOBS)), { ok: true, value: 'first' });
    assert.match(waits, /bucket jobs waits after the reset for n1@/);
  }));

test('a reset without that survivor is refused', () =>
  simulate({ nodes: 3, seeds: 1, storage: 'disk' }, async (cluster) => {
    await leaveOnDisk(cluster);
    await assert.rejects(force(cluster.node('n2'), 'n2'), /the values of bucket jobs are on n1@/);
  }));

test('a survivor that stops right after the reset hands a spare what `once` remembers', () =>
  simulate({ nodes: 4, clusterSize: 3, seeds: 3, storage: 'disk' }, async (cluster) => {
    const n1 = cluster.node('n1');
    await cluster.advance(3000);
    await n1.run(() => once('job', () => 'first'));
    await cluster.advance(500);
    for (const name of ['n2', 'n3']) cluster.crash(name);
    await cluster.advance(500);
    await force(n1, 'n1');
    await cluster.stop(n1);
    assert.equal(await cluster.node('n4').run(() => once('job', () => 'second')), 'first');
  }));

test('one of two that does so leaves the bucket no more seats than the cluster has', () =>
  simulate({ nodes: 6, clusterSize: 5, seeds: 4, storage: 'disk' }, async (cluster) => {
    await cluster.advance(3000);
    await cluster.node('n1').run(() => once('job', () => 'first'));
    await cluster.advance(500);
    for (const name of ['n3', 'n4', 'n5']) cluster.crash(name);
    await cluster.advance(500);
    await force(cluster.node('n1'), 'n1', 'n2');
    await cluster.stop('n1');
    assert.equal(await cluster.node('n2').run(() => once('job', () => 'second')), 'first');
  }));

test('a bucket that the survivor has never heard of may have had values: that is told, once for all resets', () =>
  simulate({ nodes: 3, storage: 'disk' }, async (cluster) => {
    const [n1, n2, n3] = cluster.nodes;
    for (const node of [n2, n3]) cluster.crash(node);
    for (let resets = 0; resets < 3; resets++) {
      await force(n1, 'n1');
      await cluster.advance(5000);
    }
    const lost: string[] = [];
    n1.quorate.on('dataLost', (bucket) => lost.push(bucket));
    await startJobs(n1);
    await cluster.advance(5000);
    assert.deepEqual(lost, ['jobs']);
  }));
