/**
 * Decides what should happen next to the membership (PROTOCOL.md, 7.10 and 8.4). It is a pure function of the node
 * statuses, so every node comes to the same plan, and only the node that the plan names acts on it. Status texts are
 * rendered from the plan.
 */
import type { Member, NodeName } from '../paxos/messages.ts';
import { memberIndexOf, quorumSize } from '../paxos/quorum.ts';
import { hasMember, isReset, selectSources, transferQuorum } from '../paxos/transfer.ts';
import type { ClusterConfig } from '../storage/hard-state.ts';
import { nextConfig, type Step } from './config.ts';
import type { NodeStatus } from './messages.ts';
import { byName, haveSameInitialMembers, isGuest, memberOf, namesOf, Roster } from './roster.ts';

/** A short wait before the bootstrap, so that nodes that are started together all become members. */
const BOOTSTRAP_DELAY_MS = 60;
/** The initial members try to bootstrap one after the other, at this interval. */
const TURN_MS = 150;
/** A node whose directory last had another node name waits this long for a node that still has that name. */
const RENAME_DELAY_MS = 500;

export interface Facts {
  readonly config: ClusterConfig | null;
  /** This node, followed by its peers. */
  readonly nodes: readonly [NodeStatus, ...NodeStatus[]];
  /** The nodes that this node was told to join. */
  readonly join: readonly NodeName[];
  /** Whether the initial members come from a lookup. */
  readonly looksUp: boolean;
  /** How long this node should wait for nodes that it has not heard from yet. */
  readonly discoveryMs: number;
  /** How long a lock holder may continue after its last lease renewal. */
  readonly leaseMs: number;
  /** A bucket whose keys this node wants to delete. */
  readonly destroy: string | null;
  /** In local mode the lock on the directory proves that the member's previous node has ended. */
  readonly isLocal?: boolean | undefined;
}

export interface Proposal {
  readonly step: Step | { readonly kind: 'bootstrap'; readonly members: readonly Member[] };
  readonly proposer: NodeName;
  /** The proposer copies all tables before it proposes the step (7.9). */
  readonly copiesFirst: boolean;
  /** How long the plan must have been unchanged before it is proposed. */
  readonly delayMs: number;
}

export type BlockedCode =
  /** Too few of the initial members are connected; `nodes` are the others. */
  | 'bootstrap_waiting'
  /** This node cannot bootstrap, and has found no cluster at `nodes`. */
  | 'cluster_not_found'
  | 'no_quorum'
  /** Too few members have complete tables, and `nodes` may have them. */
  | 'state_unavailable'
  /** `nodes` have lost their tables, and no other node can make up for it. */
  | 'state_lost'
  | 'catching_up'
  /** The cluster cannot grow without another node. */
  | 'new_node_needed'
  /** The cluster cannot shrink until one of `nodes` stops. */
  | 'stop_needed'
  /** The next configuration would have no quorum without `nodes`. */
  | 'members_needed'
  /** The node that should take a vote is not connected, or cannot take one. */
  | 'replacement_unavailable';

export interface Blocked {
  readonly blocked: BlockedCode;
  readonly nodes: readonly NodeName[];
}

/** Null if there is nothing to do. */
export type Plan = Proposal | Blocked | null;

export function isProposal(plan: Plan): plan is Proposal {
  return plan !== null && 'step' in plan;
}

export function blockedBy(plan: Plan): BlockedCode | null {
  return plan !== null && 'blocked' in plan ? plan.blocked : null;
}

export function planNext(facts: Facts): Plan {
  if (facts.config === null) return planBootstrap(facts);
  const roster = new Roster(facts.config, facts.nodes);
  if (roster.electorate.length < roster.quorum) return blocked('no_quorum', roster.membersThatAre('missing', 'failed'));
  const recovery = planRecovery(roster, facts);
  if (recovery !== null) return recovery;
  // A request that is blocked must not keep the cluster from repairing itself.
  const requested = ifViable(roster, planRequest(roster, facts));
  const plans = [
    planRepair(roster, facts),
    facts.destroy === null ? null : propose({ kind: 'destroy', bucket: facts.destroy }, facts.nodes[0]),
    requested,
    ifViable(roster, planVacancy(roster)),
    ifViable(roster, roster.config.goal === undefined ? null : planGrowth(roster, roster.electorate[0] as NodeStatus)),
    ifViable(roster, planSuccession(roster)),
  ];
  return plans.find(isProposal) ?? requested;
}

/** The nodes that vote on the first configuration. */
export function bootstrapElectorate({ nodes }: Pick<Facts, 'nodes'>): NodeStatus[] {
  const [me] = nodes;
  return nodes.filter(
    (node) =>
      me.initialMembers.includes(node.name) && node.mayBootstrap && isBlank(node) && haveSameInitialMembers(me, node),
  );
}

