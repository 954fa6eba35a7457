/**
 * What this node could propose now for a bucket, and whether it may: founding, fresh start, and the steps by which a
 * bucket follows restarts, clean stops and the configuration of the cluster. Pure functions of the state.
 *
 * - A step is offered only when `mergeSize` members vote in the present configuration: offered earlier it is still
 *   safe, but may block for good, as nobody would be left to merge from. And when a quorum of the new one is in reach,
 *   or the step brings one nearer.
 * - A joiner proposes its own seat, a node that stops gives up its own; everything else is for the members in turn.
 */
import type { Config, Incarnation, NodeName } from '../paxos/messages.ts';
import { quorumSize } from '../paxos/quorum.ts';
import {
  ConfigStepError,
  hasMember,
  hasRecord,
  memberNamed,
  mergeSize,
  nextConfig,
  resetOf,
  resetsOf,
  staysUniform,
  stepBetween,
  vacantSeats,
  type ConfigStep,
} from './config.ts';
import {
  awayMembers,
  bucketRunners,
  bucketThere,
  canTakeOver,
  everyStateIsGone,
  hasHeir,
  helloOf,
  idleSurvivors,
  isHalfForgotten,
  isKept,
  isLeaving,
  isRemoved,
  ownBoot,
  presentMembers,
  reachableMembers,
  salvagers,
  stateHolders,
  survivors,
  votingMembers,
} from './evidence.ts';
import { mergingMembers } from './merging.ts';
import { chainOf, newestOf, wasAlwaysAlone, type ChainName } from './record/record.ts';
import type { ClusterState, Plan } from './state.ts';

/** A founding waits a little, so that nodes that are started together are founders together. */
const FOUNDING_DELAY_MS = 60;
/** ... and longer for a node that is connected and has not started the bucket yet. */
const PATIENCE_MS = 500;
/** Until what is left of a bucket is all that there is. */
const SALVAGE_MS = 10_000;
const TURN_MS = 150;
/** A node that takes or gives up its own seat goes first. */
const OTHERS_MS = 300;
/** A node that was stopped is expected back within that time; then the others merge, so that fewer of them suffice. */
export const BACK_SOON_MS: number = 20_000;
/** Whoever began a step has that long to finish it: longer than an attempt takes, and the pause before the next. */
const BEGUN_MS = 4000;
/** Whoever is to take a seat over does it first. */
const HEIR_MS = 3000;

export function foundingDelayMs(nodes: number): number {
  return nodes === 1 ? 0 : FOUNDING_DELAY_MS;
}

/** The plan for a bucket that runs here; null when there is nothing to do, or nothing that could be done. */
export function planForBucket(state: ClusterState, own: Config, bucket: string): Plan | null {
  const newest = newestOf(chainOf(state.record, bucket));
  const runners = bucketRunners(state, own, bucket);
  const turn = runners.filter((m) => m.name < state.record.name).length * TURN_MS;
  const isWorthWaiting = runners.length < reachableMembers(state, own).length;
  const delayMs = (isWorthWaiting ? PATIENCE_MS : foundingDelayMs(own.seats)) + turn;
  const members = runners.slice(0, own.seats);
  if (newest === null) {
    return members.length >= quorumSize(own.seats)
      ? { chain: bucket, step: { kind: 'found', members }, delayMs }
      : null;
  }
  if (resetsOf(newest) < resetsOf(own)) {
    return members.length > 0 && idleSurvivors(state, own, bucket).length === 0
      ? {
          chain: bucket,
          step: { kind: 'force', members: forcedMembers(state, own, bucket), ...resetOf(own) },
          delayMs: delayMs + holdersGoneMs(state, bucket),
        }
      : null;
  }
  if (everyStateIsGone(state, own, bucket)) {
    const fresh = runners.slice(0, newest.seats);
    return fresh.length >= quorumSize(newest.seats)
      ? { chain: bucket, step: { kind: 'fresh', members: fresh }, delayMs: delayMs + holdersGoneMs(state, bucket) }
      : null;
  }
  if (isHalfForgotten(state, own, bucket, newest)) {
    const members = holdersFirst(state, own, bucket, salvagers(state, own, bucket));
    return members.length >= quorumSize(newest.seats)
      ? {
          chain: bucket,
          step: { kind: 'salvage', members: members.slice(0, newest.seats) },
          delayMs: Math.max(SALVAGE_MS, holdersGoneMs(state, bucket)) + turn,
        }
      : null;
  }
  const begun = begunPlan(state, bucket, turn);
  const wish = wishes(state, own, bucket, newest).find(({ step }) => isOfferable(state, bucket, newest, step));
  const planOf = ({ afterMs, ...rest }: Wish): Plan => ({
    ...rest,
    chain: bucket,
    delayMs: afterMs === 0 ? 0 : afterMs + turn,
  });
  return soonerOf(
    wish === undefined ? null : planOf(wish),
    begun !== null && isOfferable(state, bucket, newest, begun.step) ? begun : null,
  );
}

