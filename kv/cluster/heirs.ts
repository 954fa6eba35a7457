/** Who gets the seat of a member that stops or is gone, and how long one that stops stays for that. */
import { checkIntervalMs } from '../../runtime/internal.ts';
import { isZero } from '../paxos/ballot.ts';
import type { Config, Incarnation, NodeName } from '../paxos/messages.ts';
import { hasMember, hasRecord, memberNamed } from './config.ts';
import {
  bucketThere,
  canTakeOver,
  connectedHellos,
  helloOf,
  isKept,
  ownBoot,
  presentMembers,
  successors,
  votingMembers,
} from './evidence.ts';
import { mergingMembers, type Merging } from './merging.ts';
import { cannotWrite, isGuest, type Hello } from './messages/hello.ts';
import { bucketsThatList, chainOf, epochOf, isRetired, newestOf } from './record/record.ts';
import type { ClusterState, OpenRequest, Peer, StepContext } from './state.ts';

/** For how long a node that stops stays when its heir gets no further: longer when all has been slow so far. */
const HAND_OVER_MS = 15_000;
const HAND_OVER_MS_MAX = 60_000;
/** From when a silent node is noticed until the others have got on without it. */
const NEXT_STEP_MS = 5000;

/**
 * Nodes without a seat; first those that run most of the buckets that run here, as only they can take values over; and
 * among them those with a disk for what is on one here.
 */
export function heirs(state: ClusterState, own: Config): readonly Incarnation[] {
  const buckets = [...state.running.keys()];
  const running = (one: Incarnation): string[] => buckets.filter((bucket) => bucketThere(state, bucket, one)?.running);
  const onDisk = (one: Incarnation): string[] =>
    running(one).filter((bucket) => isKept(state, bucket) && bucketThere(state, bucket, one)?.onDisk);
  return successors(state, own).toSorted(
    (a, b) => running(b).length - running(a).length || onDisk(b).length - onDisk(a).length,
  );
}

/**
 * A member stops or is lost, and this node may get its seat. It saves its record once more, which the answer waits for:
 * if that fails its Hello says so, and the seat is not given to a node that could not take it.
 */
export function tryDisk(state: ClusterState, member: NodeName): void {
  const own = newestOf(state.record.system);
  const isHeir = own !== null && !hasRecord(own, state.record) && !isGuest(state.settings) && !state.isStopping;
  if (isHeir && state.unsaved === null && memberNamed(own, member) !== undefined) state.record = { ...state.record };
}

/**
 * Does who got the seat of this boot still merge? The others would do for that, but then none of them may be lost, and
 * a deploy stops the next one as soon as this one is gone.
 */
export function isSourceOfJoiner(state: ClusterState, bucket: string, newest: Config, me: Incarnation): boolean {
  const { prev } = newest;
  if (prev === null || !hasMember(prev, me) || hasMember(newest, me)) return false;
  const voting = votingMembers(state, bucket, newest);
  return presentMembers(state, bucket, newest).some((m) => !hasMember(prev, m) && !voting.includes(m));
}

/**
 * Does a member take the bucket over, or is it about to, that may need what this one holds? Where too few vote for
 * that, no staying helps.
 */
export function isSourceOfMerge(state: ClusterState, own: Config, bucket: string, nowMs: number): boolean {
  const newest = newestOf(chainOf(state.record, bucket));
  if (newest === null || votingMembers(state, bucket, newest).length < newest.mergeSize) return false;
  const isAwaited = ({ gotOnAt }: Peer): boolean => nowMs < gotOnAt + HAND_OVER_MS;
  return mergersOf(state, own, bucket).length > 0 || yetToStart(state, own, bucket).some(isAwaited);
}

/**
 * A program may be ready, and so have this one stopped, before it starts its own trees: one that has just got a seat,
 * or was started again and has forgotten the values.
 */
