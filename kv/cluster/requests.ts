/**
 * What an operator asked this node for, and the clean stop of its buckets: kept until it is done, refused or too late.
 * Requests of operators are worked off one after the other, each as steps of one configuration at a time; a bucket
 * follows every step of the cluster before the next one is taken.
 */
import type { Config, Incarnation, NodeName } from '../paxos/messages.ts';
import { quorumSize } from '../paxos/quorum.ts';
import { hasMember, hasRecord, memberNamed, vacantSeats, type ConfigStep } from './config.ts';
import {
  hasHeir,
  helloOf,
  isComplete,
  isKept,
  newcomers,
  ownBoot,
  presentMembers,
  reachableMembers,
  resizingTo,
  stateHolders,
  successors,
  votingMembers,
} from './evidence.ts';
import { seatToGiveUp } from './bucket-plan.ts';
import { force } from './force.ts';
import { explainUnfinished, isSourceOfJoiner, isSourceOfMerge, newlySeated, noteProgress } from './heirs.ts';
import { list } from './list-names.ts';
import { explainMerging, mergingMembers, type Merging } from './merging.ts';
import { cannotWrite, isGuest } from './messages/hello.ts';
import { isSeatPassing } from './passing.ts';
import { askForHellos, knowPeer, owesAnswer } from './peers.ts';
import { chainOf, newestOf } from './record/record.ts';
import {
  DONE,
  refusal,
  type ClusterEffect,
  type ClusterInput,
  type ClusterState,
  type Learn,
  type OpenRequest,
  type Request,
  type RequestAnswer,
  type StepContext,
} from './state.ts';
import { explainAbsent, explainIdle, explainNoQuorum, explainUnreachable, startText } from './absent.ts';

/** Nobody waits for the answer. */
const NOBODY = 0;
const RESUMED_MS = 15_000;

/** Until others that stop at the same time have said so: they must not all leave before anybody knows. */
const GOODBYE_MS = 100;

export function openRequest(
  state: ClusterState,
  input: ClusterInput & { kind: 'request' },
  context: StepContext,
  effects: ClusterEffect[],
  learn: Learn,
): void {
  const { id, request, until } = input;
  if (request.kind === 'force') {
    effects.push({ kind: 'answer', id, answer: force(state, request, context, effects, learn) });
    return;
  }
  const own = newestOf(state.record.system);
  if (request.kind === 'leave') {
    if (request.bucket !== null) state.leaving.add(request.bucket);
    else if (!state.isStopping) {
      state.isStopping = true;
      // its heirs; also without a seat, as one may be on its way
      if (own !== null && !isGuest(state.settings)) askForHellos(state, newcomers(state, own), context);
    }
  }
  // a dial tells what keeps it away
  if (request.kind === 'replaceMember') knowPeer(state, request.joining);
  // a node that is cut off does not know that at once, nor what the others have decided since
  if (request.kind !== 'leave' && own !== null) askForHellos(state, own.members, context);
  const knew = { seats: own?.seats ?? null, epoch: own?.epoch };
  state.requests.push({ id, request, until, sinceMs: context.now, question: state.question, ...knew });
}

/** Has a quorum spoken since it was asked for? */
function isInformed(state: ClusterState, own: Config, { question }: OpenRequest): boolean {
  const heard = reachableMembers(state, own).filter((name) => !owesAnswer(state, name, question));
  return heard.length >= quorumSize(own.seats);
}

/** Who was asked for it is gone: all who know of it go on, and the steps are the same for all. */
export function finishResize(state: ClusterState, clusterSize: number | null, { now }: StepContext): void {
  if (clusterSize === null || state.requests.some(({ request }) => request.kind === 'resize')) return;
  const request = { kind: 'resize', clusterSize } as const;
  state.requests.push({ id: NOBODY, request, until: now + RESUMED_MS, sinceMs: now, question: 0, seats: null });
}

export function withdrawRequest(state: ClusterState, id: number): void {
  const at = state.requests.findIndex((open) => open.id === id);
  if (at >= 0) state.requests.splice(at, 1);
}

/** Answers the requests that are done, impossible or too late. */
export function settleRequests(state: ClusterState, context: StepContext, effects: ClusterEffect[]): void {
  for (const open of [...state.requests]) {
    noteProgress(state, open, context);
    if (isGoodbye(state, open) && context.now < open.sinceMs + GOODBYE_MS) continue;
    const answer = outcomeOf(state, open, context.now) ?? (context.now >= open.until ? tooLate(state, open) : null);
    if (answer === null) continue;
    state.requests.splice(state.requests.indexOf(open), 1);
    for (const text of explainUnfinished(state, open, context.now))
      effects.push({ kind: 'log', code: 'cluster_error', text });
    effects.push({ kind: 'answer', id: open.id, answer });
  }
}

