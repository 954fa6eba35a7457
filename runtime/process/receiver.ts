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
import { isAnswerTo, isOnlyFor } from './message.ts';
import type { Outside } from './remote-delivery.ts';
import type { Matcher, Predicate, ReceiveOptions, ReceiveOrOptions } from './self.ts';
import type { Timer, TimerQueue } from './timers.ts';

/** Whose turns the receivers of a thread share. */
export interface Turns {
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

/** A place in a mailbox: behind the mail that was the last at some time. */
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

/** What a wait resolves with to make `receive` reject. Promises that are adopted reject their adopter. */
function rejection(error: QuorateError): Promise<never> {
  return Promise.reject(error);
}

/** A promise and a function count as true, and would take any message. @throws `badarg` */
function matches(match: Predicate, message: unknown): boolean {
  const answer: unknown = match(message);
  if (typeof answer === 'boolean') return answer;
  if (typeof answer !== 'function' && !(answer instanceof Promise)) return Boolean(answer);
  throw runtimeError('invalid_predicate', {});
}

export abstract class Receiver {
  readonly scheduler: Turns;
  readonly pid: Pid;
  alive = true;
  /** Nodes that hold it back. */
  heldBy: Set<Atom> | null = null;

  /** What came along with the message that it received last; undefined: nothing, or it received none. */
  context: unknown = undefined;

  mailFirst: Mail | null = null;
  mailLast: Mail | null = null;
  mailCount = 0;

  #wake: ((value: unknown) => void) | null = null;
  #match: Predicate | null = null;
  #deadline: Timer | null = null;
  /** What is waited for is not this mail nor one before it: they were refused, or are older than the question. */
  #seen: Mail | null = null;
  /** In the next turn's queue, with messages that nobody has looked at yet. */
  #resuming = false;
  /** Fast path: set while the only wait is for a reply. A second wait moves it to `PendingReplies`. */
  #replyTo: readonly Ref[] | null = null;
  /** Null while nothing is waited for there. */
  #replies: PendingReplies | null = null;
  /** Its latest monitor, and the last mail that is older: the search for its DOWN begins there, as on the BEAM. */
  #latest: { readonly ref: Ref; mark: MailMark } | null = null;

  constructor(scheduler: Turns, pid: Pid) {
    this.scheduler = scheduler;
    this.pid = pid;
  }

  /** A message arrived. It must be the receiver's own: copied, decoded or immutable. */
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

  /** Its turn is over: what is in its mailbox is looked at in the next one. @internal */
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

  /** Looks at the mailbox again, when its turn has come. */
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

  /** Before its DOWN can come. @internal */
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
      // A taken mail that has grown old would keep all that came after it from being collected early.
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