/** Of those without values only as many as a quorum needs: with more the bucket kept more seats than its cluster. */
function forcedMembers(state: ClusterState, own: Config, bucket: string): readonly Incarnation[] {
  const holders = stateHolders(state, own, bucket);
  return holdersFirst(state, own, bucket, survivors(state, own, bucket))
    .slice(0, own.members.length)
    .filter(({ name }, place) => holders.includes(name) || place < quorumSize(own.seats));
}

function holdersFirst(state: ClusterState, own: Config, bucket: string, all: readonly Incarnation[]): Incarnation[] {
  const holders = stateHolders(state, own, bucket);
  const rank = ({ name }: Incarnation): number => (holders.includes(name) ? 0 : 1);
  return all.toSorted((a, b) => rank(a) - rank(b));
}

/** A node without a seat may outlive all members, and its holders have to stop first (PROTOCOL.md, 10.11). */
function holdersGoneMs({ settings: { locks }, record }: ClusterState, bucket: string): number {
  return bucket === locks?.bucket && !wasAlwaysAlone(record) ? locks.takeoverMs : 0;
}

export type StepPlan = Plan & { readonly step: ConfigStep };

/**
 * What this node voted for and nobody has finished: whoever began it is gone, or wants it no more. It may be decided
 * already, and if not, the next step of anybody would find it, however long after. Steps that lose something are only
 * for those who see the reason for them.
 */
export function begunPlan(state: ClusterState, chain: ChainName, turn: number): StepPlan | null {
  const { configs, vote } = chainOf(state.record, chain);
  const newest = configs.at(-1);
  const begun = vote.config;
  if (newest === undefined || begun === null || begun.fresh === true || begun.forced === true) return null;
  const step = stepBetween(newest, begun);
  return step === null ? null : { chain, step, delayMs: BEGUN_MS + turn };
}

export function soonerOf<P extends Plan>(a: P | null, b: P | null): P | null {
  return a === null || (b !== null && b.delayMs < a.delayMs) ? b : a;
}

function isOfferable(state: ClusterState, bucket: string, newest: Config, step: ConfigStep): boolean {
  if (votingMembers(state, bucket, newest).length < newest.mergeSize) return false;
  try {
    const next = nextConfig(newest, step);
    const present = presentMembers(state, bucket, next).length;
    // while uniform, fewer than a quorum may hold everything: then seats are filled one by one until there is a quorum
    // again
    return present >= quorumSize(next.seats) || present > presentMembers(state, bucket, newest).length;
  } catch (error) {
    if (error instanceof ConfigStepError) return false;
    throw error;
  }
}

interface Wish extends Pick<Plan, 'awaitsHeir' | 'countsOn'> {
  readonly step: ConfigStep;
  /** 0: this node's own affair, at once. */
  readonly afterMs: number;
}

function wishes(state: ClusterState, own: Config, bucket: string, newest: Config): readonly Wish[] {
  const ours = ownWish(state, own, bucket, newest);
  return [...(ours === null ? [] : [ours]), ...commonWishes(state, own, bucket, newest)];
}

