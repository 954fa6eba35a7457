/**
 * Rounds on the system registers: both sides of classic Paxos on a write-once register, the acceptors being boot
 * records. The value that a register answers is a configuration: what an earlier vote holds, else the proposer's own.
 * Only a decided one is adopted.
 */
import { equalTerms } from '../../runtime/internal.ts';
import type { Config, NodeName } from '../paxos/messages.ts';
import { compareBallots, isZero, sameBallot, ZERO } from '../paxos/ballot.ts';
import { BACK_SOON_MS } from './bucket-plan.ts';
import { hasRecord } from './config.ts';
import { helloOf } from './evidence.ts';
import { electorate, plansFor, proposal } from './plan.ts';
import { CLUSTER_CHAIN, chainOf, epochOf, memberIdOf, newestOf, voteOn } from './record/record.ts';
import type { VoteReply, VoteRequest } from './record/record.ts';
import { sayHello } from './say-hello.ts';
import type { ClusterEffect, ClusterState, Learn, Peer, Pending, Plan, Round, StepContext } from './state.ts';
import type { VotedMessage, VoteMessage } from './messages/system-messages.ts';

const TURN_MS = 150;
const GRACE_MS = 100;
const ASK_AGAIN_MS = 1500;
/** A plan that comes later by less has only got another turn among the members. */
const PUT_OFF_MS = 1500;
/** After a refusal: up to so many turns, each as long as that attempt took. One that took longer than this had hung. */
const BACK_OFF_TURNS_MAX = 12;
const TURN_MS_MAX = 3000;

/** Starts rounds whose turn has come, moves those that have their promises or votes, drops those that are pointless. */
export function advanceRounds(state: ClusterState, context: StepContext, effects: ClusterEffect[], learn: Learn): void {
  let decided = decidedRound(state);
  do {
    if (decided?.value) {
      state.rounds.delete(decided.plan.chain);
      state.pending.delete(decided.plan.chain);
      learn(state, decided.plan.chain, [decided.value], effects);
    }
    const plans = plansFor(state);
    dropPointless(state, plans, context);
    for (const plan of plans) startWhenDue(state, plan, context, effects);
    for (const round of [...state.rounds.values()]) goOn(state, round, context, effects);
    // the vote of a single member decides, and is saved with what it decided
    decided = decidedRound(state);
  } while (decided !== undefined);
}

function decidedRound(state: ClusterState): Round | undefined {
  return [...state.rounds.values()].find((round) => round.value !== null && round.accepts.size >= round.quorum);
}

function dropPointless(state: ClusterState, plans: readonly Plan[], context: StepContext): void {
  for (const [chain, pending] of state.pending) {
    if (!plans.some((plan) => plan.chain === chain && plan.step.kind === pending.plan.step.kind))
      state.pending.delete(chain);
  }
  for (const round of [...state.rounds.values()]) {
    const { chain } = round.plan;
    const stale =
      epochOf(chainOf(state.record, chain)) !== round.epoch || epochOf(state.record.system) !== round.ballot.epoch;
    const planned = plans.find((plan) => plan.chain === chain);
    if (stale || planned === undefined || isPutOff(state, round, planned, context)) state.rounds.delete(chain);
    else if (context.now >= round.askAgainAt && !mayStillWin(state, round, planned))
      retryLater(state, round, context, TURN_MS);
  }
}

/** Since the round began there is a reason to wait, as a member that has gone away; and nothing is proposed yet. */
function isPutOff(state: ClusterState, round: Round, plan: Plan, context: StepContext): boolean {
  return round.value === null && plannedAt(state, plan, context) > context.now + PUT_OFF_MS;
}

/**
 * No round ends by time alone: its voters may have slow disks, and a new ballot would have them save all again. They
 * are asked again, which costs them nothing if they have voted.
 */
function mayStillWin(state: ClusterState, round: Round, plan: Plan): boolean {
  const { voters } = electorate(state, plan);
  return round.refusals.size === 0 && plan.step.kind === round.plan.step.kind && equalTerms(voters, round.voters);
}

