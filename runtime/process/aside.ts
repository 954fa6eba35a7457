/**
 * Replies that a process waits for beside its receive. On the BEAM a process does one thing at a time; in JavaScript
 * `Promise.all` of two calls, a call that is not awaited, and one from a timer or a socket's handler are everyday code.
 * A reply is known by a reference that nobody else waits for, so these waits take nothing from each other.
 */
import { Ref } from '../term/ref.ts';
import { isTuple } from '../term/tuple.ts';
import { answeredBy } from './message.ts';
import type { Predicate } from './self.ts';
import type { Timer, TimerQueue } from './timers.ts';

export interface Wait {
  /** Must not throw. */
  readonly match: Predicate;
  /** Of a request or a task: thousands of these cost a message no more than one. */
  readonly ref: Ref | null;
  /** For many replies: takes one, and says whether to wait for more. Must not throw. */
  readonly goesOn?: Predicate;
  /** Gets null when the time is up. */
  readonly wake: (reply: unknown) => void;
}

function refIn(message: unknown): Ref | null {
  return isTuple(message) && message[0] instanceof Ref ? message[0] : answeredBy(message);
}

export class Aside {
  readonly #timers: TimerQueue;
  readonly #onWake: () => void;
  readonly #requests: Map<string, Wait> = new Map();
  /** Oldest first, as replies tend to come. */
  readonly #others: Set<Wait> = new Set();
  readonly #deadlines: Map<Wait, Timer | null> = new Map();

  constructor(timers: TimerQueue, onWake: () => void) {
    this.#timers = timers;
    this.#onWake = onWake;
  }

  get size(): number {
    return this.#deadlines.size;
  }

  add(wait: Wait): void {
    if (wait.ref === null || this.#requests.has(wait.ref.key)) this.#others.add(wait);
    else this.#requests.set(wait.ref.key, wait);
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

  /** Whether one of them has waited for it. */
  takes(message: unknown): boolean {
    const asked = this.#requests.size === 0 ? undefined : this.#requests.get(refIn(message)?.key ?? '');
    if (asked?.match(message) === true) return this.#end(asked, message);
    for (const wait of this.#others)
      if (wait.match(message)) return wait.goesOn?.(message) === true || this.#end(wait, message);
    return false;
  }

  /** It is not used any more. */
  close(): void {
    for (const deadline of this.#deadlines.values()) if (deadline !== null) this.#timers.drop(deadline);
    this.#deadlines.clear();
  }

  #end(wait: Wait, reply: unknown): true {
    if (!this.#others.delete(wait)) this.#requests.delete(wait.ref?.key ?? '');
    const deadline = this.#deadlines.get(wait) ?? null;
    if (deadline !== null) this.#timers.drop(deadline);
    this.#deadlines.delete(wait);
    this.#onWake();
    wait.wake(reply);
    return true;
  }
}