function yetToStart(state: ClusterState, own: Config, bucket: string): readonly Peer[] {
  const { configs } = chainOf(state.record, bucket);
  const isIn = (some: readonly Config[], member: Incarnation): boolean => some.some((one) => hasRecord(one, member));
  const isNew = (member: Incarnation): boolean => newlySeated(own).includes(member) && !isIn(configs, member);
  const hasForgotten = (member: Incarnation): boolean => !isKept(state, bucket) && isIn(configs.slice(-2), member);
  const isExpected = (member: Incarnation): boolean =>
    bucketThere(state, bucket, member)?.running === false && (isNew(member) || hasForgotten(member));
  const mayStart = ({ hello, hasRun }: Peer): boolean => canTakeOver(hello) && !hasRun.has(bucket);
  return own.members.flatMap((member) => (isExpected(member) && state.peers.get(member.name)) || []).filter(mayStart);
}

/** It starts its buckets one after the other, and the last of them is the first to be stopped here. */
export function noteStarts(peer: Peer, hello: Hello, { now }: StepContext): void {
  const runningIn = ({ buckets }: Hello): readonly (readonly [bucket: string, merged: number])[] =>
    Object.entries(buckets).flatMap(([bucket, { running, merged }]) => (running ? [[bucket, merged] as const] : []));
  const running = runningIn(hello);
  if (peer.hello === null) peer.hasRun.clear();
  if (peer.hello === null || JSON.stringify(runningIn(peer.hello)) !== JSON.stringify(running)) peer.gotOnAt = now;
  for (const [bucket] of running) peer.hasRun.add(bucket);
}

/** Without those that their disks hold up: a seat is taken by a save of the boot record. */
function mergersOf(state: ClusterState, own: Config, bucket: string): readonly Merging[] {
  const getsOn = ({ name, unwritable }: Merging): boolean =>
    unwritable !== true && helloOf(state, name)?.unsaved !== true;
  return mergingMembers(state, own, bucket).filter(getsOn);
}

export function newlySeated({ members, prev }: Config): readonly Incarnation[] {
  return members.filter((member) => prev !== null && !hasMember(prev, member));
}

/** It was stopped here before the node, as with a tree of the application; who runs it now cannot get its values. */
function isLeftBehind(state: ClusterState, own: Config, bucket: string): boolean {
  const { configs } = chainOf(state.record, bucket);
  const isHolder = (config: Config | null): boolean => config !== null && hasRecord(config, state.record);
  const isWanted = own.members.some((member) => bucketThere(state, bucket, member)?.running === true);
  // the last that listed this node, or the one after that
  const last = configs.findLast((config) => isHolder(config) || isHolder(config.prev));
  if (last === undefined || state.running.has(bucket) || !isWanted) return false;
  if (last.fresh === true && isHolder(last.prev)) return true;
  return (
    last === configs.at(-1) &&
    hasRecord(last, state.record) &&
    presentMembers(state, bucket, last).length < last.mergeSize
  );
}

/** What the log is to say of a hand-over that was not finished when this node stops. */
export function explainUnfinished(state: ClusterState, open: OpenRequest, nowMs: number): readonly string[] {
  const { record, running, unsaved } = state;
  const own = newestOf(record.system);
  if (own === null || open.request.kind !== 'leave') return [];
  if (open.request.bucket !== null) return state.isStopping ? [] : explainUnstarted(state, own, open.request.bucket);
  // somebody got its seat: these buckets still count on what it holds
  if (isRetired(record)) {
    const counting = [...running.keys()].filter((bucket) => isCountedOn(state, bucket));
    const stopped = [...state.leaving].filter((bucket) => isLeftBehind(state, own, bucket));
    return [...counting.map((one) => unfinishedText(state, one)), ...stopped.map((one) => stoppedText(state, one))];
  }
  const [heir] = heirs(state, own);
  if (!hasRecord(own, record)) return [];
  const stops = `${record.name} stops without a hand-over`;
  if (heir === undefined) {
    const wouldBe = connectedHellos(state).filter((h) => !isGuest(h) && !h.stopping && !memberNamed(own, h.name));
    const full = wouldBe.filter(cannotWrite).map(({ name }) => `${stops}, as ${name} cannot write to its disk`);
    return [...full.slice(0, 1), ...[...running.keys()].flatMap((bucket) => explainUnstarted(state, own, bucket))];
  }
  if (unsaved !== null) return [`${stops}, as it cannot save its boot record`];
  return nowMs >= open.until ? [`${stops}: the members did not agree in time to give its seat to ${heir.name}`] : [];
}

