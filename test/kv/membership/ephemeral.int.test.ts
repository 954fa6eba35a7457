/** Tests when a bucket loses its keys: ephemeral buckets and `Bucket.destroy`. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Bucket, type BucketOptions, type Quorate } from '../../../kv/index.ts';
import { Supervisor } from '../../../supervisors/index.ts';
import { assertResult } from '../../kit/results.ts';
import { errorWith } from '../../kit/errors.ts';
import { until } from '../../kit/wait.ts';
import { withCluster, type InProcessCluster } from '../kit/in-process-cluster.ts';
import { assertEmpty, assertKeys, namesOf, startReady, startThree, untilCondition } from './cluster-helpers.ts';
import { paxosKvOf } from '../kit/bind-to-node.ts';

const bucket = 'Extra';

type Options = Pick<BucketOptions, 'ephemeral'>;

function launch({ node }: Quorate, options: Options): Promise<void> {
  return node.run(async (self) => self.unlink(await Bucket.startLink({ bucket, ...options }, { self })));
}

async function startBucket(nodes: readonly Quorate[], options: Options = {}): Promise<void> {
  await Promise.all(nodes.map((node) => launch(node, options)));
  await Promise.all(nodes.map(({ node }) => paxosKvOf({ node }).waitForBucket(bucket, { timeoutMs: 120_000 })));
}

async function stopBucket(nodes: readonly Quorate[]): Promise<void> {
  await Promise.all(nodes.map(({ node }) => node.run(() => Supervisor.stop(bucket))));
}

async function assertValue({ node }: Quorate, value: string): Promise<void> {
  assertResult(await paxosKvOf({ node }).get('key', { bucket, default: 'none' }), { ok: true, value });
}

const KINDS = [
  { storage: 'disk', options: { ephemeral: true }, isEphemeral: true },
  { storage: 'disk', options: {}, isEphemeral: false },
  { storage: 'memory', options: {}, isEphemeral: true },
  { storage: 'memory', options: { ephemeral: false }, isEphemeral: false },
] as const;

for (const { storage, options, isEphemeral } of KINDS) {
  test(`a bucket ${isEphemeral ? 'loses' : 'keeps'} its keys when it has stopped on all nodes: ${storage}, ${JSON.stringify(options)}`, () =>
    withCluster(async (cluster) => {
      const nodes = await startThree(cluster, { storage });
      const [a, b, c] = nodes;
      await startBucket(nodes, options);
      await paxosKvOf(a).put('key', 'old', { bucket });
      await stopBucket([a, b]);
      await startBucket([a, b], options);
      await assertValue(a, 'old');
      await stopBucket(nodes);
      await startBucket(nodes, options);
      await assertValue(c, isEphemeral ? 'none' : 'old');
      await assertKeys(c);
    }));
}

async function assertOutlivesMemoryNode(cluster: InProcessCluster, voters: [Quorate, ...Quorate[]]): Promise<void> {
  await startBucket(voters);
  await paxosKvOf(voters[0]).put('key', 'old', { bucket });
  await stopBucket(voters);
  const d = await startReady(cluster, 4, { storage: 'memory' });
  await launch(d, {});
  await untilCondition(d, { code: 'bucket_without_quorum', bucket });
  await startBucket(voters);
  await assertValue(voters[0], 'old');
}

test('a memory node that starts a stopped bucket of a disk cluster does not delete its keys', () =>
  withCluster(async (cluster) => assertOutlivesMemoryNode(cluster, await startThree(cluster))));

test('a memory node does not delete a stopped bucket after all voters have switched from memory to disk', () =>
  withCluster(async (cluster) => {
    const voters = await startThree(cluster, { storage: 'memory' });
    for (const [i, voter] of voters.entries()) {
      await voter.stop();
      voters[i] = await startReady(cluster, i + 1);
    }
    await assertOutlivesMemoryNode(cluster, voters);
  }));

test('after a restart of all nodes, an ephemeral bucket waits for the last member and then starts empty', () =>
  withCluster(async (cluster) => {
    const options = { buckets: [{ bucket, ephemeral: true }] };
    const old = await startThree(cluster, options);
    await paxosKvOf(old[0]).put('key', 'old', { bucket, noQuorum: 'retry' });
    await Promise.all(old.map((node) => cluster.crash(node)));
    const [a] = [await cluster.start(1, options), await cluster.start(2, options)];
    await untilCondition(a, { code: 'ephemeral_bucket_waiting', bucket, nodes: namesOf(3) });
    await paxosKvOf(a).waitForBucket('PaxosKV');
    await assertKeys(a);
    await assertEmpty(await startReady(cluster, 3, options), bucket);
  }));

test('Bucket.destroy works while a member is down, and that member does not bring the keys back', () =>
  withCluster(async (cluster) => {
    const [a, b, c] = await startThree(cluster);
    const destroy = (): Promise<void> => a.node.run(() => Bucket.destroy(bucket));
    await startBucket([a, b, c]);
    await paxosKvOf(b).put('key', 'old', { bucket });
    await stopBucket([a]);
    await assert.rejects(destroy(), errorWith('bucket_runs', {}));
    await c.stop();
    await stopBucket([b]);
    await destroy();
    await until(() => a.status?.buckets.some((one) => one.bucket === bucket) === false);
    await b.stop();
    const again = await startReady(cluster, 3);
    await startBucket([a, again]);
    await assertValue(again, 'none');
    await assertEmpty(again, bucket);
    await assertKeys(again);
  }));
