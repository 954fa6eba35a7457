/**
 * How a node sees its cluster, as plain data for people and programs: configurations, what each member does, and what
 * is waited for.
 */
import type { Config, Member, NodeName } from '../paxos/messages.ts';
import { quorumSize } from '../paxos/quorum.ts';
import { connectedHellos, helloOf, isGone, presentMembers, reachableMembers, votingMembers } from '../cluster/evidence.ts';
import { countCluster, explainBucket, explainCluster, explainUnsaved, type ClusterCounts } from '../cluster/words/explain.ts';
import { explainUnreachable } from '../cluster/absent.ts';
import { explainStorages } from '../cluster/words/storages.ts';
import { memberNamed } from './config.ts';
import { isGuest, sizeDifference } from '../cluster/messages/hello.ts';
import { mergingMembers, type Merging } from '../cluster/merging.ts';
import { chainOf, newestOf } from '../cluster/record/record.ts';
import { ownSeat } from '../cluster/plan.ts';
import { remembered } from '../cluster/remembered.ts';
import type { ClusterState } from '../cluster/state.ts';

export interface MemberStatus {
  readonly name: NodeName;
  /**
   * `active`: it votes. `merging`: it has its seat and takes over what was decided before. `missing`: not connected; of
   * its state nothing is known. `restarted`: it answers from a later start and has lost what this member held.
   */
  readonly state: 'active' | 'merging' | 'missing' | 'restarted';
}

export interface ConfigStatus {
  readonly epoch: number;
  readonly seats: number;
  /** How many members have to agree. */
  readonly quorum: number;
  readonly members: readonly MemberStatus[];
}

export interface BucketStatus extends ConfigStatus {
  readonly bucket: string;
  /** Nodes that will vote and do not yet: until they do, the bucket survives the loss of fewer members. */
  readonly merging: readonly Merging[];
  /** This node does not run it: it has no part in whether this node has a quorum, and is not in `waits`. */
  readonly notRunHere?: true;
}

export interface ClusterStatus extends ClusterCounts {
  readonly node: NodeName;
  readonly cluster: string | null;
  /** Names of the configuration's members. */
  readonly members: readonly NodeName[];
  /** In words: what this node's cluster and buckets wait for. Empty when all is well. */
  readonly waits: readonly string[];
  /** The cluster's configuration; null while none is known. */
  readonly configuration: ConfigStatus | null;
  /** Connected nodes without a seat, this one included; those of commands are not counted. */
  readonly clients: readonly NodeName[];
  /** This node has no seat yet, and is about to take one that is free. */
  readonly takesSeat?: true;
  /** Buckets that were founded, as this node knows them. */
  readonly buckets: readonly BucketStatus[];
  /** Those of this node's `buckets` that run and were not founded yet, if there are any: they answer nothing. */
  readonly unfounded?: readonly string[];
  /** In words, with the ways out, if this node was started with another `clusterSize` than the cluster has. */
  readonly sizeDiffers?: string;
  /** In words, if this node and a member, or this member and a client, differ in keeping a bucket on disk. */
  readonly storageDiffers?: readonly string[];
  /** Every reset by force, for ever: since then values may be missing, or be back. */
  readonly resets: readonly { readonly epoch: number; readonly members: readonly NodeName[] }[];
}

/** The names of the members that are in one of these states. */
export function membersIn(config: ConfigStatus | null, ...states: readonly MemberStatus['state'][]): NodeName[] {
  return config?.members.flatMap(({ name, state }) => (states.includes(state) ? name : [])) ?? [];
}

/** Do enough members vote, in the cluster and in every bucket of this node? */
export function isAnswered({ hasQuorum, buckets, unfounded }: ClusterStatus): boolean {
  const isSilent = (one: BucketStatus): boolean => one.notRunHere !== true && lacksVotes(one);
  return hasQuorum && unfounded === undefined && !buckets.some(isSilent);
}

/** Of buckets without a quorum about which `waits` is silent, as they do not run on this node. */
export function explainStuck({ buckets, waits }: ClusterStatus): string[] {
  const untold = buckets.filter((one) => isStuck(one) && (one.notRunHere === true || waits.length === 0));
  return untold.map((one) => `bucket ${one.bucket} has no quorum: ask ${runnerOf(one)}, which runs it, why`);
}

const runnerOf = (one: BucketStatus): NodeName | undefined =>
  membersIn(one, 'active', 'merging')[0] ?? one.merging[0]?.name;

export const isRun = (one: BucketStatus): boolean => runnerOf(one) !== undefined;

