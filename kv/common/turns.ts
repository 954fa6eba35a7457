/**
 * Work that grows with the number of keys is done a few milliseconds at a time. The thread also answers the beats of
 * lock holders, and members that stand still together for most of a second cost everybody their locks.
 */
import type { Env } from '../../runtime/index.ts';

const TURN_MS = 2;

/** Does one step. True: there was none left. */
type Job = () => boolean;

export class Turns {
  readonly #env: Env;
  readonly #signal: AbortSignal;
  readonly #afterTurn: () => void;
  readonly #waiting: Set<Job> = new Set();
  readonly #swept: Set<object> = new Set();
  #leftMs: number = TURN_MS;
  #isArmed = false;

  /** Nothing goes on after the `signal`. `afterTurn` follows what was put off, and so has no caller to return to. */
  constructor(env: Env, signal: AbortSignal, afterTurn: () => void = () => undefined) {
    this.#env = env;
    this.#signal = signal;
    this.#afterTurn = afterTurn;
  }

  /** At once as long as all together take little time. `step` has to look whether it is still right. */
  each<T>(items: Iterable<T>, step: (item: T) => void): void {
    const rest = items[Symbol.iterator]();
    this.#work(() => {
      const next = rest.next();
      if (next.done !== true) step(next.value);
      return next.done === true;
    });
  }

  /**
   * The same for what comes again and again: not while the last sweep `of` that is under way, or has not even begun.
   * On a busy thread they would pile up, and leave other work no turn.
   */
  sweep<T>(of: object, items: Iterable<T>, step: (item: T) => void): void {
    if (this.#swept.has(of)) return;
    this.#swept.add(of);
    this.each(this.#untilSwept(of, items), step);
  }

  *#untilSwept<T>(of: object, items: Iterable<T>): Generator<T> {
    yield* items;
    this.#swept.delete(of);
  }

  #work(job: Job): void {
    for (let nowMs = this.#env.now(); this.#leftMs > 0;) {
      const beforeMs = nowMs;
      const isDone = job();
      nowMs = this.#env.now();
      this.#leftMs -= nowMs - beforeMs;
      if (isDone) return;
    }
    this.#waiting.add(job);
    this.#arm();
  }

  #arm(): void {
    if (!this.#isArmed) this.next(this.#onTurn);
    this.#isArmed = true;
  }

  /** One that is not done goes behind the others. */
  readonly #onTurn = (): void => {
    this.#isArmed = false;
    this.#leftMs = TURN_MS;
    for (const job of this.#waiting) {
      if (this.#leftMs <= 0) return this.#arm();
      this.#waiting.delete(job);
      this.#work(job);
    }
  };

  /** After what has arrived meanwhile. */
  readonly next = (work: () => void): void => {
    this.#env.yieldTurn(() => {
      if (this.#signal.aborted) return;
      work();
      this.#afterTurn();
    });
  };
}
