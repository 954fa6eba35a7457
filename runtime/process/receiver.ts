/**
 * The mailbox of a process and its selective receive, which has a timeout and never rescans rejected messages.
 *
 * A message for a waiting process is delivered directly, unless the thread has used up its turn. The message then stays
 * in the mailbox until the next turn, so that busy processes cannot starve I/O.
 */
import { runtimeError, type QuorateError } from '../errors.ts';
import type { Atom } from '../term/atom.ts';
import { ImproperList } from '../term/opaque.ts';
import type { Pid } from '../term/pid.ts';
import { isRef, type Ref } from '../term/ref.ts';
import { isTuple } from '../term/tuple.ts';
import { assertReceiveOptions } from './assert-options.ts';
import { createDeadError } from './exit.ts';
import { isReplyTo, isOnlyFor } from './message.ts';
import type { Outside } from './remote-delivery.ts';
import type { Matcher, Predicate, ReceiveOptions, ReceiveOrOptions } from './self.ts';
import type { Timer, TimerQueue } from './timers.ts';

/** The part of the scheduler that a mailbox uses. All mailboxes of a thread share one delivery budget per turn. */
export interface TurnScheduler {
  readonly timers: TimerQueue;
  readonly outside: Pick<Outside, 'drained'>;
  spendTurn(): boolean;
  resumeNextTurn(receiver: Receiver): void;
}

interface Mail {
  readonly message: unknown;
  readonly context: unknown;
  next: Mail | null;
}

/** A position in a mailbox: the message that was last when the mark was taken, or null for the start. */
export type MailMark = Mail | null;

interface AnyReceiveOptions {
  readonly timeoutMs?: number;
  readonly otherwise?: unknown;
}

const NOTHING: unique symbol = Symbol('nothing');

let captured: ((value: unknown) => void) | null = null;
const capture = (resolve: (value: unknown) => void): void => {
  captured = resolve;
};

/** A pending `receive` keeps only its resolve function. Resolving it with this rejected promise makes it reject. */
function rejection(error: QuorateError): Promise<never> {
  return Promise.reject(error);
}

/**
 * Applies a predicate to a message.
 *
 * @throws `badarg` if the predicate returns a promise or a function, which are truthy and would match every message
 */
function matches(match: Predicate, message: unknown): boolean {
  const answer: unknown = match(message);
  if (typeof answer === 'boolean') return answer;
  if (typeof answer !== 'function' && !(answer instanceof Promise)) return Boolean(answer);
  throw runtimeError('invalid_predicate', {});
}

export abstract class Receiver {
  readonly scheduler: TurnScheduler;
  readonly pid: Pid;
  alive = true;
  /** The nodes whose connections apply backpressure to this process. */
  heldBy: Set<Atom> | null = null;

  /** The trace context of the last received message, if it had one. */
  context: unknown = undefined;

  mailFirst: Mail | null = null;
  mailLast: Mail | null = null;
  mailCount = 0;

  #wake: ((value: unknown) => void) | null = null;
  #match: Predicate | null = null;
  #deadline: Timer | null = null;
  /** The search for a match resumes after this message. Earlier ones were rejected or are older than the request. */
  #seen: Mail | null = null;
  /** True while the mailbox has unexamined messages and is queued for the next turn. */
  #resuming = false;
  /** Fast path: set while the only wait is for a reply. A second wait moves it to `PendingReplies`. */
  #replyTo: readonly Ref[] | null = null;
  /** Null unless the process awaits replies concurrently. */
  #replies: PendingReplies | null = null;
  /**
   * The latest monitor, and the last message that predates it. As on the BEAM, the search for its DOWN starts there.
   */
  #latest: { readonly ref: Ref; mark: MailMark } | null = null;

  constructor(scheduler: TurnScheduler, pid: Pid) {
    this.scheduler = scheduler;
    this.pid = pid;
  }

  /** Delivers a message. The message must be a copy or immutable, so that the sender cannot change it. */
  deliver(message: unknown, context?: unknown): void {
    if (this.#replies?.takes(message) === true) return;
    const wake = this.#wake;
    if (wake === null || this.#resuming) {
      this.#enqueue(message, context);
    } else if (!this.#accepts(message)) {
      this.#enqueue(message, context);
      this.#seen = this.mailLast;
    } else if (this.scheduler.spendTurn()) {
      this.#settle();
      this.context = context;
      wake(message);
    } else {
      this.#enqueue(message, context);
      this.resumeLater();
    }
  }

  #enqueue(message: unknown, context: unknown): void {
    const mail: Mail = { message, context, next: null };
    if (this.mailLast === null) this.mailFirst = mail;
    else this.mailLast.next = mail;
    this.mailLast = mail;
    this.mailCount += 1;
  }

