/** When three members become two both merge, which takes the longer the more there is: holders cannot wait for that. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { vouches } from '../../../kv/bucket/beats.ts';
import { Cluster, Paxtor } from '../../../kv/index.ts';
import type { Acceptor } from '../../../kv/paxos/acceptor.ts';
import { simulate, type TestCluster } from '../../../kv/testing/index.ts';

const WAYS: Readonly<Record<string, (cluster: TestCluster) => Promise<unknown>>> = {
  async 'the seat of a stopped member is given up'(cluster) {
    await cluster.stop('n3');
    await cluster.advance(23_000);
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
    simulate({ nodes: 3, latencyMs: [60, 70] }, async (cluster) => {
      const keys = Array.from({ length: 100 }, (_, i) => `${i}`.padEnd(15_000));
      const holds = await cluster.node('n1').run(() => Promise.all(keys.map((key) => Paxtor.lock(key))));
      await act(cluster);
      await cluster.advance(3000);
      assert.equal(holds.filter(({ signal }) => signal.aborted).length, 0);
    }));

test('a joiner vouches for nobody, nor who has lost its seat, or goes on by force', () => {
  const staying = { active: false, place: 0, sealed: {}, config: {} };
  const others = [{}, { sealed: null }, { place: -1 }, { config: { forced: true } }];
  assert.deepEqual(
    others.map((other) => vouches({ ...staying, ...other } as Acceptor)),
    [true, false, false, false],
  );
});