/**
 * A large store takes its time, and so do members that stop together and hand over one after the other: a node or a
 * bucket that stops, and is needed, stays as long as the others get on.
 */
export function noteProgress(state: ClusterState, open: OpenRequest, { now }: StepContext): void {
  const own = newestOf(state.record.system);
  const { request } = open;
  if (own === null || request.kind !== 'leave') return;
  const buckets = request.bucket === null ? [...state.running.keys()] : [request.bucket];
  const merging = buckets.flatMap((bucket) => mergersOf(state, own, bucket));
  const handsOver = isStop(open) && (isRetired(state.record) || successors(state, own).length > 0);
  if (merging.length === 0 && !handsOver) {
    const late = buckets.flatMap((bucket) => yetToStart(state, own, bucket)).map(({ gotOnAt }) => gotOnAt);
    if (late.length === 0) return;
    const awaitedUntil = Math.min(Math.max(...late) + HAND_OVER_MS, open.sinceMs + HAND_OVER_MS_MAX);
    // the patience with a merge ends with that
    open.until = Math.max(open.progress === undefined ? open.until : now, awaitedUntil);
    return;
  }
  // each of these takes a save, which may take seconds; and none changes for ever, as ballots may
  const chains = [state.record.system, ...buckets.map((bucket) => chainOf(state.record, bucket))];
  const steps = chains.map((chain) => [epochOf(chain), isZero(chain.vote.promised), chain.vote.config === null]);
  const progress = JSON.stringify([steps, merging]);
  // one that has gone silent holds up all others until that is noticed
  const { silenceMs = 0 } = state.settings;
  const noticedMs = silenceMs + checkIntervalMs(silenceMs) + NEXT_STEP_MS;
  const patienceMs = Math.min(HAND_OVER_MS_MAX, Math.max(HAND_OVER_MS, noticedMs, 4 * (now - open.sinceMs)));
  if (progress !== open.progress) open.until = now + patienceMs;
  open.progress = progress;
}

/** It waits no longer, and without this member the new one has too few to merge from. */
function explainUnstarted(state: ClusterState, own: Config, bucket: string): readonly string[] {
  const newest = newestOf(chainOf(state.record, bucket));
  const [late] = yetToStart(state, own, bucket);
  if (newest === null || late === undefined || votingMembers(state, bucket, newest).length !== newest.mergeSize)
    return [];
  const then = isKept(state, bucket) ? 'start this node again' : 'its values are lost';
  return [
    `${state.record.name} could not hand bucket ${bucket} over, as ${late.name} has not started it: if it is still needed, ${then}`,
  ];
}

function isCountedOn(state: ClusterState, bucket: string): boolean {
  const [newest, me] = [newestOf(chainOf(state.record, bucket)), ownBoot(state, bucket)];
  const isSource = newest !== null && me !== null && isSourceOfJoiner(state, bucket, newest, me);
  return isSource || bucketsThatList(state.record).includes(bucket);
}

function isStop({ request }: OpenRequest): boolean {
  return request.kind === 'leave' && request.bucket === null;
}

function unfinishedText(state: ClusterState, bucket: string): string {
  const then = isKept(state, bucket) ? 'start it again if the others wait for it' : 'what only it holds is lost';
  return `${state.record.name} stops, and bucket ${bucket} was not taken over by the node that got its seat: ${then}`;
}

function stoppedText({ record }: ClusterState, bucket: string): string {
  const remedy = 'one that is among the buckets of startQuorate runs for as long as it is needed';
  return `${record.name} could not hand bucket ${bucket} over, as that was stopped here before: ${remedy}`;
}
