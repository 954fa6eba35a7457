/** Tests the rate limit on the log lines of the store's processes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CLUSTER } from '../../../kv/servers/casts.ts';
import { realEnv } from '../../../runtime/env.ts';
import { atom, tuple } from '../../../runtime/index.ts';
import { GenServer } from '../../../supervisors/index.ts';
import { eventually, withCluster } from '../kit/in-process-cluster.ts';

test('a flood of malformed messages logs at most 50 lines, and logging resumes after a minute', () =>
  withCluster(async (cluster) => {
    let laterMs = 0;
    const env = { ...realEnv, now: () => realEnv.now() + laterMs };
    const { node } = await cluster.start(1, { clusterSize: 1, env });
    const stranger = await cluster.stranger('stranger@127.0.0.1');
    const lines = (): number => cluster.logged.all('cluster_error').length;
    const linesAfter = (versions: readonly number[], least: number): Promise<number> =>
      stranger.run(async (self) => {
        const server = tuple(CLUSTER, atom(node.name));
        for (const version of versions) self.send(server, tuple(version, atom('membership'), self.pid, {}));
        await GenServer.call(server, { kind: 'status' }, { self });
        await eventually(() => lines() >= least);
        return lines();
      });
    try {
      assert.equal(
        await linesAfter(
          Array.from({ length: 200 }, (_, i) => 100 + i),
          50,
        ),
        50,
      );
      laterMs = 60_000;
      assert.equal(await linesAfter([99], 51), 51);
    } finally {
      await stranger.stop();
    }
  }));
