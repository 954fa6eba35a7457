/** No node's writes to a key starve those of another node, wherever the nodes are. Time is simulated. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { registerKey } from '../../../../kv/backends/registers.ts';
import { currentScheduler } from '../../../../kv/calls/scheduler.ts';
import { registersAt } from '../../../../kv/coordination/registers.ts';
import { kv, withLock } from '../../../../kv/index.ts';
import { simulate, type TestCluster } from '../../../../kv/tools/testing/index.ts';
import { SimulatedNetwork } from '../../../../kv/tools/testing/simulated-network.ts';
import { sleep } from '../../kit/lock-requests.ts';
import { unlessSoak } from '../../../kit/soak.ts';

const RUN_MS = 1200;
const KEY = registerKey('test', '$once', 'result', 'key');

const WRITES: Readonly<Record<string, () => Promise<unknown>>> = {
  'a semaphore': () => withLock('key', { permits: 2 }, () => sleep(3)),
  'kv.set': () => kv.set('key', 1),
  'a compare-and-set loop': () => registersAt(currentScheduler()).change(KEY, ({ version }) => `after ${version}`),
};

/** Two callers on each node write without a pause. A starved call would last until the others have finished. */
async function longestCallMs({ nodes }: TestCluster, write: () => Promise<unknown>): Promise<number> {
  let longestMs = 0;
  const call = async (): Promise<void> => {
    for (const endMs = Date.now() + RUN_MS; Date.now() < endMs;) {
      const beganMs = Date.now();
      await write();
      longestMs = Math.max(longestMs, Date.now() - beganMs);
    }
  };
  await Promise.all(nodes.map((node) => node.run(() => Promise.all([call(), call()]))));
  return longestMs;
}

for (const [name, write] of Object.entries(WRITES)) {
  test(`the only voter does not starve the other nodes with ${name}`, () =>
    simulate({ nodes: 3, clusterSize: 1, latencyMs: [1, 2] }, async (cluster) => {
      const longestMs = await longestCallMs(cluster, write);
      assert.ok(longestMs < RUN_MS / 3, `a call took ${longestMs} ms`);
    }));

  test(`three voters do not starve a distant node with ${name}`, { skip: unlessSoak }, (context) => {
    const latency = (from: number, to: number): number => (from === 3 || to === 3 ? 5 : 0.1);
    context.mock.method(SimulatedNetwork.prototype, 'latencyMs', latency);
    return simulate({ nodes: 4, clusterSize: 3 }, async (cluster) => {
      const longestMs = await longestCallMs(cluster, write);
      assert.ok(longestMs < RUN_MS * 0.75, `a call took ${longestMs} ms`);
    });
  });
}