/**
 * A node that stops says it once for all its buckets, and again for that of the locks: others that stop give theirs
 * back only after their own. One that knows no others need not.
 */
function isGoodbye({ isStopping, peers, settings }: ClusterState, { request }: OpenRequest): boolean {
  if (request.kind !== 'leave' || peers.size === 0) return false;
  return !isStopping || request.bucket === null || request.bucket === settings.locks?.bucket;
}

/** The next step for the oldest request of an operator; null when there is none, or it cannot be taken now. */
export function requestedStep(state: ClusterState, own: Config): ConfigStep | null {
  const open = state.requests.find(
    ({ request, wasSeated }) => request.kind !== 'leave' && wasSeated !== true && !isSeated(own, request),
  );
  if (open === undefined || !haveFollowed(state, own)) return null;
  const { request } = open;
  if (request.kind === 'resize') return resizeStep(state, own, request.clusterSize);
  return request.kind === 'replaceMember' ? replaceStep(state, own, request) : null;
}

function resizeStep(state: ClusterState, own: Config, clusterSize: number): ConfigStep | null {
  if (own.seats < clusterSize) {
    // rather with somebody on the new seat: a vacant one counts against the quorum
    const [member = null] = newcomers(state, own);
    return member !== null || own.members.length >= quorumSize(own.seats + 1) ? { kind: 'grow', member } : null;
  }
  if (own.seats === clusterSize) return null;
  if (vacantSeats(own) > 0) return { kind: 'shrink', name: null };
  const reachable = reachableMembers(state, own);
  // of two neither can be stopped first: the other one could not decide anything any more
  const isOver = ({ name }: Incarnation): boolean =>
    own.seats === 2 ? name !== state.record.name : !reachable.includes(name);
  const gone = own.members.filter(isOver).at(-1);
  return gone === undefined ? null : { kind: 'shrink', name: gone.name };
}

/** The seat of one that leaves, or the seat that is kept for it. */
function replaceStep(
  state: ClusterState,
  own: Config,
  { leaving, joining }: Request & { kind: 'replaceMember' },
): ConfigStep | null {
  const member = newcomers(state, own).find((m) => m.name === joining);
  if (member === undefined) return null;
  if (memberNamed(own, leaving) !== undefined) return { kind: 'replace', member, leaving };
  return vacantSeats(own) > 0 ? { kind: 'fill', member } : null;
}

/** A replacement that needs no further step. */
function isSeated(own: Config, request: Request): boolean {
  if (request.kind !== 'replaceMember') return false;
  return memberNamed(own, request.joining) !== undefined && memberNamed(own, request.leaving) === undefined;
}

/** Null: it is still under way. */
function outcomeOf(state: ClusterState, open: OpenRequest, nowMs: number): RequestAnswer | null {
  const own = newestOf(state.record.system);
  const { request } = open;
  if (request.kind === 'leave') {
    // a node that stops has waited for all its buckets together; one that was started again waits no more
    const hasWaited = request.bucket !== null && (state.isStopping || !state.leaving.has(request.bucket));
    if (hasWaited) return DONE;
    const isAwaited = awaitsHeir(state, own) || isSeatPassing(state, own, nowMs - open.sinceMs);
    return isAwaited || mustStay(state, own, request.bucket, nowMs) ? null : DONE;
  }
  if (own === null) return null;
  const isKnown = isInformed(state, own, open);
  switch (request.kind) {
    case 'resize': {
      const { clusterSize } = request;
      const before = open.seats ?? own.seats;
      open.seats = own.seats;
      if (Math.abs(own.seats - clusterSize) > Math.abs(before - clusterSize)) {
        const other = `another resize has made it ${own.seats}, where this node knew of ${before}`;
        return refusal('resize_conflict', `resizing to ${clusterSize}: ${other}; if it is still meant, ask again`);
      }
      if (resizingTo(state) !== clusterSize) return null; // an earlier one is about to change it
      return isKnown && own.seats === clusterSize && haveFollowed(state, own, newlySeated(own)) ? DONE : null;
    }
    case 'replaceMember': {
      const { leaving, joining } = request;
      open.wasSeated ||= isSeated(own, request) && (isKnown || own.epoch !== open.epoch);
      if (!isKnown) return null;
      if (open.wasSeated && memberNamed(own, joining) === undefined)
        return refusal('no_member', `${joining} got the seat of ${leaving}, and has lost it before it voted`);
      if (open.wasSeated)
        return haveFollowed(state, own, [{ name: joining }]) && votesInAll(state, own, joining) ? DONE : null;
      if (memberNamed(own, joining) !== undefined)
        return refusal('member_already', `cannot replace ${leaving} by ${joining}: ${joining} has a seat of its own`);
      if (memberNamed(own, leaving) === undefined && vacantSeats(own) === 0)
        return refusal(
          'no_member',
          `cannot replace ${leaving} by ${joining}: ${leaving} has no seat, and none is vacant`,
        );
      return null;
    }
    case 'force':
      return null;
  }
}

