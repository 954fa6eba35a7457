/**
 * Operations on one key refuse each other's ballots, reads too when they meet a write under way. While callers go on
 * asking, more of them come than get through, and then none does. So once an operation has lost an attempt it contends
 * alone for its proposer: the others on that key wait for its answer. This only decides when attempts are made.
 */
import { Line } from '../../../runtime/internal.ts';
import { KeyMap } from '../../key-map.ts';
import type { Acceptor } from '../../paxos/acceptor.ts';
import { attempt, hasQuorum } from '../../paxos/attempt.ts';
import { isLower, maxBallot } from '../../paxos/ballot.ts';
import type { Ballot, Key } from '../../paxos/messages.ts';
import { renewOperation, type Operation } from '../../paxos/operation.ts';
import type { Proposer, ProposerEffects } from '../../paxos/proposer-state.ts';
import { quorumSize } from '../../paxos/quorum.ts';
import type { Needs } from '../context.ts';

/** At most so much of its time is given up. */
const SPARE_SHARE = 0.1;

export class ChangeQueue {
  /** Of every key that is being changed: those that wait. */
  readonly #lines: Map<Key, Line<Operation> | null> = new KeyMap();
  readonly waiting: Set<Operation> = new Set();

  has(key: Key): boolean {
    return this.#lines.has(key);
  }

  /** True: it may begin. False: it waits for its turn. */
  enter(operation: Operation): boolean {
    const { key } = operation;
    let line = this.#lines.get(key);
    if (line === undefined) {
      this.#lines.set(key, null);
      return true;
    }
    if (line === null) this.#lines.set(key, (line = new Line()));
    line.add(operation);
    this.waiting.add(operation);
    return false;
  }

  /**
   * A change has its answer: which may begin now? Not those with too little time left, if another one waits behind
   * them: under overload each would begin just before its end, and none be done. They wait until their time is up.
   */
  next({ key, attempts, sentAtMs }: Operation, nowMs: number): Operation | null {
    const line = this.#lines.get(key);
    const neededMs = attempts === 0 ? 0 : 3 * (nowMs - sentAtMs);
    for (let next = line?.first; line != null && next !== undefined; next = line.first) {
      line.delete(next);
      const { deadlineMs, sinceMs } = next;
      if (line.size > 0 && deadlineMs - nowMs < Math.min(neededMs, SPARE_SHARE * (deadlineMs - sinceMs))) continue;
      this.waiting.delete(next);
      return next;
    }
    this.#lines.delete(key);
    return null;
  }

  /** Takes out one that waits; false when it does not. */
  remove(operation: Operation): boolean {
    this.#lines.get(operation.key)?.delete(operation);
    return this.waiting.delete(operation);
  }
}

const LOST_MS_MAX = 2000;

interface Contest {
  leader: Operation;
  /** What the leader's lost attempts have taken. */
  lostMs: number;
  readonly line: Line<Operation>;
}

const NONE: readonly Operation[] = [];

/** What finds a chosen value writes nothing, and needs nobody's turn. */
const goesTogether = ({ kind }: Operation): boolean => kind === 'read' || kind === 'put';

/** Does it back off since others are at its key: it was refused for a higher ballot, or has found no settled value? */
export function isContending(core: Proposer, { kind, attempts, refused }: Operation): boolean {
  const hasReadInVain = kind === 'read' && attempts > core.limits.rereads;
  return hasQuorum(core, core.idle) && ((refused & ~core.idle) !== 0 || hasReadInVain);
}

/**
 * Was the key written or forgotten since `next` was promised? If another one has only prepared it, that ballot is still
 * tried: its refusal takes the round trip that he needs for his Accept, which a Prepare would undo.
 */
export function isOutdated(own: Acceptor, key: Key, next: Ballot): boolean {
  const entry = own.keys.get(key);
  return isLower(next, entry === undefined ? own.floor : maxBallot(entry.acceptedAt, entry.floorBefore));
}

