/** Tests the state transfer of a joining node, including failures of the node and of its sources. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { Bucket, type Quorate } from '../../../kv/index.ts';
import { decodeKey } from '../../../kv/key.ts';
import { TransferServer } from '../../../kv/membership/transfer-server.ts';
import { storageAt } from '../../../kv/storage/replica.ts';
import type { Storage } from '../../../kv/storage/storage.ts';
import { until } from '../../kit/wait.ts';
import { withCluster } from '../kit/in-process-cluster.ts';
import {
  assertKeys,
  epochOf,
  namesOf,
  putKeys,
  replaceMember,
  startReady,
  startThree,
  untilVoters,
} from './cluster-helpers.ts';
import { kvOf, paxosKvOf } from '../kit/bind-to-node.ts';

const bucket = 'Extra';

const storageOf = ({ node }: Quorate): Storage => storageAt(node.scheduler) as Storage;

/** The keys in the node's own table, including tombstones. */
function storedKeys(node: Quorate, name: string): unknown[] {
  return [...(storageOf(node).tables.get(name)?.acceptor.keys.keys() ?? [])].map(decodeKey).sort();
}

/** A joining node syncs its copy before it proposes its step. Resolves at that point, to a function that resumes. */
function pauseAfterCopy(t: TestContext, node: Quorate): Promise<() => void> {
  return new Promise((resolve) => t.mock.method(storageOf(node), 'whenSynced', resolve, { times: 1 }));
}

/** Starts a bucket that purges its tombstones at once. */
function startBucket({ node }: Quorate): Promise<void> {
  return node.run(async (self) => {
    const sweepTimes = { collectAfterMs: 20, settleAfterMs: 30_000 };
    self.unlink(await Bucket.startLink({ bucket, sweepTimes }, { self }));
    await paxosKvOf({ node }).waitForBucket(bucket);
  });
}

test('a joining node copies all buckets before it has a vote, and only the changed keys afterwards', (t) =>
  withCluster(async (cluster) => {
    const members = await startThree(cluster);
    const [a, b, c] = members;
    await Promise.all(members.map(startBucket));
    for (const key of ['changed', 'kept', 'purged']) await kvOf(a).set(key, 'old', { bucket });
    const d = await startReady(cluster, 4);
    const paused = pauseAfterCopy(t, d);
    const replaced = replaceMember(a, 3, 4);
    const resume = await paused;
    assert.deepEqual(storedKeys(d, bucket), ['changed', 'kept', 'purged'], 'n4 does not run this bucket');
    assert.equal(storedKeys(d, 'PaxosKV').length, 20);

    for (const key of ['added', 'changed']) await kvOf(a).set(key, 'new', { bucket });
    await kvOf(a).delete('purged', { bucket });
    await until(() => members.every((node) => !storedKeys(node, bucket).includes('purged')));
    assert.deepEqual(d.status?.nonVoters, namesOf(4));
    const { mock } = t.mock.method(TransferServer.prototype, 'answer');
    resume();
    await replaced;

    const pages = mock.calls.flatMap(({ arguments: [, , query] }) => (query.kind === 'page' ? query : []));
    const fetched = new Set(pages.flatMap(({ keys }) => keys?.map(decodeKey) ?? 'a whole table'));
    assert.deepEqual(fetched, new Set(['added', 'changed', 'purged']));
    assert.deepEqual(storedKeys(d, bucket), ['added', 'changed', 'kept']);
    await Promise.all([a, c].map((node) => cluster.crash(node)));
    await startBucket(d);
    await untilVoters([b, d], 2, 4);
    const values = await Promise.all(['added', 'changed', 'kept'].map((key) => kvOf(d).get(key, { bucket })));
    assert.deepEqual(values, ['new', 'new', 'old']);
  }));

test('a joining node starts over if a source fails between the copy and the step', (t) =>
  withCluster(async (cluster) => {
    const [a, b, c] = await startThree(cluster);
    const d = await startReady(cluster, 4);
    const paused = pauseAfterCopy(t, d);
    const replaced = replaceMember(c, 3, 4);
    const resume = await paused;
    await putKeys(a, ['late']);
    // Two of the three members are sources, and a restart loses their lists of changed keys.
    await Promise.all([a, b].map((node) => cluster.crash(node)));
    const again = await Promise.all([1, 2].map((number) => startReady(cluster, number)));
    resume();
    await replaced;
    await untilVoters([...again, d], 1, 2, 4);
    assert.ok(storedKeys(d, 'PaxosKV').includes('late'));
  }));

test('the cluster is unaffected if a joining node fails during its copy', (t) =>
  withCluster(async (cluster) => {
    const [a, b, c] = await startThree(cluster);
    const epoch = epochOf(a);
    const d = await startReady(cluster, 4);
    const paused = pauseAfterCopy(t, d);
    const stopped = c.stop();
    await paused;
    await cluster.crash(d);
    await stopped;
    await untilVoters([a, b], 1, 2);
    await assertKeys(a);
    assert.equal(epochOf(a), epoch);
    await until(() => [a, b].every((node) => storageOf(node).trackers.size === 0));
  }));
