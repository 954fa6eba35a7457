/** Tests that a watch reports no gap when no change was lost. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { kv, PaxosKV, withLock } from '../../../../kv/index.ts';
import { simulate, type TestCluster } from '../../../../kv/tools/testing/index.ts';
import { isSoak, unlessSoak } from '../../../kit/soak.ts';

/** Starts a watch on n3. Returns an array that collects its values, and the kinds of its other events. */
async function watchOnThird(cluster: TestCluster, what: unknown): Promise<readonly unknown[]> {
  const events: unknown[] = [];
  cluster.nodes[2].quorate.node.spawn(async () => {
    for await (const event of PaxosKV.watch(what)) events.push(event.kind === 'value' ? event.value : event.kind);
  });
  await cluster.advance(1000);
  return events;
}

const WRITES = isSoak ? 2000 : 300;

for (const what of [{ key: 'apples' }, { prefix: 'a' }]) {
  test(`fencing a missing key causes no gap in a watch of ${JSON.stringify(what)}`, () =>
    simulate({ seed: 1 }, async (cluster) => {
      const events = await watchOnThird(cluster, what);
      await cluster.nodes[0].run(() =>
        withLock('stock', async (holding) => {
          await holding.fence('apples');
          await kv.set('apples', 1, { holding });
        }),
      );
      await cluster.advance(20_000);
      assert.deepEqual(events, [1]);
    }));

  for (const writers of isSoak ? [1, 2] : [2])
    test(
      `continuous writes by ${writers} of the nodes cause no gap in a watch of ${JSON.stringify(what)}`,
      { skip: typeof what === 'object' && 'prefix' in what && unlessSoak },
      () =>
        simulate({ seed: 1, latencyMs: [5, 9] }, async (cluster) => {
          const events = await watchOnThird(cluster, what);
          const count = async (): Promise<void> => {
            for (let i = 0; i < WRITES; i++) await kv.set('apples', i);
          };
          await Promise.all(cluster.nodes.slice(0, writers).map((node) => node.run(count)));
          await cluster.advance(1000);
          assert.deepEqual([events.filter((one) => one === 'gap').length, events.length], [0, WRITES * writers]);
        }),
    );
}