/** An attempt failed: the next one comes after a random time, longer each time. */
function retryLater(state: ClusterState, round: Round, context: StepContext, turnMs: number): void {
  dropRound(state, round);
  const pending = state.pending.get(round.plan.chain);
  if (pending === undefined) return;
  pending.attempts += 1;
  pending.retryAt =
    context.now + turnMs / 3 + context.random() * turnMs * Math.min(BACK_OFF_TURNS_MAX, 2 ** pending.attempts);
  pending.failedIn = round.epoch;
}

export function dropRound(state: ClusterState, round: Round): void {
  if (state.rounds.get(round.plan.chain) === round) state.rounds.delete(round.plan.chain);
}

function startWhenDue(state: ClusterState, plan: Plan, context: StepContext, effects: ClusterEffect[]): void {
  const pending = pendingFor(state, plan, context);
  const epoch = epochOf(chainOf(state.record, plan.chain));
  const dueAt = Math.max(plannedAt(state, plan, context), pending.failedIn === epoch ? pending.retryAt : 0);
  if (state.rounds.has(plan.chain) || context.now < dueAt) return;
  const { voters, quorum } = electorate(state, plan);
  if (voters.length < quorum) return;
  state.round += 1;
  const round: Round = {
    plan,
    epoch,
    // $c<epoch> by its own number, buckets under the cluster's epoch: the same number
    ballot: { epoch: epochOf(state.record.system), round: state.round, proposer: state.proposer },
    voters,
    quorum,
    promises: new Map(),
    refusals: new Set(),
    refused: false,
    accepts: new Set(),
    value: null,
    since: context.now,
    askAgainAt: context.now + ASK_AGAIN_MS,
  };
  state.rounds.set(plan.chain, round);
  sendVotes(state, round, effects);
}

function plannedAt(state: ClusterState, plan: Plan, context: StepContext): number {
  const pending = pendingFor(state, plan, context);
  return (plan.awaitsHeir === true ? (pending.heirSince ??= context.now) : pending.since) + plan.delayMs;
}

function pendingFor(state: ClusterState, plan: Plan, context: StepContext): Pending {
  const known = state.pending.get(plan.chain);
  if (known !== undefined) return known;
  const pending: Pending = { plan, since: context.now, retryAt: 0, failedIn: null, attempts: 0 };
  state.pending.set(plan.chain, pending);
  return pending;
}

/** Prepare, or Accept when the round has its value, to all who have not said yes; the own record votes at once. */
function sendVotes(state: ClusterState, round: Round, effects: ClusterEffect[]): void {
  const { chain } = round.plan;
  const base = newestOf(chainOf(state.record, chain));
  const message: VoteMessage = {
    kind: 'vote',
    chain,
    epoch: round.epoch,
    ballot: round.ballot,
    base,
    config: round.value,
  };
  for (const name of round.voters) {
    if ((round.value === null ? round.promises : round.accepts).has(name)) continue;
    if (name !== state.record.name) effects.push({ kind: 'send', to: name, message });
    else count(state, round, name, state.record.id, vote(state, message));
  }
}

function goOn(state: ClusterState, round: Round, context: StepContext, effects: ClusterEffect[]): void {
  if (state.rounds.get(round.plan.chain) !== round) return;
  // who has overtaken it needs about as long for each of his phases
  const turnMs = Math.min(TURN_MS_MAX, Math.max(TURN_MS, 2 * (context.now - round.since)));
  if (round.refused) return retryLater(state, round, context, turnMs);
  if (context.now >= round.askAgainAt) {
    round.askAgainAt = context.now + ASK_AGAIN_MS;
    sendVotes(state, round, effects);
  }
  if (round.value !== null || round.promises.size < round.quorum) return;
  const heard = round.promises.size + round.refusals.size;
  if (heard < round.voters.length && context.now < round.since + graceMs(state, round)) return;
  round.value = boundValue(round) ?? proposal(state, round, context.newId);
  if (round.value === null) return retryLater(state, round, context, TURN_MS);
  sendVotes(state, round, effects);
}

