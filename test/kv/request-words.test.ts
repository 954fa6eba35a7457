/** What an operator is told whose change of the cluster has to wait. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster } from '../../kv/index.ts';
import { simulate } from '../../kv/testing/index.ts';
import { until } from '../kit/wait.ts';
import { withInside } from './kit/cluster-inside.ts';

test('not to start a member that runs with another cookie, nor to reset by force', () =>
  withInside(async (cluster) => {
    const [first, second] = await cluster.startSettledWith({ clusterSize: 2 }, 1, 2);
    await cluster.crash(second ?? assert.fail());
    await cluster.start(2, { clusterSize: 2, cookie: 'another' });
    await until(() => String(first?.status?.waits).includes('another cookie'));
    const told = await first?.node.run(() => Cluster.resizeCluster(3, { timeoutMs: 300 }).catch(String));
    assert.match(String(told), /n2@\S+ runs with another cookie/);
    assert.doesNotMatch(String(told), /start n2|force-reset/);
  }));

test('for a shrink, to stop the clients before the member', () =>
  simulate({ nodes: 4, clusterSize: 3 }, async (cluster) => {
    const shrink = (timeoutMs: number): Promise<unknown> =>
      cluster.nodes[0].run(() => Cluster.resizeCluster(2, { timeoutMs }));
    await assert.rejects(shrink(500), /stop the one that shall go, but first n4@\S+ a client would take its seat/);
    for (const name of ['n4', 'n3']) await cluster.stop(name);
    await shrink(10_000);
  }));
