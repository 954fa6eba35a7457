/**
 * Orders the operations of one proposer that compete for a key. These classes only decide when attempts are made, so
 * safety does not depend on them.
 *
 * - `ChangeQueue` runs the changes of a key one at a time.
 * - `Contenders` lets only one operation per key retry after a conflict.
 * - `OvertakenPuts` wakes a put that lost a collision as soon as the winner's value is chosen.
 */
import { FifoSet } from '../../../runtime/internal.ts';
import { KeyMap } from '../../key-map.ts';
import type { Acceptor } from '../../paxos/acceptor.ts';
import { attempt, hasQuorum } from '../../paxos/attempt.ts';
import { isLower, maxBallot } from '../../paxos/ballot.ts';
import type { Ballot, Key } from '../../paxos/messages.ts';
import { renewOperation, type Operation } from '../../paxos/operation.ts';
import type { Proposer, ProposerEffects } from '../../paxos/proposer-state.ts';
import { quorumSize } from '../../paxos/quorum.ts';
import type { Needs } from '../context.ts';

/** A change is skipped only if less than this share of its timeout is left. */
const SPARE_SHARE = 0.1;

/**
 * A FIFO queue of changes per key. Concurrent changes would invalidate each other's ballots, whereas consecutive
 * changes can reuse the ballot that was promised to their predecessor.
 */
export class ChangeQueue {
  /** The waiting changes of each key that has a change in flight. Null until a change waits. */
  readonly #queues: Map<Key, FifoSet<Operation> | null> = new KeyMap();
  readonly waiting: Set<Operation> = new Set();

  has(key: Key): boolean {
    return this.#queues.has(key);
  }

  /** Returns true if the change may start now. Otherwise the change waits until `next` returns it. */
  enter(operation: Operation): boolean {
    const { key } = operation;
    let queue = this.#queues.get(key);
    if (queue === undefined) {
      this.#queues.set(key, null);
      return true;
    }
    if (queue === null) this.#queues.set(key, (queue = new FifoSet()));
    queue.add(operation);
    this.waiting.add(operation);
    return false;
  }

  /**
   * Called when a change has finished. Returns the change that may start now. A change with too little time left is
   * skipped and times out, unless it is the last one. Under overload, every change would otherwise start too late.
   */
  next({ key, attempts, sentAtMs }: Operation, nowMs: number): Operation | null {
    const queue = this.#queues.get(key);
    const neededMs = attempts === 0 ? 0 : 3 * (nowMs - sentAtMs);
    for (let next = queue?.first; queue != null && next !== undefined; next = queue.first) {
      queue.delete(next);
      const { deadlineMs, sinceMs } = next;
      if (queue.size > 0 && deadlineMs - nowMs < Math.min(neededMs, SPARE_SHARE * (deadlineMs - sinceMs))) continue;
      this.waiting.delete(next);
      return next;
    }
    this.#queues.delete(key);
    return null;
  }

  /** Removes a waiting change. Returns false if the change was not waiting. */
  remove(operation: Operation): boolean {
    this.#queues.get(operation.key)?.delete(operation);
    return this.waiting.delete(operation);
  }
}

const LOST_MS_MAX = 2000;

interface Contest {
  leader: Operation;
  /** The total duration of the leader's failed attempts. */
  lostMs: number;
  /** The duration of the last failed attempt. */
  lastLostMs: number;
  readonly queue: FifoSet<Operation>;
}

const NONE: readonly Operation[] = [];

/** Reads and puts write nothing if they find a chosen value, so they can resume together. */
const canResumeTogether = ({ kind }: Operation): boolean => kind === 'read' || kind === 'put';

/** Whether the operation backs off because of a conflict: it met a higher ballot, or it found no settled value. */
export function isContending(core: Proposer, { kind, attempts, refused }: Operation): boolean {
  const hasExhaustedRereads = kind === 'read' && attempts > core.limits.rereads;
  return hasQuorum(core, core.inactive) && ((refused & ~core.inactive) !== 0 || hasExhaustedRereads);
}

/**
 * Whether the key was written or purged since `next` was promised. If another proposer has only prepared the key,
 * `next` is still tried. Its refusal takes one round trip, in which that proposer can finish its Accept. An immediate
 * Prepare would invalidate that Accept.
 */
export function isOutdated(own: Acceptor, key: Key, next: Ballot): boolean {
  const entry = own.keys.get(key);
  return isLower(next, entry === undefined ? own.lowWater : maxBallot(entry.acceptedAt, entry.lowWaterBefore));
}

/** Resumes an operation that has waited between two attempts. A read restarts, because a plain read may now suffice. */
export function resume(core: Proposer, operation: Operation, nowMs: number, out: ProposerEffects): void {
  if (operation.kind === 'read') renewOperation(operation);
  attempt(core, operation, nowMs, out);
}

/**
 * Operations on one key invalidate each other's ballots, and so do reads that meet a write in flight. Under steady load
 * none of them would finish. So the first operation that loses an attempt becomes the leader for its key, and the
 * others wait for its result.
 */
