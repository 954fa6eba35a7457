/**
 * The membership of one node, as a state machine without a clock or I/O. After each input it collects the statuses of
 * all nodes, runs the planner, and acts on the plan. Lost messages need no special handling: a status is sent again
 * after every reconnect, and rounds and state transfers start over.
 *
 * The invariant is that no message or plan depends on a hard state that is not yet durable (PROTOCOL.md, 8.1). If a
 * step replaces `state.hard`, the caller saves it, then performs the effects, and then steps again with a tick. If the
 * save fails, the caller drops the effects and steps with `trouble`.
 */
import type { NodeName } from '../paxos/messages.ts';
import { destroyedEpoch, withoutTables, type HardState } from '../storage/hard-state.ts';
import { driveTransfer, onTransferEvent } from './catch-up.ts';
import { addBucket, admitBuckets, expiredBucket } from './ephemeral.ts';
import type { NodeStatus, PeerMessage, Trouble } from './messages.ts';
import { isSelfOutdated, onSynced, ownReport, startOver } from './outdated.ts';
import { acceptedPeers, announce, dropFormerVoter, onDown, onStatus } from './peers.ts';
import { planNext } from './planner.ts';
import { closeRequest, currentRequest, openRequest, settleRequests } from './requests.ts';
import { namesOf, Roster } from './roster.ts';
import {
  backOff,
  canSave,
  type Backoff,
  type ClusterRequest,
  type Context,
  type Input,
  type Settings,
  type State,
} from './state.ts';
import { driveVote, onVoteReply, onVoteRequest } from './vote.ts';

/** The wait before a bootstrap. It exceeds the interval at which an existing cluster dials its initial members. */
const DISCOVERY_MS = 3000;
const REOPEN_MS = 1000;
const REOPEN_MS_MAX = 16_000;

export function createState(settings: Settings, hard: HardState, startedAt: number, context: Context): State {
  const backoff = (): Backoff => ({ failures: 0, retryAtMs: 0 });
  const state: Omit<State, 'nodes'> = {
    settings,
    startedAt,
    hard,
    marks: [],
    trouble: null,
    isOpening: false,
    hasPartialCopy: false,
    isStopping: false,
    // The start is random, because answers to an earlier process of this node may still arrive.
    question: 1 + Math.floor(context.random() * 2 ** 48),
    join: settings.join,
    discoveryFailure: null,
    unreachable: new Map(),
    peers: new Map(),
    missingSinceMs: new Map(),
    buckets: new Map(),
    requests: [],
    proposer: Math.floor(context.random() * 2 ** 53),
    highestRound: 0,
    round: null,
    proposed: null,
    intent: null,
    transfer: null,
    transfersStarted: 0,
    backoffs: { disk: backoff(), vote: backoff(), transfer: backoff() },
    plan: null,
  };
  return { ...state, nodes: [ownStatus(state, context)] };
}

export function step(state: State, input: Input, context: Context): void {
  const { hard } = state;
  apply(state, input, context);
  const isOutdated = isSelfOutdated(state, context);
  // A copy beside its running original is outdated too, but it must not join the original's cluster (8.6).
  if (isOutdated && !awaitsAnswers(state)) startOver(state, context);
  // Nothing is planned or reported on the basis of a hard state that is not durable yet.
  if (state.hard !== hard) return;
  survey(state, context);
  admitBuckets(state);
  settleRequests(state, context);
  if (state.hard !== hard) return;
  survey(state, context);
  announce(state, context);
  reopenIfDue(state, context);
  driveTransfer(state, context);
  if (canSave(state) && state.hard === hard && !isOutdated) driveVote(state, context);
}

function apply(state: State, input: Input, context: Context): void {
  switch (input.kind) {
    case 'tick':
      return;
    case 'message':
      return onMessage(state, input.from, input.message, context);
    case 'down':
      return onDown(state, input.name);
    case 'unreachable':
      state.unreachable = input.reasons;
      return;
    case 'discovered':
      return onDiscovered(state, input.names, input.failure);
    case 'bucketUp':
      return addBucket(state, input.bucket, input.isEphemeral);
    case 'bucketDown':
      return void state.buckets.delete(input.bucket);
    case 'request':
      return openRequest(state, input, context);
    case 'withdraw':
      return closeRequest(state, input.id);
    case 'opened':
      return onOpened(state, context);
    case 'synced':
      return onSynced(state);
    case 'tookOver':
      return onTookOver(state, context);
    case 'trouble':
      return onTrouble(state, input.trouble, context);
    default:
      return onTransferEvent(state, input, context);
  }
}

function onDiscovered(state: State, names: readonly NodeName[], failure: string | null): void {
  // The votes of a bootstrap count only for the list under which they were requested.
  if (state.hard.config === null && names.join() !== state.join.join()) state.round = null;
  Object.assign(state, { join: names, discoveryFailure: failure });
}

function onMessage(state: State, from: NodeName, message: PeerMessage, context: Context): void {
  if (message.kind === 'status') onStatus(state, message, context);
  else if (!state.nodes.some(({ name }) => name === from)) return;
  else if (message.kind === 'vote') onVoteRequest(state, from, message, context);
  else onVoteReply(state, from, message, context);
}

/** The node stops voting and keeps serving as a non-voting node. It learns newer configurations from its peers. */
function onTrouble(state: State, trouble: Trouble, context: Context): void {
  const { saved } = context;
  if (state.hard.copyOf !== null) return;
  if (canSave(state)) state.hard = saved.storage === 'memory' ? withoutTables(saved) : saved;
  Object.assign(state, { trouble, isOpening: false, round: null, transfer: null });
  // Ask the peers for their statuses again, in case the rollback above has discarded a newer configuration.
  state.question += 1;
  context.effects.push({ kind: 'cancelTransfer' });
  backOff(state.backoffs.disk, context, REOPEN_MS, REOPEN_MS_MAX);
}