/**
 * The number of votes that a bootstrap needs. A majority is not enough for a lookup, because its result changes: `a`
 * and `b` could decide while it is `[a, b, c]`, and `c`, `d` and `e` could decide otherwise once it has all five.
 */
export function bootstrapQuorum({ initialMembers, clusterSize }: NodeStatus, looksUp = false): number {
  return looksUp ? Math.max(initialMembers.length, clusterSize) : quorumSize(initialMembers.length);
}

const isBlank = ({ cluster, trouble }: NodeStatus): boolean => cluster === null && trouble === null;

function planBootstrap(facts: Facts): Plan {
  const [me] = facts.nodes;
  const others = me.initialMembers.filter((name) => name !== me.name);
  if (!me.mayBootstrap || !me.initialMembers.includes(me.name))
    return { blocked: 'cluster_not_found', nodes: facts.join.length > 0 ? facts.join : others };
  const electorate = bootstrapElectorate(facts);
  // A single initial member chooses the other members itself.
  const willing = facts.nodes.filter((node) => isBlank(node) && !isGuest(node) && node.storage === me.storage);
  const members = (others.length === 0 ? willing : electorate.toSorted(byName)).slice(0, me.clusterSize);
  if (electorate.length < bootstrapQuorum(me, facts.looksUp) || members.length < quorumSize(me.clusterSize))
    return { blocked: 'bootstrap_waiting', nodes: others.filter((name) => !namesOf(electorate).includes(name)) };
  const delayMs = Math.max(facts.discoveryMs, me.clusterSize === 1 ? 0 : BOOTSTRAP_DELAY_MS);
  const step = { kind: 'bootstrap', members: members.map(memberOf) } as const;
  return { ...propose(step, me), delayMs: delayMs + namesOf(electorate).indexOf(me.name) * TURN_MS };
}

/**
 * Plans the recovery of a configuration that may lack complete members. No step is taken until the current
 * configuration has enough complete members.
 */
function planRecovery(roster: Roster, { leaseMs }: Facts): Plan {
  const { config, electorate } = roster;
  const behind = roster.nodesThatAre('behind');
  if (behind.length > 0 && selectSources(config, roster.healthy) !== null) return blocked('catching_up', behind);
  if (roster.nodesThatAre('complete').length >= transferQuorum(config)) return null;
  // A member of the first configuration is complete as soon as it has heard of it.
  const uninformed = behind.filter(({ epoch }) => epoch < config.epoch);
  if (config.epoch === 1 && uninformed.length > 0) return blocked('catching_up', uninformed);
  const isAbsent = (member: Member): boolean => roster.nodeOf(member)?.trouble !== null;
  const absent = config.members.filter(isAbsent);
  // A new member is as empty as a restarted one, but the member that it replaces may still have the data.
  const former = behind.length === 0 || isReset(config) ? [] : (config.prev?.members ?? []);
  absent.push(...former.filter((member) => isAbsent(member) && !hasMember(config, member.id)));
  if (absent.length > 0) return blocked('state_unavailable', absent);
  if (config.storage === 'memory' && electorate.every(({ syncedEpoch }) => syncedEpoch === 0)) {
    // The locks are lost, so their holders must have stopped first (10.8).
    const step = { kind: 'restart', members: electorate.map(memberOf) } as const;
    return { ...propose(step, electorate[0] as NodeStatus), delayMs: leaseMs };
  }
  return blocked('state_lost', roster.nodesThatAre('lost', 'behind'));
}

/** A member replaces itself after a loss or a rename. A node with a new directory replaces the member of its name. */
function planRepair(roster: Roster, { discoveryMs, isLocal }: Facts): Plan {
  const lost = roster.nodesThatAre('lost').find((node) => roster.mayJoin(node));
  if (lost !== undefined) return replace(lost, lost);
  const renamed = roster.nodesThatAre('complete').find((node) => memberIndexOf(roster.config, node) < 0);
  if (renamed !== undefined)
    return { ...replace(renamed, renamed), copiesFirst: false, delayMs: isLocal ? 0 : RENAME_DELAY_MS + discoveryMs };
  for (const member of roster.membersThatAre('missing')) {
    const successor = roster.candidates.find(({ name }) => name === member.name);
    if (successor !== undefined) return replace(member, successor);
  }
  return null;
}

