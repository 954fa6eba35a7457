/**
 * Splits long work into time slices, so that it does not block the event loop. A blocked store thread cannot renew its
 * lease, and its node then loses its locks.
 *
 * - `TimeSlicer` runs synchronous steps for an acceptor or a lock table, in slices of a fixed length.
 * - `awaitSlice` delays the asynchronous code of watches, in slices that grow with the load of the thread.
 */
import type { Env } from '../../runtime/index.ts';
import { afterTurn, Fifo, type Scheduler } from '../../runtime/internal.ts';

const JOB_SLICE_MS = 2;

/** Does one step, and returns true if no step was left. */
type Job = () => boolean;

/** Runs loops in slices of 2 ms that they all share. Unfinished loops continue in round-robin order. */
export class TimeSlicer {
  readonly #env: Env;
  readonly #signal: AbortSignal;
  readonly #afterSlice: () => void;
  readonly #waiting: Set<Job> = new Set();
  readonly #activeSweeps: Set<object> = new Set();
  #leftMs: number = JOB_SLICE_MS;
  #isArmed = false;

  /** No deferred work runs after `signal` aborts. `afterSlice` runs after each piece of deferred work. */
  constructor(env: Env, signal: AbortSignal, afterSlice: () => void = () => undefined) {
    this.#env = env;
    this.#signal = signal;
    this.#afterSlice = afterSlice;
  }

  /** Starts synchronously if the slice has time left. A step may run much later, so it must check its preconditions. */
  each<T>(items: Iterable<T>, step: (item: T) => void): void {
    const rest = items[Symbol.iterator]();
    this.#work(() => {
      const next = rest.next();
      if (next.done !== true) step(next.value);
      return next.done === true;
    });
  }

  /**
   * Like `each`, for periodic work. It does nothing while the previous sweep with the same `id` is unfinished, because
   * sweeps would otherwise pile up on a busy thread.
   */
  sweep<T>(id: object, items: Iterable<T>, step: (item: T) => void): void {
    if (this.#activeSweeps.has(id)) return;
    this.#activeSweeps.add(id);
    this.each(this.#untilSwept(id, items), step);
  }

  *#untilSwept<T>(id: object, items: Iterable<T>): Generator<T> {
    yield* items;
    this.#activeSweeps.delete(id);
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
    if (!this.#isArmed) this.next(this.#onSlice);
    this.#isArmed = true;
  }

  /** A job that does not finish moves to the end of the queue. */
  readonly #onSlice = (): void => {
    this.#isArmed = false;
    this.#leftMs = JOB_SLICE_MS;
    for (const job of this.#waiting) {
      if (this.#leftMs <= 0) return this.#arm();
      this.#waiting.delete(job);
      this.#work(job);
    }
  };

  /** Runs `work` in a later turn of the event loop, after pending I/O. */
  readonly next = (work: () => void): void => {
    this.#env.yieldTurn(() => {
      if (this.#signal.aborted) return;
      work();
      this.#afterSlice();
    });
  };
}

const WATCH_SLICE_MS = 10;
/** On a busy thread, a slice lasts as long as the other work since the previous slice, up to this limit. */
const WATCH_SLICE_MS_MAX = 50;

interface Slice {
  endsAtMs: number;
  readonly waiting: Fifo<() => void>;
}

const slices: WeakMap<object, Slice> = new WeakMap();

/**
 * Watches run on the application's thread, where 1,000 changes for 1,000 watches are a million events. All watches of a
 * thread therefore share one slice per turn of the event loop.
 *
 * Returns undefined if the caller may continue now, or else a promise for its place in a later slice. Only the work
 * before the caller's next `await` is certain to count against the slice.
 */
export function awaitSlice(at: Pick<Scheduler, 'env'>): Promise<void> | undefined {
  const slice = slices.get(at);
  if (slice === undefined) return void serveSlices(at, at.env);
  if (slice.waiting.first === undefined && at.env.now() < slice.endsAtMs) return undefined;
  return new Promise((resolve) => slice.waiting.push(resolve));
}

async function serveSlices(thread: object, env: Env): Promise<void> {
  const slice: Slice = { endsAtMs: env.now() + WATCH_SLICE_MS, waiting: new Fifo() };
  slices.set(thread, slice);
  for (await afterTurn(env); slice.waiting.first !== undefined; await afterTurn(env)) {
    const restMs = env.now() - slice.endsAtMs;
    slice.endsAtMs = env.now() + Math.min(WATCH_SLICE_MS_MAX, Math.max(WATCH_SLICE_MS, restMs));
    do {
      slice.waiting.shift()?.();
      await Promise.resolve(); // Lets the resumed caller run.
    } while (slice.waiting.first !== undefined && env.now() < slice.endsAtMs);
  }
  slices.delete(thread);
}