function reopenIfDue(state: State, { nowMs, effects }: Context): void {
  const { trouble, isOpening, isStopping, backoffs } = state;
  if (trouble === null || trouble.kind === 'copied' || isOpening || isStopping || nowMs < backoffs.disk.retryAtMs)
    return;
  state.isOpening = true;
  effects.push({ kind: 'openTables' });
}

function onOpened(state: State, { effects }: Context): void {
  if (state.hard.copyOf !== null) return;
  if (state.trouble?.kind === 'failed') effects.push({ kind: 'log', event: { code: 'disk_recovered' } });
  Object.assign(state, { trouble: null, isOpening: false, hasPartialCopy: false });
}

/** The node continues as the member that the directory holds. The planner then gives that member its new name. */
function onTookOver(state: State, { saved }: Context): void {
  Object.assign(state, { hard: saved, join: [], settings: { ...state.settings, mayBootstrap: true } });
  dropFormerVoter(state, saved);
}

/** Updates the statuses and the plan. */
function survey(state: State, context: Context): void {
  const { config } = state.hard;
  const peers = acceptedPeers(state);
  const own = ownStatus(state, context);
  const observed = config === null ? {} : observeMembers(state, new Roster(config, [own, ...peers]), context.nowMs);
  state.nodes = [{ ...own, ...observed }, ...peers];
  const request = currentRequest(state);
  state.plan = planNext({
    config,
    nodes: state.nodes,
    join: state.join.filter((name) => name !== own.name),
    looksUp: state.settings.looksUp === true,
    discoveryMs: awaitsAnswers(state) ? DISCOVERY_MS : 0,
    leaseMs: state.settings.leaseMs,
    isLocal: state.settings.isLocal,
    destroy: bucketToDestroy(state, request) ?? expiredBucket(state),
  });
}

function bucketToDestroy(state: State, request: ClusterRequest | null): string | null {
  const { config } = state.hard;
  if (request?.kind !== 'destroyBucket' || config === null) return null;
  const sinceEpoch = state.requests.find((open) => open.request === request)?.epoch ?? 0;
  return destroyedEpoch(config, request.bucket) > sinceEpoch ? null : request.bucket;
}

function ownStatus(state: Omit<State, 'nodes'>, context: Context): NodeStatus {
  const { settings, startedAt, trouble, isStopping, question } = state;
  const { name, id, storage, config, syncedEpoch, lostEpoch } = state.hard;
  const request = currentRequest(state);
  const isFound = settings.looksUp === true && config === null && state.join.includes(name);
  return {
    name,
    id,
    startedAt,
    initialMembers: isFound ? state.join : settings.initialMembers,
    clusterSize: settings.clusterSize,
    mayBootstrap: settings.mayBootstrap && (isFound || settings.looksUp !== true),
    storage,
    cluster: config?.cluster ?? null,
    epoch: config?.epoch ?? 0,
    syncedEpoch,
    lostEpoch,
    log: ownReport(state, context),
    trouble,
    isStopping,
    seesQuorum: false,
    missing: [],
    overdue: [],
    request: request?.kind === 'resize' || request?.kind === 'replaceMember' ? request : null,
    copiedKeys: state.transfer?.copiedKeys ?? 0,
    buckets: [...state.buckets].flatMap(([bucket, { isServing }]) => (isServing ? bucket : [])),
    tables: context.tables,
    question,
  };
}

function observeMembers(state: State, roster: Roster, nowMs: number): Partial<NodeStatus> {
  const {
    settings: { initialMembers, replaceAfterMs },
    missingSinceMs,
  } = state;
  const known = [...namesOf(roster.nodes), ...namesOf(roster.config.members)];
  const isForming = roster.vacancies > 0 && roster.config.size <= initialMembers.length;
  const missing = namesOf(roster.membersThatAre('missing', 'failed'));
  if (isForming) missing.push(...initialMembers.filter((name) => !known.includes(name)));
  for (const name of missingSinceMs.keys()) if (!missing.includes(name)) missingSinceMs.delete(name);
  for (const name of missing) if (!missingSinceMs.has(name)) missingSinceMs.set(name, nowMs);
  const seesQuorum = roster.electorate.length >= roster.quorum;
  if (roster.standingOf(state.hard) === null) return { seesQuorum };
  const overdue = missing.filter((name) => nowMs - (missingSinceMs.get(name) as number) >= replaceAfterMs);
  return { seesQuorum, missing, overdue };
}

/** Whether a cluster, or a node that runs on the original of this directory, may not have answered yet. */
function awaitsAnswers({ settings, peers, unreachable, hard }: State): boolean {
  // Any process can dial with a wrong cookie under a node's name, so that does not show where the node is.
  const isAbsent = (name: NodeName): boolean =>
    unreachable.has(name) && unreachable.get(name) !== 'dials_with_bad_cookie';
  const isUnknown = (name: NodeName): boolean =>
    name !== hard.name && peers.get(name)?.status == null && !isAbsent(name);
  if (hard.config !== null) return hard.config.members.some(({ id, name }) => id === hard.id && isUnknown(name));
  return settings.listensFirst === true;
}

/** When the next tick is needed: soon while this node waits for a timeout of its own, rarely while all is well. */
export function tickAfterMs({ intent, round, requests, plan, trouble, peers }: State): number {
  if (intent !== null || round !== null || requests.length > 0) return 20;
  const isQuiet = plan === null && trouble === null && [...peers.values()].every(({ status }) => status !== null);
  return isQuiet ? 1000 : 200;
}
