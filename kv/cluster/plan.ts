/**
 * What this node could propose now, and which configuration it would be. Pure functions of the state: the core asks
 * again after every input and drops a round whose plan is gone. On the cluster's chain: a founder the founding, a
 * joiner its own seat, and whoever was asked to resize or to replace that; buckets are in `bucket-plan.ts`.
 */
import type { Config, Incarnation, NodeName } from '../paxos/messages.ts';
import { quorumSize } from '../paxos/quorum.ts';
import { BACK_SOON_MS, begunPlan, foundingDelayMs, planForBucket, soonerOf, type StepPlan } from './bucket-plan.ts';
import {
  ConfigStepError,
  foundConfig,
  hasRecord,
  memberNamed,
  nextConfig,
  vacantSeats,
  type ConfigStep,
} from './config.ts';
import { connectedHellos, helloOf, reachableFounders, reachableMembers } from './evidence.ts';
import { heirs } from './heirs.ts';
import { isFounder, isGuest } from './messages/hello.ts';
import { owesAnswer } from './peers.ts';
import { CLUSTER_CHAIN, chainOf, isRetired, newestOf, systemMember } from './record/record.ts';
import { remembered } from './remembered.ts';
import { requestedStep } from './requests.ts';
import type { ClusterState, Plan, Round } from './state.ts';

const TURN_MS = 150;
/** How long the best heir is waited for. */
const ANSWER_MS = 500;
/** For nodes that may have a cluster. Longer than those take to dial its founders again (peers.ts). */
const UNHEARD_MS = 3000;

export const plansFor: (state: ClusterState) => readonly Plan[] = remembered((state) => {
  if (hasTakenLeave(state)) return [];
  const own = newestOf(state.record.system);
  if (own === null) return mayFoundNow(state) ? [foundingPlan(state)] : [];
  if (reachableMembers(state, own).length < quorumSize(own.seats)) return [];
  const plans: Plan[] = [];
  const plan = clusterPlan(state, own);
  if (plan !== null) plans.push(plan);
  if (!hasRecord(own, state.record) || !state.record.active) return plans;
  for (const bucket of state.running.keys()) {
    const plan = planForBucket(state, own, bucket);
    if (plan !== null) plans.push(plan);
  }
  return plans;
});

/**
 * This node stops, and has been told that nobody needs it any more. A step that it took now might need what it holds,
 * and it would not stay for that.
 */
function hasTakenLeave({ isStopping, requests }: ClusterState): boolean {
  return isStopping && !requests.some(({ request }) => request.kind === 'leave' && request.bucket === null);
}

function foundingPlan(state: ClusterState): Plan {
  const turn = reachableFounders(state).filter((name) => name < state.record.name).length;
  const waitMs = mayHearOfCluster(state) ? UNHEARD_MS : foundingDelayMs(state.settings.clusterSize + state.peers.size);
  return { chain: CLUSTER_CHAIN, step: { kind: 'found', members: [] }, delayMs: waitMs + turn * TURN_MS };
}

/** From nodes that this one does not know, or from one to join that has neither answered nor been found away. */
export function mayHearOfCluster({ join, listensFirst, peers, unreachable }: ClusterState): boolean {
  // anybody can dial under its name
  const isFoundAway = (name: NodeName): boolean =>
    unreachable.has(name) && unreachable.get(name) !== 'dials_with_bad_cookie';
  return listensFirst || join.some((name) => peers.get(name)?.hello === null && !isFoundAway(name));
}

function mayFoundNow(state: ClusterState): boolean {
  if (!state.mayFound || !state.settings.founders.includes(state.record.name)) return false;
  if (connectedHellos(state).some((h) => h.cluster !== null)) return false;
  const { count, needed } = countFounding(state);
  return count >= needed;
}

/** How many a founding has, and needs: founders, or beside a designated one any nodes. */
export function countFounding(state: ClusterState): { readonly count: number; readonly needed: number } {
  const { founders, clusterSize } = state.settings;
  const count = founders.length === 1 ? connectedHellos(state).length + 1 : reachableFounders(state).length;
  return { count, needed: Math.max(quorumSize(clusterSize), quorumSize(founders.length)) };
}

/**
 * This node's own seat, else what it was asked for, else that of somebody who is gone; or what somebody began before
 * that. Null also when a quorum of what would follow is not in reach.
 */
function clusterPlan(state: ClusterState, own: Config): Plan | null {
  const step = ownSeat(state, own) ?? requestedStep(state, own);
  const plan =
    heirPlan(state, own) ?? (step === null ? successorPlan(state, own) : { chain: CLUSTER_CHAIN, step, delayMs: 0 });
  const turn = Math.max(0, reachableMembers(state, own).indexOf(state.record.name)) * TURN_MS;
  return soonerOf(inReach(state, own, plan), inReach(state, own, begunPlan(state, CLUSTER_CHAIN, turn)));
}

function inReach(state: ClusterState, own: Config, plan: StepPlan | null): StepPlan | null {
  if (plan === null) return null;
  try {
    const next = nextConfig(own, plan.step);
    return reachableMembers(state, next).length >= quorumSize(next.seats) ? plan : null;
  } catch (error) {
    if (error instanceof ConfigStepError) return null;
    throw error;
  }
}