/** For one that has waited between two attempts. A read begins anew: a plain one may do by now. */
export function resume(core: Proposer, operation: Operation, nowMs: number, out: ProposerEffects): void {
  if (operation.kind === 'read') renewOperation(operation);
  attempt(core, operation, nowMs, out);
}

export class Contenders {
  readonly #contests: Map<Key, Contest> = new KeyMap();
  /** Those in a line that have not begun; the others wait in the core, between two attempts. */
  readonly waiting: Set<Operation> = new Set();

  /** True: it may begin. False: `leave` or `dissolve` gives it when it may. Plain reads disturb nobody. */
  enter(operation: Operation): boolean {
    const contest = this.#contestOf(operation);
    if (contest === undefined || operation.kind === 'read') return true;
    contest.line.add(operation);
    this.waiting.add(operation);
    return false;
  }

  leads(operation: Operation): boolean {
    return this.#contestOf(operation)?.leader === operation;
  }

  /**
   * Of one that contends: how long it should back off at most. That is what it has lost before, which grows with the
   * round trip and with the number of proposers at the key. Null: until it is given its turn.
   */
  onLost(operation: Operation, nowMs: number, attemptMs: number): number | null {
    let contest = this.#contestOf(operation);
    if (contest === undefined)
      this.#contests.set(operation.key, (contest = { leader: operation, lostMs: 0, line: new Line() }));
    if (contest.leader !== operation) {
      contest.line.add(operation);
      return null;
    }
    const { lostMs } = contest;
    const tookMs = nowMs - operation.sentAtMs;
    // one that has waited for a silent member says nothing of the round trip
    if (tookMs < attemptMs) contest.lostMs = Math.min(LOST_MS_MAX, lostMs + tookMs);
    return lostMs;
  }

  /** It has its answer: which may go on now? */
  leave(operation: Operation): readonly Operation[] {
    const contest = this.#contestOf(operation);
    if (contest === undefined) return NONE;
    if (contest.leader !== operation) {
      this.#take(contest, [operation]);
      return NONE;
    }
    const { first } = contest.line;
    if (first === undefined) return this.dissolve(operation);
    const next = goesTogether(first) ? [...contest.line].filter(goesTogether) : [first];
    if (goesTogether(first) && next.length === contest.line.size) return this.dissolve(operation);
    contest.leader = first;
    contest.lostMs = 0;
    return this.#take(contest, next);
  }

  /** If it leads, nobody waits for it any longer. */
  dissolve(operation: Operation): readonly Operation[] {
    const contest = this.#contestOf(operation);
    if (contest?.leader !== operation) return NONE;
    this.#contests.delete(operation.key);
    return this.#take(contest, [...contest.line]);
  }

  #contestOf({ key }: Operation): Contest | undefined {
    return this.#contests.size === 0 ? undefined : this.#contests.get(key);
  }

  #take({ line }: Contest, operations: readonly Operation[]): readonly Operation[] {
    for (const operation of operations) {
      line.delete(operation);
      this.waiting.delete(operation);
    }
    return operations;
  }
}

export class Overtaken {
  readonly #shared: Needs<'acceptor'>;
  readonly #core: Proposer;
  readonly #operations: Map<Key, Operation> = new KeyMap();
  /** Each only once: the core may put it off again without an attempt, and the two would go round in one turn. */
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

  /** The one that can ask again now; it is no longer here then. */
  take(key: Key): Operation | null {
    const operation = this.#operations.get(key);
    if (operation === undefined || !hasQuorum(this.#core) || !this.#isDecided(operation)) return null;
    this.#operations.delete(key);
    this.#woken.add(operation);
    return operation.phase === 'waiting' ? operation : null;
  }

  /**
   * With three votes another one's value is chosen when it is here, since who sent it has it too; with more a Prepare
   * might overtake it on its way to the others.
   */
  #isDecided({ key, ballot }: Operation): boolean {
    const own = this.#shared.acceptor?.core.keys.get(key);
    if (own === undefined || own.fast || !isLower(ballot, own.acceptedAt)) return false;
    return own.chosen || quorumSize(this.#core.config?.size ?? 0) <= 2;
  }
}