/**
 * The buckets that run here have the cluster's seats, no members that it dropped, and all who have a seat vote: a step
 * is over when the next loss may come. Who cannot write is not waited for, unless it is among those `awaited`.
 */
function haveFollowed(state: ClusterState, own: Config, members: readonly { readonly name: NodeName }[] = []): boolean {
  const awaited = members.map(({ name }) => name);
  const isMerging = (name: NodeName): boolean =>
    name === state.record.name ? !state.record.active : helloOf(state, name)?.active !== true;
  if (reachableMembers(state, own).some(isMerging)) return false;
  if (!awaited.every((name) => votesInFurther(state, name))) return false;
  return [...state.running.keys()].every((bucket) => {
    const newest = newestOf(chainOf(state.record, bucket));
    if (newest === null) return true;
    const isAlike = newest.seats === own.seats && newest.members.every((m) => own.members.some((o) => o.id === m.id));
    const isLeftOut = ({ name, unwritable }: Merging): boolean => !awaited.includes(name) && unwritable === true;
    return isAlike && isComplete(state, bucket) && mergingMembers(state, own, bucket).every(isLeftOut);
  });
}

/** In the buckets that it runs, and this node does not. */
function votesInFurther(state: ClusterState, name: NodeName): boolean {
  return Object.entries(helloOf(state, name)?.buckets ?? {}).every(([bucket, { running, leaving }]) => {
    const newest = newestOf(chainOf(state.record, bucket));
    if (!running || leaving || newest === null || state.running.has(bucket)) return true;
    return votingMembers(state, bucket, newest).some((member) => member.name === name);
  });
}

/** One that is away holds up no step, but has not taken anybody's place. */
function votesInAll(state: ClusterState, own: Config, name: NodeName): boolean {
  const votesIn = (bucket: string): boolean => {
    const newest = newestOf(chainOf(state.record, bucket));
    if (newest === null || memberNamed(newest, name) === undefined) return true;
    return votingMembers(state, bucket, newest).some((member) => member.name === name);
  };
  return reachableMembers(state, own).includes(name) && [...state.running.keys()].every(votesIn);
}

/** This node stops, and its seat in the cluster can still be handed over. */
function awaitsHeir(state: ClusterState, own: Config | null): boolean {
  if (own === null || !state.isStopping || !hasRecord(own, state.record)) return false;
  return reachableMembers(state, own).length >= quorumSize(own.seats) && successors(state, own).length > 0;
}

/**
 * A bucket that stops here stays while its seat can still be given up, and until those that merge because of it have
 * done so: what this member holds may be needed for that.
 */
function mustStay(state: ClusterState, own: Config | null, bucket: string | null, nowMs: number): boolean {
  if (own === null) return false;
  if (bucket === null) return [...state.running.keys()].some((one) => mustStay(state, own, one, nowMs));
  const newest = newestOf(chainOf(state.record, bucket));
  const me = ownBoot(state, bucket);
  if (newest === null || me === null) return false;
  if (isSourceOfJoiner(state, bucket, newest, me)) return true;
  // one that has handed its seat in the cluster over holds the values until the bucket has followed
  if (!state.record.active && !stateHolders(state, own, bucket).includes(me.name)) return false;
  if (reachableMembers(state, own).length < quorumSize(own.seats)) return false;
  const q = quorumSize(newest.seats);
  const others = presentMembers(state, bucket, newest).filter((m) => m.name !== me.name);
  if (hasMember(newest, me) && isGivingUp(state, own, bucket, newest, others.length)) return true;
  const isHere = others.length + (hasMember(newest, me) ? 1 : 0) >= q;
  return (isHere && !isComplete(state, bucket)) || isSourceOfMerge(state, own, bucket, nowMs);
}

/** A seat can still be given up here: this member's own, or, when the node stops, that of another one that is away. */
function isGivingUp(state: ClusterState, own: Config, bucket: string, newest: Config, others: number): boolean {
  const q = quorumSize(newest.seats);
  if (!state.isStopping) return !isKept(state, bucket) && newest.members.length > q && others >= q;
  // a shrink that it has voted for may be decided, and leave too few without it
  const begun = chainOf(state.record, bucket).vote.config;
  if (begun !== null && begun.seats < newest.seats && seatToGiveUp(state, own, bucket, begun) !== null) return true;
  return hasHeir(state, own, newest) || (others + 1 >= q && seatToGiveUp(state, own, bucket, newest) !== null);
}