/** A node that stops hands its seat to one that has none. */
function heirPlan(state: ClusterState, own: Config): StepPlan | null {
  if (!state.isStopping || !hasRecord(own, state.record)) return null;
  const all = heirs(state, own);
  const member = all.find(({ name }) => !owesAnswer(state, name));
  if (member === undefined) return null;
  const step = { kind: 'replace', member, leaving: state.record.name } as const;
  return { chain: CLUSTER_CHAIN, step, delayMs: member === all[0] ? 0 : ANSWER_MS };
}

/**
 * A node without a seat gets that of a member that is gone: at once when that one was stopped, as it would have been
 * handed over if the other one had been there already, and else when it does not come back soon.
 */
function successorPlan(state: ClusterState, own: Config): StepPlan | null {
  const [member] = heirs(state, own);
  if (state.isStopping || member === undefined || !hasRecord(own, state.record)) return null;
  const here = reachableMembers(state, own);
  const gone = own.members.map(({ name }) => name).filter((name) => !here.includes(name));
  const left = gone.find((name) => state.peers.get(name)?.hasLeft === true);
  const leaving = left ?? gone[0];
  if (leaving === undefined) return null;
  const turn = here.indexOf(state.record.name) * TURN_MS;
  const delayMs = (left === undefined ? BACK_SOON_MS : 0) + turn;
  return { chain: CLUSTER_CHAIN, step: { kind: 'replace', member, leaving }, delayMs };
}

/** The step by which this node gets a seat in the cluster; null when it has one, or there is none for it. */
export function ownSeat(state: ClusterState, own: Config): ConfigStep | null {
  const { record } = state;
  if (state.isStopping || isGuest(state.settings) || hasRecord(own, record) || isRetired(record)) return null;
  const member = systemMember(record);
  if (memberNamed(own, record.name) !== undefined) return { kind: 'replace', member };
  return hasSeatFor(state, own, record.name) ? { kind: 'fill', member } : null;
}

/** Is a seat vacant that is not kept for somebody else? */
export function hasSeatFor(state: ClusterState, own: Config, name: NodeName): boolean {
  const kept = keptSeats(state);
  return vacantSeats(own) > (kept.includes(name) ? 0 : kept.length);
}

/** Founders that never had a seat: one is kept for each, unless an operator gave it away. */
export function keptSeats(state: ClusterState): readonly NodeName[] {
  const { configs } = state.record.system;
  if (configs.some((c) => c.forced === true)) return [];
  const isOne = isFounder({ ...state.settings, name: state.record.name });
  // who only joins may not know them all
  const { founders } = (isOne ? undefined : connectedHellos(state).find(isFounder)) ?? state.settings;
  return founders.filter((name) => !configs.some((c) => memberNamed(c, name) !== undefined));
}

/** The nodes whose votes decide the plan's register, as far as they are here or connected, and how many are needed. */
export function electorate(
  state: ClusterState,
  plan: Plan,
): { readonly voters: readonly NodeName[]; readonly quorum: number } {
  const own = newestOf(state.record.system);
  if (own === null) {
    return { voters: reachableFounders(state), quorum: quorumSize(state.settings.founders.length) };
  }
  const members = reachableMembers(state, own);
  if (plan.chain === CLUSTER_CHAIN) return { voters: members, quorum: quorumSize(own.seats) };
  const active = members.filter((name) => name === state.record.name || helloOf(state, name)?.active === true);
  return { voters: active, quorum: quorumSize(own.seats) };
}

/**
 * What this node proposes when no earlier vote binds it; null when the promises, or what is known by now, do not allow
 * the step.
 */
export function proposal(state: ClusterState, round: Round, newId: () => string): Config | null {
  const { chain, step: begun } = round.plan;
  const own = newestOf(state.record.system);
  if (own === null) return foundingProposal(state, round, newId);
  const step = plansFor(state).find((plan) => plan.chain === chain)?.step;
  if (step?.kind !== begun.kind) return null;
  if (chain === CLUSTER_CHAIN) {
    const active = [...round.promises.values()].filter((p) => p.active).length;
    return active < own.mergeSize || step.kind === 'found' ? null : nextConfig(own, step);
  }
  const base = newestOf(chainOf(state.record, chain));
  if (step.kind === 'found') {
    const { members } = step;
    return foundConfig({ cluster: own.cluster, clusterSize: own.seats, members, bucket: chain });
  }
  return base === null ? null : nextConfig(base, step);
}

function foundingProposal(state: ClusterState, round: Round, newId: () => string): Config | null {
  const { founders, clusterSize } = state.settings;
  const blank = connectedHellos(state).filter((h) => h.cluster === null);
  const joined: Incarnation[] =
    founders.length === 1
      ? [systemMember(state.record), ...blank.map((h) => ({ name: h.name, id: h.id, boot: 0 }))]
      : [...round.promises].map(([name, { id }]) => ({ name, id, boot: 0 }));
  const members = joined.sort((a, b) => (a.name < b.name ? -1 : 1));
  const kept = members.slice(0, clusterSize);
  if (kept.length < quorumSize(clusterSize)) return null;
  return foundConfig({ cluster: newId(), clusterSize, members: kept });
}