export class Contenders {
  readonly #contests: Map<Key, Contest> = new KeyMap();
  /** The queued operations that have not started. Other queued operations wait in the core, between two attempts. */
  readonly waiting: Set<Operation> = new Set();

  /**
   * Returns true if the operation may start now, as a read always may. Otherwise `leave` or `dissolve` returns it
   * later.
   */
  enter(operation: Operation): boolean {
    const contest = this.#contestOf(operation);
    if (contest === undefined || operation.kind === 'read') return true;
    contest.queue.add(operation);
    this.waiting.add(operation);
    return false;
  }

  leads(operation: Operation): boolean {
    return this.#contestOf(operation)?.leader === operation;
  }

  /**
   * Called when an operation has lost an attempt. Returns its longest backoff, or null if it must wait for its turn.
   * The backoff is the time lost so far, which grows with the round trip and with the number of competing proposers.
   */
  onLost(operation: Operation, nowMs: number, attemptMs: number): number | null {
    let contest = this.#contestOf(operation);
    if (contest === undefined)
      this.#contests.set(
        operation.key,
        (contest = { leader: operation, lostMs: 0, lastLostMs: 0, queue: new FifoSet() }),
      );
    if (contest.leader !== operation) {
      contest.queue.add(operation);
      return null;
    }
    const { lostMs } = contest;
    const tookMs = nowMs - operation.sentAtMs;
    // An attempt that waited for an unresponsive member does not measure the round trip.
    if (tookMs >= attemptMs) return lostMs;
    contest.lostMs = Math.min(LOST_MS_MAX, lostMs + tookMs);
    contest.lastLostMs = tookMs;
    return lostMs;
  }

  /** How long the last attempt took that was lost on the operation's key, or 0. */
  lastLostMs(operation: Operation): number {
    return this.#contestOf(operation)?.lastLostMs ?? 0;
  }

  /** Called when an operation has finished. Returns the operations that may continue now. */
  leave(operation: Operation): readonly Operation[] {
    const contest = this.#contestOf(operation);
    if (contest === undefined) return NONE;
    if (contest.leader !== operation) {
      this.#take(contest, [operation]);
      return NONE;
    }
    const { first } = contest.queue;
    if (first === undefined) return this.dissolve(operation);
    const next = canResumeTogether(first) ? [...contest.queue].filter(canResumeTogether) : [first];
    if (canResumeTogether(first) && next.length === contest.queue.size) return this.dissolve(operation);
    contest.leader = first;
    contest.lostMs = 0;
    return this.#take(contest, next);
  }

  /** If the operation is a leader, releases and returns all operations that wait for it. */
  dissolve(operation: Operation): readonly Operation[] {
    const contest = this.#contestOf(operation);
    if (contest?.leader !== operation) return NONE;
    this.#contests.delete(operation.key);
    return this.#take(contest, [...contest.queue]);
  }

  #contestOf({ key }: Operation): Contest | undefined {
    return this.#contests.size === 0 ? undefined : this.#contests.get(key);
  }

  #take({ queue }: Contest, operations: readonly Operation[]): readonly Operation[] {
    for (const operation of operations) {
      queue.delete(operation);
      this.waiting.delete(operation);
    }
    return operations;
  }
}

/**
 * Puts that collided with a put of another proposer, and wait until its value is chosen. They retry as soon as that is
 * certain, instead of at the end of their backoff.
 */
export class OvertakenPuts {
  readonly #shared: Needs<'acceptor'>;
  readonly #core: Proposer;
  readonly #operations: Map<Key, Operation> = new KeyMap();
  /** A put is woken only once. The core may defer it again without an attempt, which would cause an endless loop. */
  readonly #woken: WeakSet<Operation> = new WeakSet();

  constructor(shared: Needs<'acceptor'>, core: Proposer) {
    this.#shared = shared;
    this.#core = core;
  }

  add(operation: Operation): void {
    if (operation.fastCell !== null && !this.#woken.has(operation)) this.#operations.set(operation.key, operation);
  }

  delete(key: Key): void {
    this.#operations.delete(key);
  }

  /** Removes and returns the put of this key if it can retry now. */
  take(key: Key): Operation | null {
    const operation = this.#operations.get(key);
    if (operation === undefined || !hasQuorum(this.#core) || !this.#isDecided(operation)) return null;
    this.#operations.delete(key);
    this.#woken.add(operation);
    return operation.phase === 'waiting' ? operation : null;
  }

  /**
   * Whether the local acceptor has a chosen value from a ballot above the put's. With a quorum of two, a value that
   * this acceptor has is chosen, because its sender has it too. With a larger quorum, a Prepare might overtake the
   * value on its way to the other acceptors.
   */
  #isDecided({ key, ballot }: Operation): boolean {
    const own = this.#shared.acceptor?.core.keys.get(key);
    if (own === undefined || own.fast || !isLower(ballot, own.acceptedAt)) return false;
    return own.chosen || quorumSize(this.#core.config?.size ?? 0) <= 2;
  }
}
