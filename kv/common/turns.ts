/**
 * Work that grows with the number of keys is done a few milliseconds at a time. The thread also answers the beats of
 * lock holders, and members that stand still together for most of a second cost everybody their locks.
 */
import type { Env } from '../../runtime/index.ts';
import { afterTurn, Fifo, type Scheduler } from '../../runtime/internal.ts';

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

const SLICE_MS = 10;
/** On a busy thread it is as long as the rest of the turn was, up to this. */
const SLICE_MS_MAX = 50;

interface Slice {
  endsAtMs: number;
  readonly waiting: Fifo<() => void>;
}

const slices: WeakMap<object, Slice> = new WeakMap();

/** Undefined: go on at once. Only what the caller does before its next `await` is sure to count. */
export function awaitSlice(at: Pick<Scheduler, 'env'>): Promise<void> | undefined {
  const slice = slices.get(at);
  if (slice === undefined) return void serve(at, at.env);
  if (slice.waiting.first === undefined && at.env.now() < slice.endsAtMs) return undefined;
  return new Promise((resolve) => slice.waiting.push(resolve));
}

async function serve(thread: object, env: Env): Promise<void> {
  const slice: Slice = { endsAtMs: env.now() + SLICE_MS, waiting: new Fifo() };
  slices.set(thread, slice);
  for (await afterTurn(env); slice.waiting.first !== undefined; await afterTurn(env)) {
    const restMs = env.now() - slice.endsAtMs;
    slice.endsAtMs = env.now() + Math.min(SLICE_MS_MAX, Math.max(SLICE_MS, restMs));
    do {
      slice.waiting.shift()?.();
      await Promise.resolve(); // it does its work
    } while (slice.waiting.first !== undefined && env.now() < slice.endsAtMs);
  }
  slices.delete(thread);
}
