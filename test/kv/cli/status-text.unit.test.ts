import assert from 'node:assert/strict';
import { test } from 'node:test';
import { describeStatus } from '../../../kv/cli/status-text.ts';
import { Bucket, Cluster, type ClusterStatus, type MemberStatus, type Quorate } from '../../../kv/index.ts';
import { adviceFor } from '../../../kv/observe/advice.ts';
import { storeStatus } from '../../../kv/observe/figures.ts';
import { simulate } from '../../../kv/testing/index.ts';
import { eventually, withInside } from '../kit/cluster-inside.ts';

function statusOf(members: readonly MemberStatus[]): ClusterStatus {
  const configuration = { epoch: 2, seats: 3, quorum: 2, members };
  const names = members.map(({ name }) => name);
  const counts = { hasQuorum: true, connected: 2, clusterSize: 3, node: 'n1@127.0.0.1', cluster: 'abc' };
  return { ...counts, members: names, waits: [], configuration, clients: [], buckets: [], resets: [] };
}

test('where a member is missing the status does not say that all is well', () => {
  const here: MemberStatus[] = [1, 2].map((n) => ({ name: `n${n}@127.0.0.1`, state: 'active' }));
  assert.equal(describeStatus(statusOf(here)).at(-1), 'all is served; missing: a node for the free seat');
  const missing = describeStatus(statusOf([...here, { name: 'n3@127.0.0.1', state: 'missing' }]));
  assert.equal(missing.at(-1), 'all is served; missing: n3@127.0.0.1');
});

test('nor where a member does not run a bucket that the others do', () => {
  const all: MemberStatus[] = [1, 2, 3].map((n) => ({ name: `n${n}`, state: 'active' }));
  const lastWith = (members: readonly MemberStatus[]): string | undefined => {
    const jobs = { bucket: 'jobs', epoch: 3, seats: 3, quorum: 2, members, merging: [] };
    return describeStatus({ ...statusOf(all), buckets: [jobs] }).at(-1);
  };
  assert.equal(lastWith(all.slice(1)), 'all is served; missing: n1 in bucket jobs');
  assert.deepEqual([lastWith(all), lastWith([])], ['all is well', 'all is well']);
});

test('nor where nodes were started with another size than the cluster has', () =>
  simulate({}, async (cluster) => {
    const { quorate } = cluster.node('n1');
    await cluster.stop('n3');
    await cluster.node('n1').run(() => Cluster.resizeCluster(2));
    const [served, size = ''] = describeStatus(quorate.status as ClusterStatus).slice(-2);
    assert.equal(served, 'all is served');
    assert.match(
      size,
      /clusterSize 3.*agreed on 2.*quorate resize 3.*here: quorate reset --data-dir .* deletes any values/,
    );
  }));

test("one of a node's buckets that too few run for its founding has no quorum; one that is started besides may wait", () =>
  withInside(async (cluster) => {
    const [n1, n2] = await Promise.all([cluster.start(1, { buckets: ['jobs'] }), cluster.start(2)]);
    const says = ({ status }: Quorate, line: RegExp): boolean =>
      status !== null && line.test(describeStatus(status).join());
    const start = (bucket: string): Promise<void> =>
      n2.node.run(async (self) => self.unlink(await Bucket.startLink({ bucket })));
    await n2.ready();
    await start('later');
    await eventually(() => says(n2, /quorum:yes.*waits: bucket later/));
    await n1.kv.put('key', 1);
    assert.ok(says(n1, /quorum:no.*waits: bucket jobs/));
    await start('jobs');
    await eventually(() => says(n1, /quorum:yes/));
  }));

test('a bucket without a quorum that this node does not run is named, and takes no quorum from this node', () =>
  simulate({}, async (cluster) => {
    for (const node of cluster.nodes)
      await node.run(async (self) => self.unlink(await Bucket.startLink({ bucket: 'jobs' })));
    await cluster.advance(1000);
    for (const name of ['n2', 'n3']) {
      cluster.crash(name);
      await cluster.restart(name);
    }
    await cluster.advance(30_000);
    const saidBy = (name: string): string => describeStatus(cluster.node(name).quorate.status as ClusterStatus).join();
    assert.match(saidBy('n1'), /quorum:no.*waits: .*bucket jobs/);
    assert.match(saidBy('n2'), /quorum:yes.*bucket jobs has no quorum: ask n1@\S+, which runs it, why$/);
    const onPage = adviceFor(storeStatus(cluster.node('n2').quorate.status as ClusterStatus), [], 0);
    assert.match(onPage[0]?.title ?? '', /jobs has no quorum/);
  }));

test('clients that alone run a bucket are told who has to', () =>
  withInside(async (cluster) => {
    const member = await cluster.start(1, { clusterSize: 1, join: () => [] });
    const known = { clusterSize: 1, founders: [member.node.name], join: [member.node.name] };
    const client = await cluster.start(2, { ...known, buckets: ['jobs'] });
    await eventually(() => /jobs is not founded: 1 node with a seat \(n1@\S+\) has/.test(String(client.status?.waits)));
  }));

test('a storage that differs is told, and then not all is well', () =>
  simulate({}, async (cluster) => {
    await cluster.advance(1000);
    const { quorate } = cluster.node('n1');
    const status = { ...(quorate.status as ClusterStatus), storageDiffers: ['n4 has no disk'] };
    const lines = describeStatus(status);
    assert.match(adviceFor(storeStatus(status), [], 0)[0]?.title ?? '', /has no disk/);
    assert.deepEqual(lines.slice(-2), ['all is served', 'n4 has no disk']);
  }));