  /** Postpones examining the mailbox until the next turn. @internal */
  resumeLater(): void {
    if (this.#resuming) return;
    this.#resuming = true;
    this.scheduler.resumeNextTurn(this);
  }

  #accepts(message: unknown): boolean {
    const match = this.#match;
    if (match === null) return true;
    try {
      return matches(match, message);
    } catch (thrown) {
      const wake = this.#wake;
      this.#settle();
      wake?.(Promise.reject(thrown));
      return false;
    }
  }

  /** Examines the mailbox for the pending `receive`. The scheduler calls this in the next turn. */
  resume(): void {
    this.#resuming = false;
    const wake = this.#wake;
    if (wake === null || !this.alive) return;
    let message: unknown;
    try {
      message = this.#take(this.#match, this.#seen);
    } catch (thrown) {
      this.#settle();
      wake(Promise.reject(thrown));
      return;
    }
    if (message === NOTHING) return void (this.#seen = this.mailLast);
    this.#settle();
    wake(message);
  }

  /** Marks the mailbox for a new monitor. It must be called before the DOWN message can arrive. @internal */
  noteMonitor(ref: Ref): void {
    this.#latest = this.mailLast === null ? null : { ref, mark: this.mailLast };
  }

  #take(match: Predicate | null, after: Mail | null): unknown {
    const latest = this.#latest;
    let before = after ?? (latest !== null && isOnlyFor(latest.ref, match) ? latest.mark : null);
    for (let mail = before === null ? this.mailFirst : before.next; mail !== null; before = mail, mail = mail.next) {
      if (match !== null && !matches(match, mail.message)) continue;
      if (before === null) this.mailFirst = mail.next;
      else before.next = mail.next;
      if (mail.next === null) this.mailLast = before;
      if (mail === this.#seen) this.#seen = before;
      if (mail === this.#latest?.mark) this.#latest.mark = before;
      // Otherwise a removed entry in V8's old generation would keep all later entries alive in minor collections.
      mail.next = null;
      this.mailCount -= 1;
      this.context = mail.context;
      return mail.message;
    }
    return NOTHING;
  }

  #settle(): void {
    this.#wake = null;
    this.#match = null;
    if (this.#deadline !== null) {
      this.scheduler.timers.drop(this.#deadline);
      this.#deadline = null;
    }
  }

  get waiting(): boolean {
    return this.#wake !== null || this.#replies !== null;
  }

  get awaitsReply(): boolean {
    return this.#replies !== null || (this.#wake !== null && this.#replyTo !== null);
  }

  /**
   * Takes the first message synchronously if it matches and the process may run now. Otherwise returns null. @internal
   */
  takeNext<T>(match: Matcher<T>): T | null {
    if (this.mailFirst === null || this.#wake !== null || this.heldBy !== null || this.#resuming) return null;
    return match(this.mailFirst.message) && this.scheduler.spendTurn() ? (this.#take(null, null) as T) : null;
  }

  /** Removes and returns the first matching message, or returns null. @internal */
  takeFirst<T>(match: Matcher<T> | Predicate, after: MailMark = null): T | null {
    this.#moveReplyWait();
    const message = this.#take(match, this.#validMark(after));
    return message === NOTHING ? null : (message as T);
  }

  /**
   * Call this before sending a request. It returns the mark after which the reply will be queued. It also pauses a
   * concurrent `receive` for this turn, so that the requester can start waiting before that `receive` takes the reply.
   * @internal
   */
  expectReply(): MailMark {
    if (this.#resuming) this.#moveReplyWait(); // An earlier reply that is about to be removed cannot serve as the mark.
    if (this.#wake !== null) this.resumeLater();
    return this.mailLast;
  }

  /**
   * Like `receive(match, { timeoutMs, otherwise: null })` for a reply that contains one of `refs`. It may run
   * concurrently with another `receive`, and it skips the messages before `mark`. @internal
   */
  receiveReply<T>(mark: MailMark, refs: readonly Ref[], match: Matcher<T>, timeoutMs: number): Promise<T | null> {
    if (this.waiting || this.heldBy !== null)
      return this.#receiveConcurrently({ refs, match }, timeoutMs, mark) as Promise<T | null>;
    const promise = this.#receive<T>(match, { timeoutMs, otherwise: null }, this.#validMark(mark));
    this.#replyTo = refs;
    return promise;
  }

  /** Passes each later reply to `wantsMore`, until that returns false or the timeout expires. @internal */
  receiveWhile(refs: readonly Ref[], match: Predicate, wantsMore: Predicate, timeoutMs: number): Promise<unknown> {
    return this.#receiveConcurrently({ refs, match, wantsMore }, timeoutMs, this.mailLast);
  }

  /** Passes a reply to every caller that waits for it. The reply is never queued in the mailbox. @internal */
  offer(reply: unknown): void {
    this.#moveReplyWait();
    this.#replies?.takes(reply);
  }

  #receiveConcurrently(wait: Omit<Wait, 'wake'>, timeoutMs: number, mark: MailMark): Promise<unknown> {
    if (!this.alive) throw createDeadError('receive');
    assertReceiveOptions({ timeoutMs });
    this.#moveReplyWait();
    const reply = new Promise((wake) => this.#waitForReply({ ...wait, wake }, timeoutMs, this.#validMark(mark)));
    return this.heldBy === null ? reply : this.released().then(() => reply);
  }

  #waitForReply(wait: Wait, timeoutMs: number, after: Mail | null): void {
    const reply = this.#take(wait.match, after);
    if (reply !== NOTHING) return wait.wake(reply);
    const replies = (this.#replies ??= new PendingReplies(this.scheduler.timers, () => {
      if (this.#replies?.isEmpty === true) this.#replies = null;
      this.expectReply(); // Let the woken caller clean up before a concurrent `receive` examines the mailbox.
    }));
    replies.add(wait);
    // The timeout starts only after backpressure has ended.
    if (this.heldBy === null) replies.limit(wait, timeoutMs);
    else void this.released().then(() => replies.limit(wait, timeoutMs));
  }

  /** If the receive is for a reply, completes it now or moves it to `PendingReplies`. */
  #moveReplyWait(): void {
    if (this.#wake === null || this.#replyTo === null) return;
    const wait = { refs: this.#replyTo, match: this.#match as Predicate, wake: this.#wake };
    const leftMs = this.#deadline === null ? Infinity : Number(this.scheduler.timers.cancel(this.#deadline));
    this.#settle();
    this.#waitForReply(wait, leftMs, this.#seen);
  }

  /** Removes and returns all matching messages after the mark, in one pass. @internal */
  takeAll<T>(match: Matcher<T>, after: MailMark): T[] {
    this.#moveReplyWait();
    const taken: T[] = [];
    let before = this.#validMark(after);
    for (;;) {
      const mail = before === null ? this.mailFirst : before.next;
      if (mail === null) return taken;
      if (match(mail.message)) taken.push(this.#take(null, before) as T);
      else before = mail;
    }
  }

  /** Returns null, the start of the mailbox, if the marked message has been removed. */
  #validMark(mark: MailMark): Mail | null {
    return mark?.next === null && mark !== this.mailLast ? null : mark;
  }

  /** Discards all messages. Pending receives never settle. */
  close(): void {
    this.#settle();
    this.#replies?.close();
    this.#replies = null;
    this.mailFirst = null;
    this.mailLast = null;
    this.#seen = null;
    this.#latest = null;
    this.mailCount = 0;
  }

  /** Resolves when no connection applies backpressure to the process. It never settles if the process exits first. */
  async released(): Promise<void> {
    const nodes = this.heldBy;
    if (nodes === null) return;
    // Iteration also visits the nodes that are added to the set while it waits.
    for (const node of nodes) await this.scheduler.outside.drained(node);
    if (this.heldBy === nodes) this.heldBy = null;
    if (!this.alive) await new Promise(() => undefined);
  }

  receive<T>(
    first?: Matcher<T> | Predicate | ReceiveOptions | ReceiveOrOptions<unknown>,
    second?: ReceiveOptions | ReceiveOrOptions<unknown>,
  ): Promise<T> {
    const match = typeof first === 'function' ? first : null;
    return this.#receive(match, (match === null ? first : second) as AnyReceiveOptions | undefined, null);
  }

  #receive<T>(match: Predicate | null, options: AnyReceiveOptions | undefined, after: Mail | null): Promise<T> {
    if (!this.alive) throw createDeadError('receive');
    this.#moveReplyWait();
    if (this.#wake !== null) throw createBusyError(this.pid);
    // The timeout starts only after backpressure has ended.
    if (this.heldBy !== null) return this.released().then(() => this.#receive(match, options, null));
    if (options !== undefined) assertReceiveOptions(options);
    this.#seen = after;
    if (this.mailFirst !== null && !this.#resuming && this.scheduler.spendTurn()) {
      const message = this.#take(match, after);
      if (message !== NOTHING) return Promise.resolve(message) as Promise<T>;
      this.#seen = this.mailLast;
    } else if (this.mailFirst !== null) {
      this.resumeLater();
    }
    return this.#wait(match, options) as Promise<T>;
  }

  /**
   * Equivalent to `receiveReply(...).then(read)` for the reply to `ref`, but usually allocates one promise, not two.
   * @internal
   */
  receiveRead<T>(mark: MailMark, ref: Ref, timeoutMs: number, read: (message: unknown) => T | Promise<T>): Promise<T> {
    const isConcurrent = this.waiting;
    const promise = this.receiveReply(mark, [ref], (message) => isReplyTo(ref, message), timeoutMs);
    const wake = this.#wake;
    if (wake === null || isConcurrent) return promise.then(read);
    this.#wake = (message) => {
      try {
        wake(message instanceof Promise ? message : read(message));
      } catch (thrown) {
        wake(Promise.reject(thrown as Error));
      }
    };
    return promise as Promise<T>;
  }

  #wait(match: Predicate | null, options: AnyReceiveOptions | undefined): Promise<unknown> {
    const timeoutMs = options?.timeoutMs;
    const promise = new Promise(capture);
    this.#wake = captured;
    this.#match = match;
    this.#replyTo = null;
    if (timeoutMs !== undefined && timeoutMs !== Infinity) {
      this.#startDeadline(timeoutMs, options as AnyReceiveOptions);
    }
    return promise;
  }

  #startDeadline(timeoutMs: number, options: AnyReceiveOptions): void {
    const expire = (): void => {
      if (this.#resuming) this.resume();
      const wake = this.#wake;
      this.#settle();
      if (wake !== null) this.context = undefined;
      wake?.('otherwise' in options ? options.otherwise : rejection(createTimeoutError(this.pid, timeoutMs)));
    };
    if (timeoutMs === 0 && this.scheduler.spendTurn()) expire();
    else this.#deadline = this.scheduler.timers.add(timeoutMs, expire);
  }
}

function createTimeoutError(pid: Pid, timeoutMs: number): QuorateError {
  return runtimeError('receive_timeout', { pid: pid.toString(), timeoutMs });
}

function createBusyError(pid: Pid): QuorateError {
  return runtimeError('receive_pending', { pid: pid.toString() });
}

interface Wait {
  /** The reply is a tuple with one of these references as its first or second element, or as `[alias | Ref]`. */
  readonly refs: readonly Ref[];
  /** Must not throw. */
  readonly match: Predicate;
  /** For several replies: consumes one reply and returns true to keep waiting. Must not throw. */
  readonly wantsMore?: Predicate;
  /** Called with the reply, or with null on timeout. */
  readonly wake: (reply: unknown) => void;
}

function refIn(message: unknown): Ref | null {
  if (!isTuple(message)) return null;
  const first = message[0] instanceof ImproperList ? message[0].tail : message[0];
  return isRef(first) ? first : isRef(message[1]) ? message[1] : null;
}

/**
 * The replies that a process awaits concurrently with its receive. A BEAM process waits for one thing at a time, but
 * JavaScript code often has several calls in flight, for example with `Promise.all`. Replies are indexed by reference,
 * so the cost per message does not depend on the number of waiters. Every waiter for a reply gets it.
 */
class PendingReplies {
  readonly #timers: TimerQueue;
  readonly #onWake: () => void;
  readonly #byRef: Map<string, Set<Wait>> = new Map();
  readonly #deadlines: Map<Wait, Timer | null> = new Map();

  constructor(timers: TimerQueue, onWake: () => void) {
    this.#timers = timers;
    this.#onWake = onWake;
  }

  get isEmpty(): boolean {
    return this.#deadlines.size === 0;
  }

  add(wait: Wait): void {
    for (const { key } of wait.refs) this.#byRef.set(key, (this.#byRef.get(key) ?? new Set<Wait>()).add(wait));
    this.#deadlines.set(wait, null);
  }

  /** Starts the timeout of a wait, unless the wait has already finished. */
  limit(wait: Wait, timeoutMs: number): void {
    if (timeoutMs === Infinity || !this.#deadlines.has(wait)) return;
    this.#deadlines.set(
      wait,
      this.#timers.add(timeoutMs, () => this.#end(wait, null)),
    );
  }

  /** Passes a message to the waits that match it. Returns false if there are none. */
  takes(message: unknown): boolean {
    const waits = this.#byRef.get(refIn(message)?.key ?? '');
    if (waits === undefined) return false;
    const matching = [...waits].filter(({ match }) => match(message));
    for (const wait of matching) if (wait.wantsMore?.(message) !== true) this.#end(wait, message);
    return matching.length > 0;
  }

  /** Cancels all timeouts. The instance must not be used afterward. */
  close(): void {
    for (const deadline of this.#deadlines.values()) if (deadline !== null) this.#timers.drop(deadline);
    this.#deadlines.clear();
  }

  #end(wait: Wait, reply: unknown): void {
    for (const { key } of wait.refs) {
      const waits = this.#byRef.get(key);
      if (waits?.delete(wait) === true && waits.size === 0) this.#byRef.delete(key);
    }
    const deadline = this.#deadlines.get(wait) ?? null;
    if (deadline !== null) this.#timers.drop(deadline);
    this.#deadlines.delete(wait);
    this.#onWake();
    wait.wake(reply);
  }
}