  /** The very first message if it is such a one and the process may go on, without a promise; else null. @internal */
  takeNext<T>(match: Matcher<T>): T | null {
    if (this.mailFirst === null || this.#wake !== null || this.heldBy !== null || this.#resuming) return null;
    return match(this.mailFirst.message) && this.scheduler.spendTurn() ? (this.#take(null, null) as T) : null;
  }

  /** The first that matches leaves the mailbox; null when there is none. @internal */
  takeFirst<T>(match: Matcher<T> | Predicate, after: MailMark = null): T | null {
    this.#makeWay();
    const message = this.#take(match, this.#stillThere(after));
    return message === NOTHING ? null : (message as T);
  }

  /**
   * Before something is asked: its reply comes behind the mark, and a receive beside looks at no mail in this turn, so
   * that who asks gets to wait for the reply first. @internal
   */
  expectReply(): MailMark {
    if (this.#resuming) this.#makeWay(); // an earlier reply that is about to be taken is no mark
    if (this.#wake !== null) this.resumeLater();
    return this.mailLast;
  }

  /**
   * As `receive(match, { timeoutMs, otherwise: null })` for a reply that has one of `refs`, also beside another receive
   * (receiver.ts); what came before the mark costs nothing. @internal
   */
  receiveReply<T>(mark: MailMark, refs: readonly Ref[], match: Matcher<T>, timeoutMs: number): Promise<T | null> {
    if (this.waiting || this.heldBy !== null)
      return this.#receiveConcurrently({ refs, match }, timeoutMs, mark) as Promise<T | null>;
    const promise = this.#receive<T>(match, { timeoutMs, otherwise: null }, this.#stillThere(mark));
    this.#replyTo = refs;
    return promise;
  }

  /** Gives `goesOn` the replies that come from now on, until it says no or the time is up. @internal */
  receiveWhile(refs: readonly Ref[], match: Predicate, goesOn: Predicate, timeoutMs: number): Promise<unknown> {
    return this.#receiveConcurrently({ refs, match, goesOn }, timeoutMs, this.mailLast);
  }

  /** For all who wait for just that reply; it is no mail. @internal */
  offer(reply: unknown): void {
    this.#makeWay();
    this.#replies?.takes(reply);
  }

  #receiveConcurrently(wait: Omit<Wait, 'wake'>, timeoutMs: number, mark: MailMark): Promise<unknown> {
    if (!this.alive) throw createDeadError('receive');
    assertReceiveOptions({ timeoutMs });
    this.#makeWay();
    const reply = new Promise((wake) => this.#waitForReply({ ...wait, wake }, timeoutMs, this.#stillThere(mark)));
    return this.heldBy === null ? reply : this.released().then(() => reply);
  }

  #waitForReply(wait: Wait, timeoutMs: number, after: Mail | null): void {
    const reply = this.#take(wait.match, after);
    if (reply !== NOTHING) return wait.wake(reply);
    const replies = (this.#replies ??= new PendingReplies(this.scheduler.timers, () => {
      if (this.#replies?.isEmpty === true) this.#replies = null;
      this.expectReply(); // who is woken tidies up before the receive looks
    }));
    replies.add(wait);
    // The timeout begins when it goes on.
    if (this.heldBy === null) replies.limit(wait, timeoutMs);
    else void this.released().then(() => replies.limit(wait, timeoutMs));
  }

  /** If the receive is for a reply, completes it now or moves it to `PendingReplies`. */
  #makeWay(): void {
    if (this.#wake === null || this.#replyTo === null) return;
    const wait = { refs: this.#replyTo, match: this.#match as Predicate, wake: this.#wake };
    const leftMs = this.#deadline === null ? Infinity : Number(this.scheduler.timers.cancel(this.#deadline));
    this.#settle();
    this.#waitForReply(wait, leftMs, this.#seen);
  }

  /** All behind the mark that match leave the mailbox, in one pass. @internal */
  takeAll<T>(match: Matcher<T>, after: MailMark): T[] {
    this.#makeWay();
    const taken: T[] = [];
    let before = this.#stillThere(after);
    for (;;) {
      const mail = before === null ? this.mailFirst : before.next;
      if (mail === null) return taken;
      if (match(mail.message)) taken.push(this.#take(null, before) as T);
      else before = mail;
    }
  }

  /** A mail that was taken leads nowhere: then all are looked at. */
  #stillThere(mark: MailMark): Mail | null {
    return mark?.next === null && mark !== this.mailLast ? null : mark;
  }

  /** Nothing reaches it any more; what it waits for never comes. */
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

  /** Resolves when no node holds the process back, and never when the process ends meanwhile. */
  async released(): Promise<void> {
    const nodes = this.heldBy;
    if (nodes === null) return;
    // A set is walked to its end, with what is added on the way.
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
    this.#makeWay();
    if (this.#wake !== null) throw createBusyError(this.pid);
    // The timeout begins when it goes on.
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
   * As `receiveReply` for the answer to a request, with `read` applied to what it resolves to, in one promise instead
   * of two: what `read` throws rejects. @internal
   */
  receiveRead<T>(mark: MailMark, ref: Ref, timeoutMs: number, read: (message: unknown) => T | Promise<T>): Promise<T> {
    const isConcurrent = this.waiting;
    const promise = this.receiveReply(mark, [ref], (message) => isAnswerTo(ref, message), timeoutMs);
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
  /** What it waits for is a tuple that has one of these first, also as `[alias | Ref]`, or else second. */
  readonly refs: readonly Ref[];
  /** Must not throw. */
  readonly match: Predicate;
  /** For many replies: takes one, and says whether to wait for more. Must not throw. */
  readonly goesOn?: Predicate;
  /** Gets null when the time is up. */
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

  /** From now on; unless it is over. */
  limit(wait: Wait, timeoutMs: number): void {
    if (timeoutMs === Infinity || !this.#deadlines.has(wait)) return;
    this.#deadlines.set(
      wait,
      this.#timers.add(timeoutMs, () => this.#end(wait, null)),
    );
  }

  /** Whether any of them has waited for it. */
  takes(message: unknown): boolean {
    const waits = this.#byRef.get(refIn(message)?.key ?? '');
    if (waits === undefined) return false;
    const takers = [...waits].filter(({ match }) => match(message));
    for (const wait of takers) if (wait.goesOn?.(message) !== true) this.#end(wait, message);
    return takers.length > 0;
  }

  /** It is not used any more. */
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
