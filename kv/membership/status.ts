/** The status of the cluster as one node sees it, as plain data for operators and applications. */
import type { Member, NodeName } from '../paxos/messages.ts';
import { bucketConditions, clusterConditions, warnings } from './conditions.ts';
import { describeConditions, type BackendKind, type Condition } from './log-messages.ts';
import type { NodeStatus } from './messages.ts';
import { blockedBy, bootstrapElectorate, isProposal } from './planner.ts';
import { isGuest, namesOf, type Roster } from './roster.ts';
import { rosterOf, type State } from './state.ts';

/** A voter of the cluster, as this node sees it. */
export interface MemberStatus {
  readonly name: NodeName;
  /**
   * - `voting`: it is connected and votes.
   * - `catching_up`: it votes after a state transfer.
   * - `failed`: it cannot use its data directory.
   * - `missing`: it is not connected.
   */
  readonly state: 'voting' | 'catching_up' | 'failed' | 'missing';
}

/** The newest cluster configuration that this node knows. */
export interface ConfigStatus {
  /** The number of the configuration. It increases with every change. */
  readonly epoch: number;
  /** The number of votes, including vacant ones. */
  readonly size: number;
  /** The number of votes that an operation needs: more than half of `size`. */
  readonly quorum: number;
  readonly members: readonly MemberStatus[];
  /** The last epoch in which keys may have been lost by a force reset or a restart of a memory cluster; else 0. */
  readonly resetEpoch: number;
}

/** A bucket that runs on a connected node, or that a member has keys for. */
export interface BucketStatus {
  readonly bucket: string;
  /** The connected nodes that run the bucket. */
  readonly nodes: readonly NodeName[];
  /** Whether a quorum of voters runs the bucket. */
  readonly hasQuorum: boolean;
  /** Whether the bucket was passed to this node's `startQuorate`, so that the node needs it in order to be ready. */
  readonly isRequired: boolean;
}

/** The cluster as this node sees it. Nodes may disagree, for example during a partition. */
export interface ClusterStatus {
  /** The name of this node. */
  readonly node: NodeName;
  /** The id of the cluster; null before this node has joined one. */
  readonly cluster: string | null;
  /**
   * The database that holds the data, in Postgres and Redis mode. Such a cluster has no voters. `nonVoters` lists its
   * instances, and `hasQuorum` says whether the backend answers.
   */
  readonly backend?: BackendKind;
  /** The number of votes, including vacant ones. */
  readonly clusterSize: number;
  /** The size to which a resize lets the cluster grow as new nodes start. It is absent once that size is reached. */
  readonly targetSize?: number;
  /** Set in local mode. */
  readonly isLocal?: true;
  /** The number of connected members, including this node. Before the bootstrap, it counts the initial members. */
  readonly connected: number;
  /** Whether a quorum of members votes, or is about to. */
  readonly hasQuorum: boolean;
  /**
   * False while a vote is moving to another node, or while this non-voting node is expected to replace a missing
   * member. A rolling restart must not stop the next node meanwhile.
   */
  readonly isSettled: boolean;
  /** The names of the voters. `configuration.members` has their states. */
  readonly members: readonly NodeName[];
  /** The connected non-voting nodes, including this node if it is one. The nodes of CLI commands are not listed. */
  readonly nonVoters: readonly NodeName[];
  /** In Postgres and Redis mode, how each connected instance is linked to this one. */
  readonly links?: Readonly<Record<NodeName, 'direct' | 'relay'>>;
  /** The newest configuration that this node knows, or null if it knows none. */
  readonly configuration: ConfigStatus | null;
  readonly buckets: readonly BucketStatus[];
  /** What this node is waiting for, and which nodes have a problem. It is empty when all is well. */
  readonly conditions: readonly Condition[];
  /** The `conditions` as human-readable messages. */
  readonly waits: readonly string[];
  /** Settings that differ from the cluster's. */
  readonly warnings: readonly Condition[];
}

export function membersIn(config: ConfigStatus | null, ...states: readonly MemberStatus['state'][]): NodeName[] {
  return config?.members.flatMap(({ name, state }) => (states.includes(state) ? name : [])) ?? [];
}

