/** The level and text of everything that the membership reports, by code. */
import { error, info, logTextOf, warn, type EventOf, type LogTable } from '../../runtime/internal.ts';
import { bucketAsSubject } from '../errors.ts';
import type { StoreLogCode } from '../servers/casts.ts';
import { listNames } from './list-names.ts';
import type { StorageKind } from '../storage/hard-state.ts';
import type { Proposal } from './planner.ts';

interface Nodes {
  nodes: readonly string[];
}

/** The kind of database that holds the data in Postgres or Redis mode. */
export type BackendKind = 'postgres' | 'redis';

/**
 * The fields of each lasting condition. Conditions appear in `status.conditions` and `health()`, and are logged once.
 */
export interface ConditionFields {
  bootstrap_waiting: Nodes & { needed: number };
  cluster_not_found: Nodes;
  /** `joining` are connected nodes that have no vote yet. `failed` are the members in `nodes` whose disk has failed. */
  no_quorum: Nodes & { available: number; needed: number; joining: readonly string[]; failed?: readonly string[] };
  voter_unavailable: object;
  state_unavailable: Nodes;
  state_lost: Nodes & { storage: StorageKind };
  catching_up: Nodes & { copiedKeys: number };
  new_node_needed: Nodes;
  stop_needed: Nodes;
  members_needed: Nodes;
  replacement_unavailable: Nodes;
  /** `nodes` is the proposer. */
  step_pending: Nodes & { step: Proposal['step']['kind']; copiedKeys: number };
  bucket_without_quorum: Nodes & { bucket: string };
  ephemeral_bucket_waiting: Nodes & { bucket: string };
  disk_failed: { peer: string; detail: string };
  data_damaged: { peer: string; detail: string };
  directory_copied: { peer: string; original: string };
  directory_outdated: { peer: string };
  cluster_mismatch: { peer: string };
  bootstrap_mismatch: { peer: string; initialMembers: readonly string[]; clusterSize: number; storage: StorageKind };
  duplicate_member_id: { peer: string };
  peer_unreachable: { peer: string; reason: string };
  discovery_empty: { detail: string };
  cluster_size_differs: { configuredSize: number; clusterSize: number };
  storage_differs: Nodes;
  restore_incomplete: object;
  backend_unavailable: { backend: BackendKind; detail: string };
}

/** A lasting problem or wait of the cluster, as a stable `code` with the fields of that code. */
export type Condition = EventOf<ConditionFields>;

export interface QuorumFields {
  /** Set in local mode, where the text speaks of the data directory instead of votes. */
  isLocal?: true;
  hasQuorum: boolean;
  connected: number;
  clusterSize: number;
  /** These four lists are changes since the previous line. */
  joined: readonly string[];
  left: readonly string[];
  promoted: readonly string[];
  demoted: readonly string[];
}

/** The fields of each one-time event. */
export interface MembershipEventFields {
  quorum_reached: QuorumFields;
  quorum_lost: QuorumFields;
  cluster_changed: QuorumFields;
  data_lost: { epoch: number };
  memory_reset: Nodes & { epoch: number };
  disk_recovered: object;
  transfer_failed: { detail: string };
  handover_timed_out: { detail: string };
  backend_available: { backend: BackendKind };
  backend_degraded: { detail: string };
  backend_data_lost: { backend: BackendKind; leaseMs: number };
}

export type ClusterLogFields = ConditionFields & MembershipEventFields & Record<StoreLogCode, { detail: string }>;

export type ClusterLogEvent = EventOf<ClusterLogFields>;

const UPGRADE = 'stop all instances, then start the new ones';

/** What a failed dial means. Other reasons only say that the node is not running. */
export const DIAL_HINTS: Readonly<Record<string, string>> = {
  bad_cookie: 'It has another cookie. Start all nodes with the same one.',
  dials_with_bad_cookie: 'It dials with another cookie. Start all nodes with the same one.',
  reserved_name: 'It is not a quorate node. Stop it, or give it another name.',
  name_twice: 'Two nodes have this name. Stop one of them.',
  bad_name: 'The node at that address has another name. Spell hosts the same way on all nodes.',
  refused_by_peer: `It refuses this node. See its log. If it runs another version of quorate, ${UPGRADE}.`,
  other_version: `It runs an incompatible version of quorate. To upgrade, ${UPGRADE}.`,
  closed: 'It closes the connection. Check that both nodes use TLS, or neither.',
  tls: 'The TLS handshake fails. See the log for the cause.',
  protocol: 'It does not speak a compatible protocol. See the log for the cause.',
  files: 'This process has too many open files. Raise ulimit -n.',
  blocked: 'This machine does not allow the connection. Check its firewall and routes.',
  host_unknown: 'Its host name does not resolve. Check DNS.',
  host_silent: "Its host does not answer on EPMD's port. Check that the host is up, and its firewall.",
  timeout: 'It does not answer on its own port. Check that it is not paused, and its firewall.',
};

