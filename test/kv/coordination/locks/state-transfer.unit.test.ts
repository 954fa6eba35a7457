/** Members keep answering heartbeats during a state transfer, because lock holders cannot wait for it (10.8). */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster, Paxtor } from '../../../../kv/index.ts';
import { simulate, type TestCluster } from '../../../../kv/testing/index.ts';

const WAYS: Readonly<Record<string, (cluster: TestCluster) => Promise<unknown>>> = {
  async 'a member hands its vote over'(cluster) {
    await cluster.stop('n3');
  },
  async 'the cluster shrinks'(cluster) {
    const resized = cluster.node('n1').run(() => Cluster.resizeCluster(2));
    await cluster.advance(1000);
    await cluster.stop('n3');
    await resized;
  },
};

for (const [way, act] of Object.entries(WAYS))
  test(`no lock is lost when ${way}`, () =>
    simulate({ nodes: 4, clusterSize: 3, latencyMs: [60, 70] }, async (cluster) => {
      const keys = Array.from({ length: 100 }, (_, i) => `${i}`.padEnd(15_000));
      const holds = await cluster.node('n1').run(() => Promise.all(keys.map((key) => Paxtor.lock(key))));
      await act(cluster);
      await cluster.advance(3000);
      assert.equal(cluster.node('n1').quorate.status?.members.includes('n3@127.0.0.1'), false);
      assert.equal(holds.filter(({ signal }) => signal.aborted).length, 0);
    }));