function tooLate(state: ClusterState, open: OpenRequest): RequestAnswer {
  const { request } = open;
  if (request.kind === 'leave') return DONE;
  const seats = newestOf(state.record.system)?.seats;
  const size = request.kind === 'resize' && seats !== undefined ? ` (the size is ${seats} now)` : '';
  const seconds = Math.round((open.until - open.sinceMs) / 100) / 10;
  const then = `The time is up after ${seconds} s: steps that were begun may go on, and stay${size}; for the rest ask again`;
  return refusal('timeout', `${explainRequest(state, open)}. ${then}`);
}

/** What an operator's request waits for, in words. */
export function explainRequest(state: ClusterState, open: OpenRequest): string {
  const { request } = open;
  const own = newestOf(state.record.system);
  const what = request.kind === 'resize' ? `resizing to ${request.clusterSize}` : describeReplace(request);
  if (own === null) return `${what} waits: this node knows no cluster yet`;
  const reachable = reachableMembers(state, own);
  if (reachable.length < quorumSize(own.seats))
    return `${what} waits: ${[explainNoQuorum(state, own, reachable), ...explainUnreachable(state)].join('; ')}`;
  if (!isInformed(state, own, open)) {
    const silent = reachable.filter((name) => owesAnswer(state, name, open.question));
    return `${what} waits: no quorum of the members has answered yet, nothing came from ${list(silent)}`;
  }
  if (!haveFollowed(state, own, newlySeated(own))) {
    const causes = [...state.running.keys()].flatMap(
      (bucket) => explainMerging(state, own, bucket) ?? explainIdle(state, own, bucket) ?? [],
    );
    return `${what} waits for a bucket to follow the last step${causes.map((text) => `; ${text}`).join('')}`;
  }
  if (request.kind === 'replaceMember') {
    const hello = helloOf(state, request.joining);
    if (hello === null && isSeated(own, request))
      return `${what} waits for ${request.joining}: it has a seat already, and is not connected`;
    const toStart = 'start it with a node of the cluster to join; if it runs, see its log';
    if (hello === null)
      return `${what} waits for ${request.joining}: ${explainAbsent(state, request.joining, toStart)}`;
    if (cannotWrite(hello)) return `${what} waits for ${request.joining}, which cannot write to its disk: see its log`;
    if (isSeated(own, request)) return `${what} waits until ${request.joining} votes`;
    if (newcomers(state, own).some(({ name }) => name === request.joining))
      return `${what} waits for the members to agree: if that lasts, see whether they can write to disk`;
    return `${what} waits for ${request.joining}, which had a seat before: it can take one again when everything has followed`;
  }
  const first = resizingTo(state);
  const earlier = first === null ? 'a replacement' : `resizing to ${first}`;
  if (request.kind === 'resize' && first !== request.clusterSize)
    return `${what} waits until ${earlier}, which was asked for before, is done or given up`;
  if (request.kind !== 'resize' || own.seats === request.clusterSize) return `${what} waits for other members`;
  if (own.seats < request.clusterSize) return explainGrowth(state, own, what);
  return resizeStep(state, own, request.clusterSize) === null
    ? `${what} waits for a member to stop: all ${own.members.length} are connected; stop the one that shall go`
    : `${what} waits for the votes of the members on giving up a seat: stop none meanwhile; if that lasts, see whether they can write to disk`;
}

function explainGrowth(state: ClusterState, own: Config, what: string): string {
  const reachable = reachableMembers(state, own);
  const q = quorumSize(own.seats + 1);
  if (own.members.length >= q) {
    if (reachable.length >= q)
      return `${what} waits for the votes of the members: if that lasts, see whether they can write to disk`;
    const missing = own.members.map((m) => m.name).filter((name) => !reachable.includes(name));
    const counts = `${reachable.length} are connected, ${own.seats + 1} seats need ${q}`;
    return [`${what} waits for members: ${counts}${startText(state, missing)}`, ...explainUnreachable(state)].join(
      '; ',
    );
  }
  const apart =
    own.seats === 1
      ? '. A new one that says [cluster:1/1] there is a cluster of its own: stop it, reset it, which deletes its values, and start it with the new clusterSize'
      : '';
  return (
    `${what} waits for a node to take the new seat: ${own.members.length} of ${own.seats} seats are taken, ` +
    `too few to leave one more vacant; start the new node first; if it runs, see its log${apart}`
  );
}

function describeReplace(request: Request): string {
  return request.kind === 'replaceMember' ? `replacing ${request.leaving} by ${request.joining}` : request.kind;
}