/** Plans an operator's request. If several nodes have one, the node with the lowest name goes first. */
function planRequest(roster: Roster, { isLocal }: Facts): Plan {
  const asked = roster.nodes.toSorted(byName).find(({ request }) => request !== null);
  if (asked?.request == null) return null;
  const { request } = asked;
  if (request.kind === 'replaceMember') return planReplacement(roster, request.leaving, request.joining);
  const [{ size, goal }, wanted] = [roster.config, request.clusterSize];
  const awaitsSecond = size === 1 && wanted > 1 && roster.candidates.length === 0 && !isLocal;
  if (goal !== wanted && (goal !== undefined || awaitsSecond)) return propose({ kind: 'aim', goal: wanted }, asked);
  if (wanted > size) return planGrowth(roster, asked);
  return wanted < size ? planShrink(roster, asked) : null;
}

function planReplacement(roster: Roster, leavingName: NodeName, joiningName: NodeName): Plan {
  if (roster.memberNamed(joiningName) !== undefined) return null;
  const joining = roster.candidates.find(({ name }) => name === joiningName);
  if (joining === undefined) return { blocked: 'replacement_unavailable', nodes: [joiningName] };
  const leaving = roster.memberNamed(leavingName);
  if (leaving !== undefined) return replace(leaving, joining);
  return roster.vacancies > 0 ? add(roster, joining) : null;
}

function planGrowth(roster: Roster, asked: NodeStatus): Plan {
  const [candidate] = roster.candidates;
  // A vacant vote counts against the quorum, so a node takes the new vote at once if there is one.
  if (candidate !== undefined) return add(roster, candidate);
  const { members, size } = roster.config;
  return members.length < quorumSize(size + 1)
    ? blocked('new_node_needed', [])
    : propose({ kind: 'resize', by: 1 }, asked);
}

function planShrink(roster: Roster, asked: NodeStatus): Plan {
  if (roster.vacancies > 0) return propose({ kind: 'resize', by: -1 }, asked);
  const { members, size } = roster.config;
  const leaving =
    roster.membersThatAre('missing', 'failed').at(-1) ??
    roster.electorate.find(({ isStopping }) => isStopping) ??
    // Neither of two members can be stopped first, because the other would have no quorum.
    (size === 2 ? members.findLast(({ id }) => id !== asked.id) : undefined);
  return leaving === undefined ? blocked('stop_needed', members) : propose({ kind: 'remove', id: leaving.id }, asked);
}

/** A vacant vote is kept for the initial members until they are overdue. There may be more of them than votes. */
function planVacancy(roster: Roster): Plan {
  const [candidate] = roster.candidates;
  if (candidate === undefined || roster.vacancies === 0) return null;
  if (roster.electorate.some(({ initialMembers }) => initialMembers.includes(candidate.name)))
    return add(roster, candidate);
  const awaited = roster.electorate.flatMap(({ missing, overdue }) =>
    missing.filter((name) => roster.memberNamed(name) === undefined && !overdue.includes(name)),
  );
  return roster.vacancies > new Set(awaited).size ? add(roster, candidate) : null;
}

/**
 * Plans the replacement of a member that is stopping or overdue. A member is overdue only if all other members report
 * so, because one broken connection must not cost it its vote.
 */
function planSuccession(roster: Roster): Plan {
  const {
    electorate,
    candidates: [candidate],
  } = roster;
  const isOverdue = ({ name }: Member): boolean => electorate.every(({ overdue }) => overdue.includes(name));
  const leaving =
    roster.membersThatAre('missing', 'failed').find(isOverdue) ?? electorate.find(({ isStopping }) => isStopping);
  return candidate === undefined || leaving === undefined ? null : replace(leaving, candidate);
}

/** A step must leave a quorum of the next configuration connected. */
function ifViable(roster: Roster, plan: Plan): Plan {
  if (!isProposal(plan) || plan.step.kind === 'bootstrap') return plan;
  const next = new Roster(nextConfig(roster.config, plan.step), roster.nodes);
  if (next.electorate.length >= next.quorum) return plan;
  return blocked('members_needed', next.membersThatAre('missing', 'failed'));
}

function add({ vacancies }: Roster, node: NodeStatus): Proposal {
  return { ...propose({ kind: 'add', member: memberOf(node), grows: vacancies === 0 }, node), copiesFirst: true };
}

function replace({ id }: Member, node: NodeStatus): Proposal {
  return { ...propose({ kind: 'replace', id, member: memberOf(node) }, node), copiesFirst: true };
}

function propose(step: Proposal['step'], { name }: NodeStatus): Proposal {
  return { step, proposer: name, copiesFirst: false, delayMs: 0 };
}

function blocked(code: BlockedCode, nodes: readonly Member[]): Blocked {
  return { blocked: code, nodes: namesOf(nodes) };
}
