/**
 * Decides the next configuration with single-decree Paxos (PROTOCOL.md, 8.2; Lamport, "Paxos Made Simple"). It does
 * not use the acceptors of the keys, because a member cannot vote on keys before its state transfer.
 */
import { isLower, sameBallot } from '../paxos/ballot.ts';
import type { MemberId, NodeName } from '../paxos/messages.ts';
import { quorumSize } from '../paxos/quorum.ts';
import type { ClusterConfig, Vote } from '../storage/hard-state.ts';
import { firstConfig, nextConfig, withFirstRound, withStorageOf } from './config.ts';
import type { NodeStatus, VoteReply, VoteRequest } from './messages.ts';
import { bootstrapElectorate, bootstrapQuorum, type Proposal } from './planner.ts';
import { backOff, learn, ownProposal, rosterOf, type Context, type Round, type State } from './state.ts';

/** The timeout doubles with each failure, because every vote waits for a disk. */
const ROUND_MS = 1500;
const ROUND_MS_MAX = 24_000;
const RETRY_MS = 100;
/** How long a proposer has to finish a value that this node has accepted. */
const ABANDONED_MS = 4000;

export function onVoteRequest(state: State, from: NodeName, request: VoteRequest, { effects, nowMs }: Context): void {
  if (request.epoch !== epochOf(state) || !isInElectorate(state, state.hard.name)) return;
  const { epoch, ballot } = request;
  // The sender gets time to finish. On slow disks, proposers would otherwise keep overtaking each other.
  state.backoffs.vote.retryAtMs = Math.max(state.backoffs.vote.retryAtMs, nowMs + roundTimeoutMs(state));
  effects.push({ kind: 'send', to: from, message: { kind: 'voted', epoch, ballot, vote: castVote(state, request) } });
}

export function onVoteReply(state: State, from: NodeName, reply: VoteReply, context: Context): void {
  const { round } = state;
  const voter = electorateOf(state).find(({ name }) => name === from);
  if (round === null || voter === undefined || !sameBallot(reply.ballot, round.ballot)) return;
  countVote(state, round, voter.id, reply.vote, context);
}

/** Starts a round when this node has something to propose, and abandons a round that takes too long. */
export function driveVote(state: State, context: Context): void {
  const { nowMs } = context;
  const {
    round,
    backoffs: { vote: backoff },
  } = state;
  const dueAtMs = noteIntent(state, nowMs);
  if (round !== null) {
    if (nowMs >= round.startedAtMs + roundTimeoutMs(state)) abandon(state, context);
    return;
  }
  if (nowMs < Math.max(dueAtMs, backoff.retryAtMs) || electorateOf(state).length < quorumOf(state)) return;
  state.highestRound = Math.max(state.highestRound, state.hard.vote.promised.round) + 1;
  const ballot = { epoch: epochOf(state), round: state.highestRound, proposer: state.proposer };
  state.round = { ballot, startedAtMs: nowMs, promises: new Map(), acceptances: new Set(), value: null };
  requestVotes(state, state.round, context);
}

/** Returns when the next round is due. */
function noteIntent(state: State, nowMs: number): number {
  const proposal = readyProposal(state);
  // A later round of any node could decide an accepted value at an unexpected time, so this node completes the round.
  const hasAccepted = state.hard.vote.accepted !== null && isInElectorate(state, state.hard.name);
  const key = `${epochOf(state)} ${proposal?.step.kind ?? 'accepted'}`;
  if (proposal === null && !hasAccepted) state.intent = null;
  else if (state.intent?.key !== key) state.intent = { key, sinceMs: nowMs };
  return (state.intent?.sinceMs ?? Infinity) + (proposal?.delayMs ?? ABANDONED_MS);
}

function readyProposal(state: State): Proposal | null {
  const proposal = ownProposal(state);
  return proposal?.copiesFirst === true && state.transfer?.phase !== 'copied' ? null : proposal;
}

function requestVotes(state: State, round: Round, context: Context): void {
  const request: VoteRequest = { kind: 'vote', epoch: round.ballot.epoch, ballot: round.ballot, value: round.value };
  for (const { name } of electorateOf(state)) {
    if (name !== state.hard.name) context.effects.push({ kind: 'send', to: name, message: request });
  }
  if (isInElectorate(state, state.hard.name)) countVote(state, round, state.hard.id, castVote(state, request), context);
}

/** The acceptor's part. The hard state is saved before the reply is sent. */
function castVote(state: State, { ballot, value }: VoteRequest): Vote {
  const { hard } = state;
  if (isLower(ballot, hard.vote.promised)) return hard.vote;
  const acceptance = value === null ? {} : { acceptedAt: ballot, accepted: value };
  state.hard = { ...hard, vote: { ...hard.vote, promised: ballot, ...acceptance } };
  return state.hard.vote;
}

function countVote(state: State, round: Round, voter: MemberId, vote: Vote, context: Context): void {
  state.highestRound = Math.max(state.highestRound, vote.promised.round);
  if (!sameBallot(vote.promised, round.ballot)) return abandon(state, context);
  if (round.value !== null) {
    if (sameBallot(vote.acceptedAt, round.ballot)) round.acceptances.add(voter);
    if (round.acceptances.size >= quorumOf(state)) learn(state, round.value, context);
    return;
  }
  if (round.promises.set(voter, vote).size < quorumOf(state)) return;
  const highest = [...round.promises.values()].reduce((a, b) => (isLower(a.acceptedAt, b.acceptedAt) ? b : a));
  round.value = highest.accepted ?? proposedConfig(state, context);
  if (round.value === null) return abandon(state, context);
  state.proposed = round.value;
  requestVotes(state, round, context);
}

/**
 * Returns the configuration that this node proposes. Null if the plan has changed since the round began, so that its
 * delay has not passed.
 */
function proposedConfig(state: State, context: Context): ClusterConfig | null {
  const { config, storage } = state.hard;
  const step = readyProposal(state)?.step;
  if (step === undefined || context.nowMs < noteIntent(state, context.nowMs)) return null;
  const next =
    step.kind === 'bootstrap'
      ? firstConfig(context.newId().slice(0, 16), state.settings.clusterSize, step.members, storage)
      : config && withStorageOf(nextConfig(config, step), state.nodes);
  const startsEmpty = step.kind === 'bootstrap' || step.kind === 'restart' || step.kind === 'destroy';
  return next !== null && startsEmpty ? withFirstRound(next, context.systemMs) : next;
}

function abandon(state: State, context: Context): void {
  const tookMs = context.nowMs - (state.round?.startedAtMs ?? context.nowMs);
  state.round = null;
  // Another proposer needs about as long as this round took.
  backOff(state.backoffs.vote, context, Math.max(RETRY_MS, tookMs), ROUND_MS_MAX);
}

function roundTimeoutMs({ backoffs }: State): number {
  return Math.min(ROUND_MS_MAX, ROUND_MS * 2 ** backoffs.vote.failures);
}

function electorateOf(state: State): readonly NodeStatus[] {
  return rosterOf(state)?.electorate ?? bootstrapElectorate(state);
}

function isInElectorate(state: State, name: NodeName): boolean {
  return electorateOf(state).some((node) => node.name === name);
}

function quorumOf({ hard: { config }, nodes, settings }: State): number {
  return config === null ? bootstrapQuorum(nodes[0], settings.looksUp) : quorumSize(config.size);
}

function epochOf({ hard }: State): number {
  return hard.config?.epoch ?? 0;
}
