/** Members and clients stop a few round trips apart, as when a deploy ends all old instances. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PaxosKV } from '../../../kv/index.ts';
import { simulate } from '../../../kv/testing/index.ts';

const CASES = [
  { seats: 1, old: 2, latencyMs: [1, 70], gapMs: 300, seeds: 20 },
  { seats: 2, old: 3, latencyMs: [20, 30], gapMs: 120, seeds: 10 },
  { seats: 3, old: 6, latencyMs: [40, 60], gapMs: 360, seeds: 8 },
] as const;

for (const { seats, old, latencyMs, gapMs, seeds } of CASES)
  test(`${old} nodes with ${seats} seats among them stop, and as many that stay have the seats and the values`, async () => {
    for (let seed = 1; seed <= seeds; seed++)
      await simulate(
        { seed, nodes: old + seats, clusterSize: seats, latencyMs, storage: 'memory' },
        async (cluster) => {
          const heir = cluster.node(`n${old + 1}`);
          await heir.run(() => PaxosKV.put('key', 1));
          const stops: Promise<void>[] = [];
          for (const node of cluster.nodes.slice(0, old)) {
            stops.push(cluster.stop(node));
            await cluster.advance(cluster.random() * gapMs);
          }
          await Promise.all(stops);
          await heir.run(() => heir.quorate.ready(), { withinMs: 60_000 });
          assert.deepEqual(await heir.run(() => PaxosKV.get('key')), { ok: true, value: 1 });
        },
      );
  });

test('a seat that is handed on does not go to a node that does not answer', () =>
  simulate(
    { seed: 1, nodes: 4, clusterSize: 1, latencyMs: [25, 25], locks: false, storage: 'memory' },
    async (cluster) => {
      await cluster.node('n4').run(() => PaxosKV.put('key', 1));
      cluster.cut('n3');
      const first = cluster.stop('n1');
      await cluster.advance(40);
      await Promise.all([first, cluster.stop('n2')]);
      assert.deepEqual(await cluster.node('n4').run(() => PaxosKV.get('key')), { ok: true, value: 1 });
    },
  ));

test('a client that stops waits for a round trip, and not long for a member that is silent', () =>
  simulate({ seed: 1, nodes: 5, clusterSize: 3, locks: false, storage: 'memory' }, async (cluster) => {
    const stopMs = async (name: string): Promise<number> => {
      const beganMs = cluster.now.getTime();
      await cluster.stop(name);
      return cluster.now.getTime() - beganMs;
    };
    const quickMs = await stopMs('n4');
    assert.ok(quickMs < 500, `${quickMs} ms`);
    cluster.cut('n1', 'n5');
    const slowMs = await stopMs('n5');
    assert.ok(slowMs >= 2000 && slowMs < 6000, `${slowMs} ms`);
  }));