/** Whether a quorum votes in every bucket that this node requires. */
export function isAnswered({ hasQuorum, buckets }: ClusterStatus): boolean {
  return hasQuorum && buckets.every((bucket) => bucket.hasQuorum || !bucket.isRequired);
}

export function statusOf(state: State, isRestoring = false): ClusterStatus {
  const roster = rosterOf(state);
  const conditions = clusterConditions(state);
  if (roster !== null)
    for (const bucket of state.buckets.keys()) conditions.push(...bucketConditions(state, roster, bucket));
  if (isRestoring) conditions.push({ code: 'restore_incomplete' });
  const mode = state.settings.isLocal ? ({ isLocal: true } as const) : {};
  const common = { node: state.hard.name, ...mode, conditions, waits: describeConditions(conditions) };
  return { ...common, ...(roster === null ? beforeBootstrap(state) : factsFromRoster(state, roster)) };
}

type Facts = Omit<ClusterStatus, 'node' | 'conditions' | 'waits'>;

function beforeBootstrap(state: State): Facts {
  const { clusterSize } = state.settings;
  const connected = Math.min(clusterSize, Math.max(1, bootstrapElectorate(state).length));
  const nothing = { cluster: null, configuration: null, members: [], nonVoters: [], buckets: [], warnings: [] };
  return { ...nothing, clusterSize, connected, hasQuorum: false, isSettled: false };
}

function factsFromRoster(state: State, roster: Roster): Facts {
  const { config, nodes, quorum, voters } = roster;
  const { cluster, epoch, size, goal, resetEpoch } = config;
  const members = config.members.map((member) => ({ name: member.name, state: memberState(roster, member, voters) }));
  return {
    cluster,
    clusterSize: size,
    ...(goal === undefined ? {} : { targetSize: goal }),
    connected: members.filter(({ state }) => state !== 'missing').length,
    hasQuorum: availableMembers(state, roster).length >= quorum,
    isSettled: isSettled(state, roster),
    members: members.map(({ name }) => name),
    nonVoters: namesOf(nodes.filter((node) => roster.standingOf(node) === null && !isGuest(node))),
    configuration: { epoch, size, quorum, members, resetEpoch },
    buckets: bucketStatuses(state, roster),
    warnings: warnings(state, roster),
  };
}

/** The members that vote, and those that will after their running state transfer. */
export function availableMembers({ plan }: State, roster: Roster): NodeStatus[] {
  const behind = blockedBy(plan) === 'catching_up' ? roster.nodesThatAre('behind') : [];
  return [...new Set([...roster.voters, ...behind])];
}

function memberState(roster: Roster, member: Member, voters: readonly NodeStatus[]): MemberStatus['state'] {
  const node = roster.nodeOf(member);
  if (node === undefined) return 'missing';
  if (node.trouble !== null) return 'failed';
  return voters.includes(node) ? 'voting' : 'catching_up';
}

function isSettled({ plan, settings, nodes: [me] }: State, roster: Roster): boolean {
  if (isProposal(plan) || blockedBy(plan) === 'catching_up') return false;
  const { electorate, candidates } = roster;
  const isAbsent = ({ name }: Member): boolean => electorate.every(({ missing }) => missing.includes(name));
  const isExpected = settings.replaceAfterMs < Infinity && candidates.includes(me);
  return !isExpected || !roster.membersThatAre('missing', 'failed').some(isAbsent);
}

function bucketStatuses({ settings, buckets }: State, { nodes, voters, quorum }: Roster): BucketStatus[] {
  const serving = new Map<string, NodeStatus[]>();
  for (const bucket of [...settings.buckets, ...buckets.keys(), ...voters.flatMap(({ tables }) => tables)])
    serving.set(bucket, []);
  for (const node of nodes)
    for (const bucket of node.buckets) serving.set(bucket, [...(serving.get(bucket) ?? []), node]);
  return [...serving.keys()].sort().map((bucket) => {
    const all = serving.get(bucket) ?? [];
    const hasQuorum = all.filter((node) => voters.includes(node)).length >= quorum;
    return { bucket, nodes: namesOf(all), hasQuorum, isRequired: settings.buckets.includes(bucket) };
  });
}
