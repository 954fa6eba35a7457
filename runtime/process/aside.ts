/**
 * Replies that a process waits for beside its receive. On the BEAM a process does one thing at a time; in JavaScript
 * `Promise.all` of two calls, a call that is not awaited, and one from a timer or a socket's handler are everyday code.
 * A reply is known by its reference, so thousands of waits cost a message no more than one; all who wait for it get it.
 */
import { ImproperList } from '../term/opaque.ts';
import { isRef, type Ref } from '../term/ref.ts';
import { isTuple } from '../term/tuple.ts';
import type { Predicate } from './self.ts';
import type { Timer, TimerQueue } from './timers.ts';

export interface Wait {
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

export class Aside {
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
