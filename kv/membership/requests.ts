/**
 * Tracks requests to the cluster, and decides when each is finished, refused or timed out. The planner finds their
 * steps. A node works on one operator request at a time.
 */
import { hasMember } from '../paxos/transfer.ts';
import { destroyedEpoch } from '../storage/hard-state.ts';
import { clusterConditions } from './conditions.ts';
import { forcedConfig, withFirstRound, withStorageOf } from './config.ts';
import { nodesServing } from './ephemeral.ts';
import { refusal } from './error-messages.ts';
import { describeConditions } from './log-messages.ts';
import type { NodeStatus } from './messages.ts';
import { areAllInformed } from './peers.ts';
import { blockedBy, isProposal } from './planner.ts';
import { byName, isGuest, memberOf, namesOf, type Roster } from './roster.ts';
import {
  canSave,
  learn,
  rosterOf,
  type ClusterRequest,
  type Context,
  type Input,
  type OpenRequest,
  type RequestAnswer,
  type State,
} from './state.ts';

/** How long a stopping node waits for a handover that makes no progress. */
const HANDOVER_MS = 15_000;
const PENDING = 'pending';

type Outcome = RequestAnswer | typeof PENDING;

export function openRequest(state: State, input: Input & { kind: 'request' }, { nowMs }: Context): void {
  const { id, request, timeoutMs } = input;
  state.isStopping ||= request.kind === 'leave';
  state.question += 1;
  state.requests.push({ id, request, sinceMs: nowMs, untilMs: nowMs + timeoutMs, epoch: null, progress: '' });
}

export function closeRequest({ requests }: State, id: number): void {
  const index = requests.findIndex((open) => open.id === id);
  if (index >= 0) requests.splice(index, 1);
}

/** The request that the planner works on. It must have been checked against up-to-date statuses. */
export function currentRequest({ requests }: Pick<State, 'requests'>): ClusterRequest | null {
  const open = requests.find(({ request }) => request.kind !== 'leave' && request.kind !== 'force');
  return open?.epoch == null ? null : open.request;
}

export function settleRequests(state: State, context: Context): void {
  for (const open of [...state.requests]) {
    // A resize without a quorum may have to be refused at once.
    const isInformed = areAllInformed(state) && (state.nodes[0].seesQuorum || open.request.kind === 'resize');
    if (open.epoch === null && isInformed) open.epoch = state.hard.config?.epoch ?? null;
    const { hard } = state;
    let outcome = outcomeOf(state, open, context);
    if (outcome === PENDING && context.nowMs >= open.untilMs) outcome = timedOut(state, open, context);
    // A forced configuration is reported only after it has been saved.
    if (state.hard !== hard) return;
    if (outcome === PENDING) continue;
    closeRequest(state, open.id);
    context.effects.push({ kind: 'answer', id: open.id, answer: outcome });
  }
}

function outcomeOf(state: State, open: OpenRequest, context: Context): Outcome {
  const { request, epoch } = open;
  if (request.kind === 'leave') return leaveOutcome(state, open, context);
  if (request.kind === 'force') return forceOutcome(state, open, request, context);
  const roster = rosterOf(state);
  if (roster === null || epoch === null) return PENDING;
  if (request.kind === 'resize') return resizeOutcome(state, roster, request);
  if (roster.electorate.length < roster.quorum) return PENDING;
  return request.kind === 'replaceMember'
    ? replaceOutcome(roster, request)
    : destroyOutcome(state, roster, request.bucket, epoch);
}

function resizeOutcome(state: State, roster: Roster, request: ClusterRequest & { kind: 'resize' }): Outcome {
  if (request !== currentRequest(state)) return PENDING;
  const { size, goal } = roster.config;
  const hasQuorum = roster.electorate.length >= roster.quorum;
  if (state.settings.isLocal && request.clusterSize > 1) return refusal('local_cannot_grow', {});
  if (goal !== undefined)
    return goal === request.clusterSize && blockedBy(state.plan) === 'new_node_needed' ? null : PENDING;
  if (size === 2 && request.clusterSize === 1 && !hasQuorum)
    return refusal('shrink_needs_both', { nodes: namesOf(roster.membersThatAre('missing', 'failed')) });
  return hasQuorum && size === request.clusterSize && roster.nodesThatAre('behind').length === 0 ? null : PENDING;
}

