/** The text that `quorate status` prints. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { describeStatus } from '../../../../kv/tools/cli/status-text.ts';
import type { ClusterStatus, MemberStatus } from '../../../../kv/index.ts';

const ALL = ['n1', 'n2', 'n3'];

function statusOf(more: Partial<ClusterStatus>, third: MemberStatus['state'] = 'voting'): ClusterStatus {
  const members = ALL.map((name): MemberStatus => ({ name, state: name === 'n3' ? third : 'voting' }));
  const configuration = { epoch: 2, size: 3, quorum: 2, members, resetEpoch: 0 };
  const counts = { node: 'n1', cluster: 'abc', clusterSize: 3, connected: 3, hasQuorum: true, isSettled: true };
  const empty = { nonVoters: [], buckets: [], conditions: [], waits: [], warnings: [] };
  return { ...counts, ...empty, members: ALL, configuration, ...more };
}

function withBucket(nodes: readonly string[], isRequired = false): ClusterStatus {
  return statusOf({ buckets: [{ bucket: 'jobs', nodes, hasQuorum: nodes.length >= 2, isRequired }] });
}

const lastLine = (status: ClusterStatus): string => describeStatus(status).at(-1) ?? '';

test('the status of a healthy cluster lists voters, non-voting nodes and buckets', () => {
  assert.deepEqual(describeStatus({ ...withBucket(ALL), nonVoters: ['web'] }), [
    '[quorum:yes] [cluster:3/3] seen by n1',
    'cluster abc: epoch 2, size 3, quorum 2, voters n1, n2, n3',
    'non-voting nodes: web',
    'bucket jobs: runs on n1, n2, n3',
    'healthy',
  ]);
});

test('a cluster with a member that does not vote is not healthy', () => {
  for (const state of ['missing', 'failed', 'catching_up'] as const)
    assert.match(lastLine(statusOf({}, state)), /^warning: .*2 of 3/);
});

test('a bucket that some voters do not run is a warning, and a stopped bucket is not', () => {
  assert.match(lastLine(withBucket(['n2', 'n3'])), /^warning: .*jobs.* n1\. Start it there\.$/);
  assert.match(lastLine(withBucket(['n2'])), /^warning: .*jobs.* n1, n3\. Start it there\.$/);
  assert.equal(lastLine(withBucket([])), 'healthy');
});

test('a bucket without a quorum affects the first line only on a node that runs it', () => {
  assert.match(describeStatus(withBucket(['n1'], true))[0] ?? '', /^\[quorum:no\]/);
  assert.match(describeStatus(withBucket(['n2']))[0] ?? '', /^\[quorum:yes\]/);
});

test('conditions and warnings are printed', () => {
  assert.equal(lastLine(statusOf({ waits: ['Start n4.'] })), 'waiting: Start n4.');
  assert.match(lastLine(statusOf({ warnings: [{ code: 'storage_differs', nodes: ['n4'] }] })), /^warning: .*n4/);
});
