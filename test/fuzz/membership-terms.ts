/** A well-formed sample of each message, call and cast that the cluster service accepts. */
import type { ClusterCall, ClusterCast } from '../../kv/membership/calls.ts';
import { nextConfig } from '../../kv/membership/config.ts';
import { peerTerm, type NodeStatus, type PeerMessage } from '../../kv/membership/messages.ts';
import type { ClusterRequest } from '../../kv/membership/state.ts';
import type { TransferQuery } from '../../kv/membership/transfer-server.ts';
import { castTerm } from '../../kv/servers/casts.ts';
import type { ClusterConfig } from '../../kv/storage/hard-state.ts';
import { canonicalKey } from '../../runtime/codec/canonical.ts';
import { atom, tuple, type Pid } from '../../runtime/index.ts';
import type { RequestOf } from '../../supervisors/index.ts';

/**
 * Returns well-formed messages for a cluster service whose configuration is `config`. The messages that replace the
 * configuration come last.
 */
export function membershipTerms(from: Pid, config: ClusterConfig): unknown[] {
  return [
    ...calls(from, config).map((call) => tuple(atom('$gen_call'), tuple(from, 1), call)),
    ...casts(from).map(castTerm),
    ...peerMessages(from, config).map((message) => peerTerm(from, message)),
  ];
}

function calls(pid: Pid, { members: [member], epoch }: ClusterConfig): RequestOf<ClusterCall>[] {
  const requests: ClusterRequest[] = [
    { kind: 'resize', clusterSize: 2 },
    { kind: 'replaceMember', leaving: member?.name ?? '', joining: 'absent@host' },
    { kind: 'destroyBucket', bucket: 'PaxosKV' },
    { kind: 'force', cluster: 'unknown', members: [pid.node] },
  ];
  const queries: TransferQuery[] = [
    { kind: 'tables', track: true },
    { kind: 'page', bucket: 'PaxosKV', from: 0, keys: null },
    { kind: 'page', bucket: 'PaxosKV', from: 0, keys: [canonicalKey('kept', true)] },
    { kind: 'changes' },
  ];
  const expected = { id: member?.id ?? '', epoch, syncedEpoch: 1 };
  return [
    { kind: 'status' },
    { kind: 'watchCluster', pid },
    ...queries.map((query) => ({ kind: 'transfer', expected, query }) as const),
    ...requests.map((request) => ({ kind: 'request', request, timeoutMs: 0, token: 'x' }) as const),
  ];
}

function casts(pid: Pid): ClusterCast[] {
  return [
    { kind: 'bucketUp', bucket: 'other', supervisor: pid, ephemeral: true },
    { kind: 'watchBucket', bucket: 'other', pid },
    { kind: 'withdraw', token: 'x' },
    { kind: 'discovered', names: [pid.node], failure: 'none' },
    { kind: 'trouble', code: 'bucket_error', text: 'none' },
  ];
}

function peerMessages({ node: name }: Pid, config: ClusterConfig): PeerMessage[] {
  const { cluster, epoch, members } = config;
  const mark = { id: 'an id', run: 'a run', generation: 1, changes: 2 };
  const status: NodeStatus = {
    name,
    id: 'an id',
    startedAt: 1,
    initialMembers: [],
    clusterSize: 1,
    mayBootstrap: false,
    storage: 'disk',
    cluster: null,
    epoch,
    syncedEpoch: 0,
    lostEpoch: 0,
    log: { ...mark, found: 1 },
    trouble: { kind: 'failed', detail: 'none' },
    isStopping: false,
    seesQuorum: true,
    missing: [name],
    overdue: [name],
    request: { kind: 'replaceMember', leaving: members[0]?.name ?? '', joining: name },
    copiedKeys: 0,
    buckets: ['other'],
    tables: ['other'],
    question: 1,
  };
  const ballot = { epoch, round: 100, proposer: 7 };
  const value = nextConfig(config, { kind: 'destroy', bucket: 'old' });
  return [
    { kind: 'status', status, answers: 0, config: null, knows: [name], marks: [mark] },
    { kind: 'voted', epoch, ballot, vote: { promised: ballot, acceptedAt: ballot, accepted: value } },
    { kind: 'vote', value, epoch, ballot },
    { kind: 'status', config: value, status: { ...status, cluster }, answers: 0, knows: [], marks: [] },
  ];
}