/** This node's own seat: taken when it has none, given up when it stops. */
function ownWish(state: ClusterState, own: Config, bucket: string, newest: Config): Wish | null {
  const me = ownBoot(state, bucket);
  if (me === null) return null;
  if (hasMember(newest, me)) {
    const name = state.isStopping ? seatToGiveUp(state, own, bucket, newest) : isKept(state, bucket) ? null : me.name;
    return name !== null && isLeaving(state, bucket) ? { step: { kind: 'vacate', name }, afterMs: 0 } : null;
  }
  if (!hasRecord(own, me) || isLeaving(state, bucket) || isRemoved(state, bucket, me)) return null;
  if (memberNamed(newest, me.name) !== undefined) return { step: { kind: 'replace', member: me }, afterMs: 0 };
  const all = newest.members.filter((m) => !hasRecord(own, m));
  const departed = all.find(({ name }) => !awaitsJoiner(state, own, bucket, newest, name));
  // also where seats are to go: fewer of them may have no quorum without this node
  if (departed !== undefined) return { step: { kind: 'replace', member: me, leaving: departed.name }, afterMs: 0 };
  if (all.length > 0) return null;
  if (newest.members.length < Math.min(newest.seats, own.seats))
    return { step: { kind: 'fill', member: me }, afterMs: 0 };
  return newest.seats < own.seats ? { step: { kind: 'grow', member: me }, afterMs: 0 } : null;
}

/**
 * Seats change hands one after the other: who has left the cluster and still votes keeps its own while another member
 * merges. Else that one would begin again, its source would leave, and too few would vote meanwhile. One that cannot
 * merge beside a quorum gives up by itself (late.ts).
 */
function awaitsJoiner(state: ClusterState, own: Config, bucket: string, newest: Config, departed: NodeName): boolean {
  const voting = votingMembers(state, bucket, newest);
  if (voting.length < quorumSize(newest.seats) || !voting.some(({ name }) => name === departed)) return false;
  const seated = presentMembers(state, bucket, newest).map(({ name }) => name);
  return mergingMembers(state, own, bucket).some(
    ({ name, unwritable }) => seated.includes(name) && unwritable !== true,
  );
}

/**
 * A node that stops keeps its seat: it is expected back soon, and the others need not merge for that. Where so many
 * others are away that those who stay could not give back what is lost, it gives up the seat of one of them, so that
 * fewer suffice; no sooner, since whoever is away may still hold what a member that stays does not. So one that stops
 * as well goes first, and one that only cannot be reached keeps its seat unless those who stay suffice without it.
 */
export function seatToGiveUp(state: ClusterState, own: Config, bucket: string, newest: Config): NodeName | null {
  if (isKept(state, bucket)) return null;
  const away = awayMembers(state, bucket, newest);
  const staying = newest.members.length - 1 - away.length;
  const isEnough = staying >= newest.mergeSize || newest.members.length <= quorumSize(newest.seats);
  // where all stop they would merge only to end
  const allStop = staying === 0 && away.every(({ name }) => helloOf(state, name)?.stopping === true);
  if (allStop || isEnough || hasHeir(state, own, newest)) return null;
  const leaving = away.find(({ name }) => helloOf(state, name)?.stopping === true);
  if (leaving !== undefined) return leaving.name;
  const [lost] = away;
  if (lost === undefined) return null;
  return staying >= nextConfig(newest, { kind: 'vacate', name: lost.name }).mergeSize ? lost.name : null;
}

/** Has a node of that name, with a new folder, got its seat in the cluster? Then that is its heir in the bucket. */
function hasNamesake(state: ClusterState, own: Config, newest: Config, name: NodeName): boolean {
  const seated = memberNamed(own, name);
  return seated !== undefined && !hasRecord(newest, seated) && canTakeOver(helloOf(state, name));
}

/**
 * One seat fewer, or one more that is vacant, can leave those who stay too few to give the values back to those who are
 * away, or about to be. Then it waits for these.
 */
