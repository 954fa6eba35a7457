import assert from 'node:assert/strict';
import { test } from 'node:test';
import { sightAfter, statusLine, type Sight } from '../../kv/cluster/status-line.ts';
import { isAnswered } from '../../kv/cluster/status.ts';
import type { ClusterStatus, MemberStatus } from '../../kv/index.ts';

/** As n1 sees a cluster of three with these others, and these clients. */
function sight(others: readonly number[], clients: readonly string[] = [], stuck: string | null = null): Sight {
  const members = [1, 2, 3].map((number) => ({
    name: `n${number}`,
    state: (number === 1 || others.includes(number) ? 'active' : 'missing') as MemberStatus['state'],
  }));
  const connected = others.length + 1;
  const status: ClusterStatus = {
    node: 'n1',
    cluster: 'c',
    hasQuorum: connected >= 2,
    connected,
    clusterSize: 3,
    members: ['n1', 'n2', 'n3'],
    waits: [],
    configuration: { epoch: 1, seats: 3, quorum: 2, members },
    clients,
    buckets: [],
    resets: [],
  };
  return { status, stuck };
}

test('the line says who came and who left', () => {
  assert.equal(statusLine(null, sight([])), '[quorum:no] [cluster:1/3]');
  assert.equal(statusLine(sight([]), sight([2, 3])), 'Quorum reached. [quorum:yes] [cluster:3/3] n2 and n3 came');
  assert.equal(statusLine(sight([2]), sight([3])), '[quorum:yes] [cluster:2/3] n3 came, n2 left');
  assert.equal(statusLine(sight([2]), sight([2], ['n7'])), '[quorum:yes] [cluster:2/3] n7 came');
  assert.equal(statusLine(sight([2]), sight([2])), null);
});

test('with a store that waits for what may never come there is no quorum:yes; why is told when it lasts', () => {
  const stuck = sight([2], [], 'bucket PaxosKV waits for n3');
  assert.equal(statusLine(sight([]), stuck), '[quorum:no] [cluster:2/3] n2 came');
  assert.equal(statusLine(sight([2]), stuck), null, 'it may be for a moment, while another stops');
  assert.equal(statusLine(stuck, sight([2])), 'Quorum reached. [quorum:yes] [cluster:2/3]');
  assert.equal(statusLine(stuck, sight([2, 3])), 'Quorum reached. [quorum:yes] [cluster:3/3] n3 came');
});

test('members whose disks are full are no quorum', () => {
  const full = (others: readonly number[], names: readonly string[]): Sight => {
    const { status } = sight(others);
    const merging = names.map((name) => ({ name, merged: 0, unwritable: true }) as const);
    const bucket = { ...(status.configuration ?? assert.fail()), bucket: 'PaxosKV', merging };
    return { status: { ...status, buckets: [bucket] }, stuck: null };
  };
  const one = full([2, 3], ['n1']);
  assert.equal(statusLine(sight([2, 3]), one), null);
  assert.equal(statusLine(one, full([2], ['n1'])), '[quorum:no] [cluster:2/3] n3 left');
  assert.equal(statusLine(one, full([2, 3], ['n1', 'n2'])), '[quorum:no] [cluster:3/3]');
  assert.equal(statusLine(full([2, 3], ['n1', 'n2']), one), 'Quorum reached. [quorum:yes] [cluster:3/3]');
});

test('a bucket whose members are all missing counts when somebody runs it', () => {
  const { status } = sight([2, 3]);
  const left = { bucket: 'jobs', epoch: 1, seats: 1, quorum: 1, members: [{ name: 'n9', state: 'missing' }] } as const;
  assert.equal(isAnswered({ ...status, buckets: [{ ...left, merging: [] }] }), true);
  assert.equal(isAnswered({ ...status, buckets: [{ ...left, merging: [{ name: 'n1', merged: 0 }] }] }), false);
});

test('a store that was stuck is so until enough members vote, also when the reason is out of sight', () => {
  const { status } = sight([2, 3]);
  const after = (state: MemberStatus['state']): string | null => {
    const bucket = { bucket: 'jobs', epoch: 1, seats: 1, quorum: 1, members: [{ name: 'n2', state }], merging: [] };
    const before = { status, stuck: 'a full disk' };
    return statusLine(before, sightAfter(before, { status: { ...status, buckets: [bucket] }, stuck: null }));
  };
  assert.equal(after('merging'), null);
  assert.match(after('active') ?? '', /^Quorum reached/);
});