const FORCE = 'quorate force-reset';

const progress = ({ copiedKeys }: { copiedKeys: number }): string =>
  copiedKeys > 0 ? ` (${copiedKeys} keys so far)` : '';

const STEPS: Readonly<Record<Proposal['step']['kind'], string>> = {
  bootstrap: 'is about to bootstrap the cluster',
  add: 'is copying the data to become a voter',
  replace: 'is taking over a vote',
  remove: 'is removing a member',
  resize: 'is changing the cluster size',
  aim: 'is recording the size to grow to',
  destroy: 'is deleting the keys of a bucket',
  restart: 'is about to restart the cluster without keys, because all members have restarted',
};

function noQuorumText({ nodes, available, needed, joining, failed = [] }: ConditionFields['no_quorum']): string {
  const waiting =
    joining.length === 0
      ? ''
      : ` ${listNames(joining)} ${joining.length === 1 ? 'has' : 'have'} not joined yet, and joining needs a quorum.`;
  // A node that runs with a new data directory has the name of a missing member.
  const stopped = nodes.filter((name) => !joining.includes(name));
  const summary = `No quorum: ${available} of the members can vote, and a quorum is ${needed}.${waiting}`;
  if (failed.length > 0) return `${summary} Repair or free the disk of ${listNames(failed)}.`;
  const remedy =
    stopped.length > 0
      ? `Start ${listNames(stopped)}, or check the network.`
      : `Restore the former data directory of ${listNames(nodes)}.`;
  return `${summary} ${remedy} Only if their data is permanently lost, run ${FORCE}.`;
}

export const CONDITIONS: LogTable<ConditionFields> = {
  bootstrap_waiting: info(
    (f) =>
      `There is no cluster yet. Bootstrapping needs ${f.needed} nodes. Start ${f.nodes.length > 0 ? `${listNames(f.nodes)}. Nodes with other names count only if peers lists them on all nodes` : 'more nodes that join this one'}.`,
  ),
  cluster_not_found: info(
    (f) =>
      `This node does not bootstrap a cluster, and has found none${f.nodes.length > 0 ? ` at ${listNames(f.nodes)}` : ''}. A node bootstraps only if peers lists it, and bootstrap is not 'join'.`,
  ),
  no_quorum: warn(noQuorumText),
  voter_unavailable: warn(
    () =>
      'The process that holds the lock on the data directory is not serving. It may be reading a large store. If it is paused, resume or kill it.',
  ),
  state_unavailable: warn(
    (f) =>
      `Too few members have complete data. Start or repair ${listNames(f.nodes)}. Only if their data is permanently lost, run ${FORCE}.`,
  ),
  state_lost: error(
    (f) =>
      `The data of ${listNames(f.nodes)} is lost, and the other members may lack acknowledged writes. Run ${FORCE} to continue with what is left` +
      `${f.storage === 'memory' ? ', or restart all members to start empty' : ''}.`,
  ),
  catching_up: info((f) => `State transfer to ${listNames(f.nodes)} is in progress${progress(f)}.`),
  restore_incomplete: warn(
    () =>
      'The store has only a part of a backup. If quorate restore is no longer running, run it again with the same file.',
  ),
  new_node_needed: info(() => 'The cluster cannot grow further without another voter. Start a new node.'),
  stop_needed: info((f) => `The cluster shrinks when one of its members stops: ${f.nodes.join(', ')}.`),
  members_needed: info((f) => `The next configuration would have no quorum. Start ${listNames(f.nodes)}.`),
  replacement_unavailable: info((f) => `${listNames(f.nodes)} cannot take a vote. Start it, or see its log.`),
  step_pending: info((f) => `${listNames(f.nodes)} ${STEPS[f.step]}${progress(f)}.`),
  bucket_without_quorum: warn((f) =>
    f.bucket === 'Paxtor'
      ? `Too few voters serve locks, schedules and actors. Start ${listNames(f.nodes)} without locks: false.`
      : `${bucketAsSubject(f.bucket)} runs on too few voters. Start it on ${listNames(f.nodes)}.`,
  ),
  ephemeral_bucket_waiting: info(
    (f) =>
      `${bucketAsSubject(f.bucket)} is ephemeral, and is checking whether it has stopped on all nodes.${f.nodes.length > 0 ? ` Start ${listNames(f.nodes)}.` : ''}`,
  ),
  disk_failed: error((f) => `${f.peer} has stopped voting and keeps retrying. ${f.detail}`),
  data_damaged: error(
    (f) => `${f.peer} has stopped voting. ${f.detail} It copies the data again if enough other members have it.`,
  ),
  directory_copied: error(
    (f) =>
      `The data directory of ${f.peer} is a copy of that of ${f.original}, so it does not vote. Stop it, and pass its directory to quorate reset --data-dir.`,
  ),
  directory_outdated: error(
    (f) =>
      `${f.peer} has started from an older copy of its data directory, so it does not vote with that data. It copies the data again if enough other members have it.`,
  ),
  cluster_mismatch: error(
    (f) =>
      `${f.peer} belongs to another cluster. Check its data directory, give it another cookie, or run quorate reset.`,
  ),
  bootstrap_mismatch: error(
    (f) =>
      `${f.peer} has other bootstrap settings: peers [${f.initialMembers.join(', ')}], clusterSize ${f.clusterSize}, ` +
      `storage ${f.storage}. Start all nodes with the same settings.`,
  ),
  duplicate_member_id: error((f) => `${f.peer} runs on a copy of another node's data directory, and is ignored.`),
  peer_unreachable: warn((f) => `Cannot connect to ${f.peer}. ${DIAL_HINTS[f.reason] ?? ''}`),
  discovery_empty: info((f) => `Node discovery has no result: ${f.detail}.`),
  cluster_size_differs: warn(
    (f) =>
      `This node has clusterSize ${f.configuredSize}, but the cluster has agreed on ${f.clusterSize}, which applies. ` +
      `Change the option, or run quorate resize ${f.configuredSize}.`,
  ),
  backend_unavailable: warn((f) => `Cannot use ${f.backend}, and the node keeps retrying: ${f.detail}`),
  storage_differs: warn(
    (f) => `The cluster is stored on disk, so nodes with storage 'memory' cannot vote: ${f.nodes.join(', ')}.`,
  ),
};