function replaceOutcome(roster: Roster, { leaving, joining }: ClusterRequest & { kind: 'replaceMember' }): Outcome {
  const [before, after] = [roster.memberNamed(leaving), roster.memberNamed(joining)];
  if (after === undefined)
    return before === undefined && roster.vacancies === 0 ? refusal('not_a_member', { leaving }) : PENDING;
  if (before !== undefined) return refusal('already_a_member', { leaving, joining });
  return roster.standingOf(after) === 'complete' ? null : PENDING;
}

function destroyOutcome({ proposed }: State, roster: Roster, bucket: string, sinceEpoch: number): Outcome {
  const { config } = roster;
  if (destroyedEpoch(config, bucket) > sinceEpoch)
    return roster.electorate.every(({ epoch }) => epoch >= config.epoch) ? null : PENDING;
  // A refusal promises that the keys stay, but a step that has been proposed cannot be withdrawn.
  if (proposed !== null && destroyedEpoch(proposed, bucket) > config.epoch) return PENDING;
  const nodes = namesOf(nodesServing(roster, bucket));
  return nodes.length > 0 ? refusal('bucket_running', { bucket, nodes }) : PENDING;
}

/**
 * Advances a request for a forced reset. This node takes the step alone. It waits first, so that lock holders on
 * partitioned nodes have stopped (10.8).
 */
function forceOutcome(
  state: State,
  open: OpenRequest,
  request: ClusterRequest & { kind: 'force' },
  context: Context,
): Outcome {
  const roster = rosterOf(state);
  if (roster === null) return refusal('force_without_cluster', {});
  if (open.progress === String(roster.config.resetEpoch)) return null;
  const members = roster.nodes.filter((node) => request.members.includes(node.name) && !isGuest(node));
  const refused = forceRefusal(state, roster, request, members);
  if (refused !== null || context.nowMs < open.sinceMs + state.settings.leaseMs) return refused ?? PENDING;
  const config = forcedConfig(roster.config, members.sort(byName).map(memberOf), context.random());
  open.progress = String(config.epoch);
  learn(state, withFirstRound(withStorageOf(config, members), context.systemMs), context);
  return PENDING;
}

function forceRefusal(
  state: State,
  roster: Roster,
  request: ClusterRequest & { kind: 'force' },
  members: NodeStatus[],
): RequestAnswer {
  const { cluster, size, storage } = roster.config;
  const names = request.members;
  if (cluster !== request.cluster)
    return refusal('force_wrong_cluster', { expected: cluster, received: request.cluster });
  if (names.length === 0 || names.length > size || new Set(names).size < names.length)
    return refusal('force_invalid_members', { limit: size });
  const suitable = namesOf(members.filter((node) => node.storage === 'disk' || storage === 'memory'));
  const absent = names.filter((name) => !suitable.includes(name));
  if (absent.length > 0) return refusal('force_not_connected', { nodes: absent });
  const unable = new Set([
    ...members.filter(({ trouble }) => trouble !== null),
    ...(canSave(state) ? [] : [state.nodes[0]]),
  ]);
  if (unable.size > 0) return refusal('force_disk_unusable', { nodes: namesOf([...unable]) });
  const holders = roster.nodesThatAre('complete');
  const isEmpty = holders.length > 0 && members.every(({ syncedEpoch }) => syncedEpoch === 0);
  return isEmpty ? refusal('force_discards_all', { nodes: namesOf(holders) }) : null;
}

/** Delays a shutdown while the node takes part in a state transfer, or may be needed as its source. */
function leaveOutcome(state: State, open: OpenRequest, { nowMs }: Context): Outcome {
  const {
    plan,
    round,
    nodes,
    hard: { config, id },
  } = state;
  const isInvolved = config !== null && [config, config.prev ?? config].some((one) => hasMember(one, id));
  const isTransferring = isProposal(plan) ? plan.copiesFirst : blockedBy(plan) === 'catching_up';
  if (round === null && !(isInvolved && isTransferring)) return null;
  const progress = JSON.stringify([config?.epoch, nodes.map(({ copiedKeys }) => copiedKeys)]);
  if (progress !== open.progress) Object.assign(open, { progress, untilMs: nowMs + HANDOVER_MS });
  return PENDING;
}

function timedOut(state: State, open: OpenRequest, { effects }: Context): RequestAnswer {
  const why = describeConditions(clusterConditions(state)).join(' ') || 'The members have not answered.';
  if (open.request.kind !== 'leave')
    return refusal('request_timeout', { timeoutMs: Math.round(open.untilMs - open.sinceMs), why });
  effects.push({ kind: 'log', event: { code: 'handover_timed_out', detail: why } });
  return null;
}