function resizeWish(state: ClusterState, own: Config, bucket: string, newest: Config, step: ConfigStep): Wish {
  const name = step.kind === 'shrink' ? step.name : null;
  const away = awayMembers(state, bucket, newest).map((m) => m.name);
  if (isLeaving(state, bucket)) away.push(state.record.name);
  const needed = mergeSize(newest.seats + (step.kind === 'shrink' ? -1 : 1));
  const isAway = name !== null && away.includes(name);
  const needsNoMore = name === null && (needed <= mergeSize(newest.seats) || staysUniform(newest));
  const losesNobody = isAway && !isOnlyUnheard(state, name);
  if (needsNoMore || losesNobody || isKept(state, bucket)) return { step, afterMs: TURN_MS };
  const staying = newest.members.map((m) => m.name).filter((one) => one !== name && !away.includes(one));
  // the unheard one may be dead: then those who stop can hand over only among fewer seats
  const waits = staying.length < needed && !(isAway && isHandingOver(state, own, bucket, newest));
  if (waits) return { step, afterMs: BACK_SOON_MS };
  return { step, afterMs: TURN_MS, countsOn: { names: staying, count: Math.min(needed, staying.length) } };
}

/** A member that stops is known to wait still: this one, since it plans, or one that has given its seat to an heir. */
function isHandingOver(state: ClusterState, own: Config, bucket: string, newest: Config): boolean {
  const hasRetired = (m: Incarnation): boolean => !hasRecord(own, m) && helloOf(state, m.name)?.stopping === true;
  return state.isStopping || (hasHeir(state, own, newest) && presentMembers(state, bucket, newest).some(hasRetired));
}

/** It went without a word, and may be back in a moment with all that it held. */
function isOnlyUnheard(state: ClusterState, name: NodeName): boolean {
  return name !== state.record.name && helloOf(state, name) === null && state.peers.get(name)?.hasLeft !== true;
}

/** Unlike a shrink, a vacate leaves as many to be needed as before: so one member that is away is reason enough. */
function holdsUpVacate(state: ClusterState, own: Config, bucket: string, newest: Config, name: NodeName): boolean {
  const away = awayMembers(state, bucket, newest).map((m) => m.name);
  // one that is away itself may be back in a moment: that counts where those who stay are too few without it
  if (away.includes(name)) return away.length > 1 && newest.members.length - away.length < newest.mergeSize;
  // this node is about to be away too; but while it stays for an heir it has only the time of a hand-over
  return away.length > 0 || (name !== state.record.name && state.isStopping && !hasHeir(state, own, newest));
}

/** What any member may propose: the bucket follows the cluster, and gives up seats of those that do not need them. */
function commonWishes(state: ClusterState, own: Config, bucket: string, newest: Config): readonly Wish[] {
  const wished: Wish[] = [];
  const departed = newest.members.filter((m) => !hasRecord(own, m)).map((m) => m.name);
  if (newest.seats > own.seats) {
    const names: readonly (NodeName | null)[] = vacantSeats(newest) > 0 ? [null] : departed;
    const shrinks = names.map((name) => resizeWish(state, own, bucket, newest, { kind: 'shrink', name }));
    wished.push(...shrinks.sort((a, b) => a.afterMs - b.afterMs));
  }
  if (newest.seats < own.seats) wished.push(resizeWish(state, own, bucket, newest, { kind: 'grow', member: null }));
  const soon = (name: NodeName): Omit<Wish, 'step'> =>
    hasHeir(state, own, newest) || hasNamesake(state, own, newest, name)
      ? { afterMs: HEIR_MS, awaitsHeir: true }
      : { afterMs: OTHERS_MS };
  for (const name of departed) {
    if (awaitsJoiner(state, own, bucket, newest, name)) continue;
    const isNeeded = holdsUpVacate(state, own, bucket, newest, name);
    wished.push({ step: { kind: 'vacate', name }, ...(isNeeded ? { afterMs: BACK_SOON_MS } : soon(name)) });
  }
  const keepsSeats = isKept(state, bucket);
  for (const member of newest.members) {
    const there = bucketThere(state, bucket, member);
    const step: ConfigStep = { kind: 'vacate', name: member.name };
    if (there === undefined) {
      const hasLeft = state.peers.get(member.name)?.hasLeft === true;
      if (hasLeft && !keepsSeats && newest.members.length > quorumSize(newest.seats))
        wished.push({ step, afterMs: BACK_SOON_MS });
      continue;
    }
    if (there.leaving && !keepsSeats && helloOf(state, member.name)?.stopping !== true)
      wished.push({ step, ...soon(member.name) });
    else if (!there.running && there.boot > member.boot) wished.push({ step, afterMs: BACK_SOON_MS });
  }
  return wished;
}
