/**
 * Replies that a process waits for beside its receive. On the BEAM a process does one thing at a time; in JavaScript
 * `Promise.all` of two calls, a call that is not awaited, and one from a timer or a socket's handler are everyday code.
 * A reply is known by a reference that nobody else waits for, so these waits take nothing from each other.
 */
import type { Predicate } from './self.ts';
import type { Timer, TimerQueue } from './timers.ts';

interface Wait {
  readonly match: Predicate;
  readonly wake: (reply: unknown) => void;
  deadline: Timer | null;
}

export class Aside {
  readonly #timers: TimerQueue;
  readonly #onWake: () => void;
  /** Oldest first, as replies tend to come. */
  readonly #waits: Set<Wait> = new Set();

  constructor(timers: TimerQueue, onWake: () => void) {
    this.#timers = timers;
    this.#onWake = onWake;
  }

  /** `wake` gets null when the time is up. `match` must not throw. */
  add(match: Predicate, timeoutMs: number, wake: (reply: unknown) => void): void {
    const wait: Wait = { match, wake, deadline: null };
    if (timeoutMs !== Infinity) wait.deadline = this.#timers.add(timeoutMs, () => this.#end(wait, null));
    this.#waits.add(wait);
  }

  /** Whether one of them has waited for it. */
  takes(message: unknown): boolean {
    for (const wait of this.#waits) {
      if (!wait.match(message)) continue;
      this.#end(wait, message);
      return true;
    }
    return false;
  }

  close(): void {
    for (const { deadline } of this.#waits) if (deadline !== null) this.#timers.drop(deadline);
    this.#waits.clear();
  }

  #end(wait: Wait, reply: unknown): void {
    this.#waits.delete(wait);
    if (wait.deadline !== null) this.#timers.drop(wait.deadline);
    this.#onWake();
    wait.wake(reply);
  }
}
