/** Nodes that are given a seat, and are slow to take it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Bucket, Cluster, createMemoryStorage } from '../../../kv/index.ts';
import { simulate } from '../../../kv/testing/index.ts';
import { eventually, settled, withInside } from '../kit/cluster-inside.ts';
import { World } from '../kit/cluster-world.ts';

test('one that cannot save does not say that all seats are taken by others, and votes when it can save again', () =>
  withInside(async (cluster) => {
    const kept = createMemoryStorage();
    const recordStorage = { ...kept };
    const [n1, n2, n3] = await Promise.all([cluster.start(1), cluster.start(2), cluster.start(3)]);
    await settled(n1, n2, n3);
    const n4 = await cluster.start(4, { recordStorage });
    await n4.ready();
    recordStorage.save = () => Promise.reject(new Error('ENOSPC'));
    const replaced = n1.node.run(() => Cluster.replaceMember(n3.node.name, n4.node.name));
    await eventually(() => String(n4.status?.waits).includes('who is a member has changed'));
    assert.doesNotMatch(String(n4.status?.waits), /is a client|resize/);
    recordStorage.save = kept.save;
    await replaced;
    assert.deepEqual(await n4.ready(), { role: 'member' });
  }));

// by way of a vacant seat the two that stay would merge all, and answer nothing meanwhile
test('a node that starts some seconds after a member was stopped gets its seats in one step', () =>
  simulate({ seeds: 3, nodes: 4, clusterSize: 3, latencyMs: [20, 30], storage: 'memory' }, async (cluster) => {
    const epochs = (): number[] => cluster.node('n2').quorate.status?.buckets.map(({ epoch }) => epoch) ?? [];
    for (const name of ['n4', 'n1']) await cluster.stop(name);
    const before = epochs();
    await cluster.advance(10_000);
    await cluster.restart('n4');
    assert.deepEqual(
      epochs().map((epoch) => epoch - 1),
      before,
    );
  }));

test('so does one of the same name with a new folder, whose bucket starts two seconds after it', () => {
  const world = new World({ seed: 1, remember: () => null });
  for (const name of ['n1', 'n2', 'n3']) world.start(name, 'jobs');
  world.run(5000);
  const before = world.config('n2', 'jobs')?.epoch ?? NaN;
  world.crash('n1');
  world.start('n1');
  world.run(2000);
  world.input('n1', { kind: 'bucketUp', bucket: 'jobs', boot: null });
  world.run(5000);
  assert.deepEqual([world.config('n2', 'jobs')?.epoch, world.config('n2', 'jobs')?.members.length], [before + 1, 3]);
});

test('one that comes and goes, and never starts a bucket, is waited for once', () =>
  simulate({ seed: 1, nodes: 4, clusterSize: 3, storage: 'memory' }, async (cluster) => {
    const [n1, n2, n3] = cluster.nodes;
    for (const node of [n1, n2, n3])
      await node.run(async (self) => self.unlink(await Bucket.startLink({ bucket: 'jobs' })));
    await cluster.advance(3000);
    let isReplaced = false;
    await n3.run(() => void Cluster.replaceMember('n1@127.0.0.1', 'n4@127.0.0.1').then(() => (isReplaced = true)));
    for (let i = 0; i < 4; i++) {
      await cluster.advance(2000);
      cluster.crash('n4');
      await cluster.restart('n4');
    }
    assert.ok(isReplaced);
  }));

test('a node gets ready over links on which no answer comes within half a second', () =>
  simulate(
    { seed: 1, nodes: 4, clusterSize: 3, latencyMs: [400, 420], locks: false, storage: 'memory' },
    async (cluster) => {
      assert.deepEqual(await cluster.node('n4').run(() => cluster.node('n4').quorate.ready()), { role: 'client' });
    },
  ));
