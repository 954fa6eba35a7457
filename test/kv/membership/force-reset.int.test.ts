/** Tests `Cluster.forceReset`, the unsafe recovery from a permanent loss of the quorum. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster, type Quorate } from '../../../kv/index.ts';
import { errorWith } from '../../kit/errors.ts';
import { until } from '../../kit/wait.ts';
import { withCluster } from '../kit/in-process-cluster.ts';
import {
  assertKeys,
  assertNoQuorum,
  epochOf,
  nameOf,
  namesOf,
  putKeys,
  resize,
  startReady,
  startThree,
  untilCondition,
  untilVoters,
} from './cluster-helpers.ts';
import { unlessSoak } from '../../kit/soak.ts';

function forceReset({ node, status }: Quorate, members: number[], cluster = status?.cluster ?? ''): Promise<void> {
  return node.run(() => Cluster.forceReset({ cluster, members: namesOf(...members) }));
}

test('after a force reset the only survivor continues with its keys, and the cluster can grow again', () =>
  withCluster(async (cluster) => {
    const [a, b, c] = await startThree(cluster);
    await Promise.all([b, c].map((node) => cluster.crash(node)));
    await assertNoQuorum(a);
    await forceReset(a, [1]);
    await untilVoters([a], 1);
    await assertKeys(a);
    assert.ok(cluster.logged.has('data_lost', { level: 'error' }));
    const [d] = await Promise.all([startReady(cluster, 4), startReady(cluster, 5)]);
    await resize(a, 3);
    await cluster.crash(a);
    await untilVoters([d], 4, 5);
    await assertKeys(d);
  }));

test(
  'a force reset combines the keys of the survivors, and leaves a vacant vote for a former member',
  { skip: unlessSoak },
  () =>
    withCluster(async (cluster) => {
      const options = { clusterSize: 5, replaceAfterMs: Infinity };
      const nodes = await cluster.startSettledWith(options, 1, 2, 3, 4, 5);
      const [a, b, ...lost] = nodes as [Quorate, Quorate, ...Quorate[]];
      await untilVoters(nodes, 1, 2, 3, 4, 5);
      cluster.pull(nameOf(2));
      await putKeys(a, ['only on n1']);
      cluster.plugIn(nameOf(2));
      await untilVoters(nodes, 1, 2, 3, 4, 5);
      await Promise.all(lost.map((node) => cluster.crash(node)));
      await forceReset(b, [1, 2]);
      const c = await cluster.start(3, options);
      await untilVoters([a, b, c], 1, 2, 3);
      await a.stop();
      await assertKeys(b, ['only on n1']);
    }),
);

test('of two force resets on different sides of a partition, one wins', () =>
  withCluster(async (cluster) => {
    const [a, b, c] = await startThree(cluster);
    await cluster.crash(c);
    cluster.pull(nameOf(2));
    await Promise.all([forceReset(a, [1]), forceReset(b, [2])]);
    await Promise.all([untilVoters([a], 1), untilVoters([b], 2)]);
    const [winner, loser] = Number(epochOf(a)) > Number(epochOf(b)) ? [a, b] : [b, a];
    await putKeys(winner, ['after the reset']);
    cluster.plugIn(nameOf(2));
    await untilVoters([a, b], winner === a ? 1 : 2);
    await assertKeys(loser, ['key 0', 'after the reset']);
  }));

test('a force reset is refused for another cluster, for an absent node, and if it would discard all keys', () =>
  withCluster(async (cluster) => {
    const [a, b, c] = await startThree(cluster, { replaceAfterMs: Infinity });
    const epoch = epochOf(a);
    await startReady(cluster, 4);
    await Promise.all([b, c].map((node) => cluster.crash(node)));
    await untilCondition(a, { code: 'no_quorum' });
    await until(() => a.status?.nonVoters.length === 1);
    await assert.rejects(forceReset(a, [1], 'other'), errorWith('wrong_cluster', {}));
    await assert.rejects(forceReset(a, [1, 2]), errorWith('not_connected', {}));
    await assert.rejects(forceReset(a, [1, 1]), errorWith('badarg', { condition: 'force_invalid_members' }));
    await assert.rejects(forceReset(a, [4]), errorWith('badarg', { condition: 'force_discards_all' }));
    assert.equal(epochOf(a), epoch);
  }));