export function describeConditions(conditions: readonly Condition[]): string[] {
  return conditions.map((condition) => logTextOf(CONDITIONS, condition));
}

export function labelled(label: string, names: readonly string[]): string[] {
  return names.length === 0 ? [] : [`${label}: ${names.join(', ')}.`];
}

function quorumText(f: QuorumFields): string {
  return [
    `[quorum:${f.hasQuorum ? 'yes' : 'no'}] [cluster:${f.connected}/${f.clusterSize}]`,
    ...labelled('Joined', f.joined),
    ...labelled('Left', f.left),
    ...labelled('Now voting', f.promoted),
    ...labelled('Not voting', f.demoted),
  ].join(' ');
}

function localText({ hasQuorum, promoted }: QuorumFields): string {
  if (!hasQuorum) return 'The store is unavailable.';
  return promoted.length > 0 ? `${listNames(promoted)} has taken over the data directory.` : 'The store is available.';
}

export const MEMBERSHIP_EVENTS: LogTable<MembershipEventFields> = {
  quorum_reached: info((f) => (f.isLocal ? localText(f) : `Quorum reached. ${quorumText(f)}`)),
  quorum_lost: warn((f) => (f.isLocal ? localText(f) : `Quorum lost. ${quorumText(f)}`)),
  cluster_changed: info((f) => (f.isLocal ? localText(f) : quorumText(f))),
  data_lost: error(
    (f) => `The cluster was reset by force in epoch ${f.epoch}. Keys may be missing or have older values.`,
  ),
  memory_reset: error(
    (f) => `All members (${f.nodes.join(', ')}) have restarted with storage 'memory'. The store is empty.`,
  ),
  disk_recovered: info(() => 'The data directory is usable again.'),
  transfer_failed: warn((f) => `The state transfer has failed and starts over: ${f.detail}`),
  backend_available: info((f) => `The node can use ${f.backend} again.`),
  backend_degraded: warn((f) => f.detail),
  backend_data_lost: error(
    (f) =>
      `The data in ${f.backend} has gone back in time, as after a restore or a failover, and acknowledged writes are lost. This node has dropped its locks, and takes new ones in ${f.leaseMs} ms.`,
  ),
  handover_timed_out: warn((f) => `The node stops before the handover has finished. ${f.detail}`),
};

const detail = (fields: { detail: string }): string => fields.detail;

/** Log lines whose text comes from the code that reports them. */
export const STORE_MESSAGES: LogTable<Record<StoreLogCode, { detail: string }>> = {
  bucket_error: error(detail),
  cluster_error: error(detail),
  watch_error: error(detail),
};

export const CLUSTER_LOG: LogTable<ClusterLogFields> = { ...CONDITIONS, ...MEMBERSHIP_EVENTS, ...STORE_MESSAGES };