/** How long those are waited for whom the quorum does not need. */
function graceMs(state: ClusterState, round: Round): number {
  const countsOn = plansFor(state).find(({ chain }) => chain === round.plan.chain)?.countsOn;
  if (countsOn === undefined || boundValue(round) !== null) return GRACE_MS;
  // one that says that it cannot save gives no answer, and holds its values all the same
  const isSilent = (name: NodeName): boolean =>
    round.voters.includes(name) &&
    !round.promises.has(name) &&
    !round.refusals.has(name) &&
    helloOf(state, name)?.unsaved !== true;
  return countsOn.names.filter((name) => !isSilent(name)).length < countsOn.count ? BACK_SOON_MS : GRACE_MS;
}

/** The vote with the highest ballot among the promises: it may be decided already. */
function boundValue(round: Round): Config | null {
  let acceptedAt = ZERO;
  let value: Config | null = null;
  for (const promise of round.promises.values()) {
    if (isZero(promise.acceptedAt) || compareBallots(promise.acceptedAt, acceptedAt) <= 0) continue;
    acceptedAt = promise.acceptedAt;
    value = promise.config;
  }
  return value;
}

function count(state: ClusterState, round: Round, name: NodeName, id: string, reply: VoteReply): void {
  switch (reply.kind) {
    case 'promise':
      if (round.value === null)
        round.promises.set(name, { acceptedAt: reply.acceptedAt, config: reply.config, active: reply.active, id });
      break;
    case 'accepted':
      if (round.value !== null) round.accepts.add(name);
      break;
    case 'nack':
      state.round = Math.max(state.round, reply.promised.round);
      round.refused = true;
      break;
    case 'inactive':
      round.refusals.add(name);
      break;
    case 'decided':
    case 'behind':
      round.refused = true;
      break;
  }
}

/** Is this record an acceptor of the register that follows the chain's newest configuration? */
function mayVote(state: ClusterState, chain: string): boolean {
  const { record, settings } = state;
  const own = newestOf(record.system);
  if (own === null) return chain === CLUSTER_CHAIN && state.mayFound && settings.founders.includes(record.name);
  if (!hasRecord(own, record)) return false;
  return chain === CLUSTER_CHAIN || record.active;
}

function vote(state: ClusterState, message: VoteMessage): VoteReply {
  const { chain, epoch, ballot } = message;
  const request: VoteRequest =
    message.config === null ? { chain, epoch, ballot } : { chain, epoch, ballot, config: message.config };
  const voted = voteOn(state.record, request, mayVote(state, chain));
  state.record = voted.record;
  state.round = Math.max(state.round, ballot.round);
  return voted.reply;
}

export function answerVote(
  state: ClusterState,
  peer: Peer,
  message: VoteMessage,
  effects: ClusterEffect[],
  learn: Learn,
): void {
  if (message.base !== null) learn(state, message.chain, [message.base], effects);
  const { record } = state;
  const reply = vote(state, message);
  // a vote that cannot be saved is not given, and who cannot catch up must not end the rounds of the others
  if (state.unsaved !== null && (state.record !== record || reply.kind === 'behind')) {
    state.record = record;
    return;
  }
  if (reply.kind === 'decided' || reply.kind === 'behind') sayHello(state, peer, reply.kind === 'behind', effects);
  const { chain, epoch, ballot, ticket } = message;
  effects.push({
    kind: 'send',
    to: peer.name,
    message: { kind: 'voted', chain, epoch, ballot, id: state.record.id, reply, ticket },
  });
}

export function takeVote(state: ClusterState, from: NodeName, message: VotedMessage): void {
  const round = state.rounds.get(message.chain);
  if (round === undefined || round.epoch !== message.epoch || !sameBallot(round.ballot, message.ballot)) return;
  if (!round.voters.includes(from)) return;
  const own = newestOf(state.record.system);
  if (own !== null && memberIdOf(own, from) !== message.id) return;
  count(state, round, from, message.id, message.reply);
}
