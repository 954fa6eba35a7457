/** Tests how a vote moves to another node: on shutdown, after a timeout, and with `replaceMember`. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster } from '../../../kv/index.ts';
import { errorWith } from '../../kit/errors.ts';
import { until } from '../../kit/wait.ts';
import { withCluster } from '../kit/in-process-cluster.ts';
import {
  assertKeys,
  epochOf,
  nameOf,
  namesOf,
  putKeys,
  replaceMember,
  startReady,
  startThree,
  untilCondition,
  untilVoters,
} from './cluster-helpers.ts';
import { times } from '../../kit/soak.ts';

test('a member that shuts down hands its vote to a non-voting node, so the next member may fail at once', () =>
  withCluster(async (cluster) => {
    const [a, b, c] = await startThree(cluster, { replaceAfterMs: Infinity });
    const d = await startReady(cluster, 4);
    await c.stop();
    await cluster.crash(b);
    await untilVoters([a, d], 1, 4);
    await assertKeys(d);
  }));

test('a member that shuts down without a successor keeps its vote, and its restart changes no configuration', () =>
  withCluster(async (cluster) => {
    const [a, b, c] = await startThree(cluster, { replaceAfterMs: 0 });
    const epoch = epochOf(a);
    await c.stop();
    await putKeys(a, ['meanwhile']);
    await b.stop();
    const again = await startReady(cluster, 3);
    await assertKeys(again, ['key 0', 'meanwhile']);
    assert.deepEqual([epochOf(again), again.status?.members.toSorted()], [epoch, namesOf(1, 2, 3)]);
  }));

for (const storage of ['disk', 'memory'] as const) {
  test(`members that all shut down at once hand over to new nodes: ${storage}`, () =>
    withCluster(async (cluster) => {
      const old = await startThree(cluster, { storage });
      const fresh = await cluster.startSettledWith({ storage }, 4, 5, 6);
      await until(() => [...old, ...fresh].every(({ status }) => status?.nonVoters.length === 3));
      await Promise.all(old.map((node) => node.stop()));
      await untilVoters(fresh, 4, 5, 6);
      for (const node of fresh) await assertKeys(node);
      assert.ok(!cluster.logged.has('handover_timed_out'));
    }));
}

test('a missing member is replaced after replaceAfterMs, and returns as a non-voting node', () =>
  withCluster(async (cluster) => {
    const options = { replaceAfterMs: 1000 };
    const [a, b, c] = await startThree(cluster, options);
    const d = await startReady(cluster, 4, options);
    const crashedAt = performance.now();
    await cluster.crash(c);
    await untilVoters([a, b, d], 1, 2, 4);
    assert.ok(performance.now() - crashedAt >= options.replaceAfterMs);
    const again = await cluster.start(3, options);
    await untilVoters([again], 1, 2, 4);
    assert.deepEqual(await again.ready(), { role: 'non-voter' });
    await assertKeys(again);
  }));

test('replaceMember moves a vote from a running member, back to it, and from a member that is gone', () =>
  withCluster(async (cluster) => {
    const [a, b, c] = await startThree(cluster, { replaceAfterMs: Infinity });
    const d = await startReady(cluster, 4, { replaceAfterMs: Infinity });
    await replaceMember(c, 3, 4);
    await replaceMember(a, 3, 4); // The call can be repeated.
    await untilVoters([a, b, c, d], 1, 2, 4);
    await replaceMember(a, 4, 3);
    await untilVoters([a, b, c, d], 1, 2, 3);
    await cluster.crash(a);
    await replaceMember(b, 1, 4);
    await cluster.crash(b);
    await untilVoters([c, d], 3, 4);
    await assertKeys(c);
  }));

test('replaceMember refuses impossible requests, and waits for a node that is not running', () =>
  withCluster(async (cluster) => {
    const [a, b] = await startThree(cluster);
    await assert.rejects(replaceMember(a, 2, 3), errorWith('member_already', {}));
    await assert.rejects(replaceMember(a, 8, 9), errorWith('no_member', {}));
    const impatient = a.node.run(() => Cluster.replaceMember(nameOf(3), nameOf(4), { timeoutMs: 100 }));
    await assert.rejects(impatient, errorWith('timeout', {}));
    const replaced = replaceMember(a, 3, 4);
    await untilCondition(b, { code: 'replacement_unavailable', nodes: namesOf(4) });
    await cluster.start(4);
    await replaced;
    await untilVoters([a, b], 1, 2, 4);
  }));

test('a member that lost its vote during a partition does not answer a request from its outdated view', () =>
  withCluster(async (cluster) => {
    const [a, b, c] = await startThree(cluster);
    await startReady(cluster, 4);
    cluster.pull(nameOf(3));
    await replaceMember(a, 3, 4);
    const back = replaceMember(c, 4, 3);
    await untilCondition(c, { code: 'no_quorum' });
    cluster.plugIn(nameOf(3));
    await back;
    assert.deepEqual(c.status?.members.toSorted(), namesOf(1, 2, 3));
    await untilVoters([a, b, c], 1, 2, 3);
  }));

test('the hard state stays bounded over many replacements with new node names', (t) =>
  withCluster(async (cluster) => {
    const [a, , c] = await startThree(cluster);
    const sizes: number[] = [];
    for (let [leaving, number, next] = [c, 3, 100]; next < 100 + times(30); next++) {
      const joining = await startReady(cluster, next);
      await replaceMember(a, number, next);
      await leaving.stop();
      sizes.push(cluster.disk('/n1').sizeOf('hard-state'));
      [leaving, number] = [joining, next];
    }
    t.diagnostic(`bytes after the first and the last replacement: ${sizes[0]}, ${sizes.at(-1)}`);
    // Only the epoch numbers get longer.
    assert.ok(Math.max(...sizes) - Math.min(...sizes) < 20, sizes.join());
    await assertKeys(a);
  }));