/** Somebody runs it, and too few vote. */
const isStuck = (one: BucketStatus): boolean => isRun(one) && lacksVotes(one);

const lacksVotes = (one: BucketStatus): boolean => membersIn(one, 'active').length < one.quorum;

/** The same object while nothing of it has changed. */
export const statusOf: (state: ClusterState) => ClusterStatus = remembered((state) => {
  const { record } = state;
  const own = newestOf(record.system);
  const running = own === null ? [] : [...state.running.keys()];
  const buckets = running.map((bucket) => explainBucket(state, bucket));
  const waits = [
    state.unsaved,
    own && explainUnsaved(state), // before there is a cluster, its founding says so
    explainCluster(state),
    ...explainUnreachable(state),
    ...buckets,
  ];
  const here = [record.name, ...peersOf(state)].sort();
  const unfounded = running.filter(
    (bucket) => state.settings.ownBuckets?.includes(bucket) && newestOf(chainOf(record, bucket)) === null,
  );
  const sizeDiffers = sizeDifference(record, state.settings);
  const storageDiffers = explainStorages(state);
  return {
    ...countCluster(state),
    ...(unfounded.length > 0 ? { unfounded } : {}),
    ...(sizeDiffers === null ? {} : { sizeDiffers }),
    ...(storageDiffers.length === 0 ? {} : { storageDiffers }),
    ...(own !== null && takesSeat(state, own) ? { takesSeat: true } : {}),
    node: record.name,
    cluster: own?.cluster ?? null,
    members: own?.members.map((m) => m.name) ?? [],
    waits: waits.filter((text): text is string => text !== null),
    configuration: own === null ? null : configStatus(own, (m) => systemStateOf(state, m)),
    clients: own === null ? [] : here.filter((name) => memberNamed(own, name) === undefined),
    buckets: own === null ? [] : bucketStatuses(state, own),
    resets: record.system.configs
      .filter((c) => c.forced === true)
      .map((c) => ({ epoch: c.epoch, members: c.members.map((m) => m.name) })),
  };
});

/** The other nodes that are connected and fit, but for those of commands. */
export function peersOf(state: ClusterState): NodeName[] {
  return connectedHellos(state)
    .flatMap((hello) => (isGuest(hello) ? [] : hello.name))
    .sort();
}

/** Not while full disks keep it from that: it serves as a client then. */
function takesSeat(state: ClusterState, own: Config): boolean {
  if (state.unsaved !== null || ownSeat(state, own) === null) return false;
  return (
    reachableMembers(state, own).filter((name) => helloOf(state, name)?.unsaved !== true).length >=
    quorumSize(own.seats)
  );
}

function bucketStatuses(state: ClusterState, own: Config): BucketStatus[] {
  const statuses: BucketStatus[] = [];
  for (const bucket of Object.keys(state.record.buckets).sort()) {
    const newest = newestOf(chainOf(state.record, bucket));
    if (newest === null) continue;
    const present = presentMembers(state, bucket, newest);
    const voting = votingMembers(state, bucket, newest);
    const stateOf = (m: Member): MemberStatus['state'] => {
      if (voting.includes(m)) return 'active';
      if (present.includes(m)) return 'merging';
      return isGone(state, own, bucket, m) ? 'restarted' : 'missing';
    };
    const merging = mergingMembers(state, own, bucket);
    const here = state.running.get(bucket);
    const status: BucketStatus = { bucket, ...configStatus(newest, stateOf), merging };
    // a store does not begin to work by a stop; but nobody waits for a bucket that all have stopped
    const wasHere = state.leaving.has(bucket) && (state.isStopping || isRun(status));
    const isHere = here !== undefined || wasHere || state.settings.ownBuckets?.includes(bucket);
    statuses.push(isHere ? status : { ...status, notRunHere: true });
  }
  return statuses;
}

function configStatus(config: Config, stateOf: (m: Member) => MemberStatus['state']): ConfigStatus {
  const members = config.members.map((m) => ({ name: m.name, state: stateOf(m) }));
  return { epoch: config.epoch, seats: config.size, quorum: quorumSize(config.size), members };
}

/** Members of the cluster are boot records: `restarted` is one that lost its record. */
function systemStateOf(state: ClusterState, member: Member): MemberStatus['state'] {
  const { record } = state;
  const now = member.name === record.name ? record : helloOf(state, member.name);
  if (now === null) return 'missing';
  if (now.id !== member.id) return 'restarted';
  return now.active ? 'active' : 'merging';
}
