/** What an operator is told whose change of the cluster has to wait. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster } from '../../kv/index.ts';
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
