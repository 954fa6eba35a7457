/**
 * Work that grows with the number of keys is done a few milliseconds at a time. The thread also answers the beats of
 * lock holders, and members that stand still together for most of a second cost everybody their locks.
 */
import type { Env } from '../../runtime/env.ts';

const TURN_MS = 2;

export class Turns {
  readonly #env: Env;
  readonly #signal: AbortSignal;
  readonly #afterTurn: () => void;

  /** Nothing goes on after the `signal`. `afterTurn` follows what was put off, and so has no caller to return to. */
  constructor(env: Env, signal: AbortSignal, afterTurn: () => void = () => undefined) {
    this.#env = env;
    this.#signal = signal;
    this.#afterTurn = afterTurn;
  }

  /** Begins at once: a few are done when it returns. Of many, `step` has to look whether it is still right. */
  each<T>(items: Iterable<T>, step: (item: T) => void): void {
    const rest = items[Symbol.iterator]();
    const work = (): void => {
      const untilMs = this.#env.now() + TURN_MS;
      for (let next = rest.next(); next.done !== true; next = rest.next()) {
        step(next.value);
        if (this.#env.now() >= untilMs) return this.next(work);
      }
    };
    work();
  }

  /** After what has arrived meanwhile. */
  readonly next = (work: () => void): void => {
    this.#env.yieldTurn(() => {
      if (this.#signal.aborted) return;
      work();
      this.#afterTurn();
    });
  };
}
