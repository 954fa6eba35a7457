/**
 * Detects unresponsive threads and balances load, using shared memory. Each thread publishes a heartbeat, its
 * utilization and its process count several times a second.
 *
 * The layout has six float64 values for each thread:
 *
 * - [0] The number of heartbeats.
 * - [1] The utilization in the last interval, from 0 to 1.
 * - [2] The number of processes.
 * - [3] 1 while the watcher considers the thread blocked.
 * - [4] The longest heartbeat delay that the watcher has not yet read, in milliseconds.
 * - [5] 1 from the loss of the thread until its replacement is ready.
 */
import { measureUtilization, repeat, type Env, type TimerHandle } from '../env.ts';

const FIELDS = 6;
const HEARTBEATS = 0;
const UTILIZATION = 1;
const PROCESSES = 2;
const STUCK = 3;
const LATE = 4;
const LOST = 5;

export function createVitals(threads: number): SharedArrayBuffer {
  return new SharedArrayBuffer(threads * FIELDS * 8);
}

/** Starts the heartbeat of a thread, and returns a function that stops it. */
export function startHeartbeat(
  env: Env,
  shared: SharedArrayBuffer,
  thread: number,
  everyMs: number,
  countProcesses: () => number,
): () => void {
  const vitals = new Float64Array(shared, thread * FIELDS * 8, FIELDS);
  const utilization = measureUtilization();
  let dueAt = 0;
  vitals.fill(0, 0, LOST);
  const tick = (): void => {
    vitals[UTILIZATION] = utilization();
    vitals[LATE] = Math.max(vitals[LATE] as number, env.now() - dueAt);
    heartbeat();
  };
  const heartbeat = (): void => {
    vitals[PROCESSES] = countProcesses();
    vitals[HEARTBEATS] = (vitals[HEARTBEATS] as number) + 1;
    dueAt = env.now() + everyMs;
  };
  heartbeat();
  const timer = repeat(everyMs, tick);
  return () => timer.cancel();
}

/** A report that a thread has blocked its event loop for longer than the threshold. */
export interface LongSchedule {
  readonly thread: number;
  /** The duration so far, or the total if `ended` is true. It is accurate to about a quarter of the threshold. */
  readonly durationMs: number;
  /** False when the block is detected, and true when the thread resumes. A short block has only the second report. */
  readonly ended: boolean;
}

export interface WatcherOptions {
  readonly env: Env;
  readonly vitals: SharedArrayBuffer;
  /** The thread that runs the watcher. Its own blocks are detected only after they end. */
  readonly thread: number;
  readonly everyMs: number;
  readonly thresholdMs: number;
  onLongSchedule(found: LongSchedule): void;
}

interface Watched {
  beats: number;
  silentMs: number;
  isStuck: boolean;
  /** When the heartbeats stopped, or null until more than two intervals have passed without one. */
  sinceMs: number | null;
}

/** Watches the heartbeats of a node's worker threads. */
export class ThreadWatcher {
  readonly #options: WatcherOptions;
  readonly #vitals: Float64Array;
  readonly #watched = new Map<number, Watched>();
  readonly #timer: TimerHandle;
  #polledAt: number;

  constructor(options: WatcherOptions) {
    this.#options = options;
    this.#vitals = new Float64Array(options.vitals);
    this.#polledAt = options.env.now();
    this.#timer = repeat(options.everyMs, () => this.#poll());
  }

  add(thread: number): void {
    this.#watched.set(thread, { beats: -1, silentMs: 0, isStuck: false, sinceMs: null });
    this.#vitals[thread * FIELDS + LOST] = 0;
  }

  remove(thread: number): void {
    this.#watched.delete(thread);
    this.#vitals[thread * FIELDS + STUCK] = 0;
    this.#vitals[thread * FIELDS + LOST] = 1;
  }

  silentMs(thread: number): number {
    const { beats, sinceMs = null } = this.#watched.get(thread) ?? {};
    return sinceMs === null || beats !== this.#vitals[thread * FIELDS + HEARTBEATS]
      ? 0
      : this.#options.env.now() - sinceMs;
  }

  stop(): void {
    this.#timer.cancel();
  }

  #poll(): void {
    const { env, everyMs, thresholdMs, thread, onLongSchedule } = this.#options;
    const now = env.now();
    const sinceMs = now - this.#polledAt;
    this.#polledAt = now;
    const blockedMs = sinceMs - everyMs / 2;
    if (blockedMs >= thresholdMs) onLongSchedule({ thread, durationMs: blockedMs, ended: true });
    // If the watcher itself was late, or the machine was suspended, that time must not count against other threads.
    const countedMs = Math.min(sinceMs, 2 * everyMs);
    for (const [watched, seen] of this.#watched) this.#pollThread(watched, seen, countedMs);
  }

  #pollThread(thread: number, seen: Watched, countedMs: number): void {
    const { everyMs, thresholdMs, onLongSchedule } = this.#options;
    const beats = this.#vitals[thread * FIELDS + HEARTBEATS] as number;
    if (beats === seen.beats) {
      seen.silentMs += countedMs;
      if (seen.silentMs > 2 * everyMs) seen.sinceMs ??= this.#polledAt - seen.silentMs;
      // The block may have started up to one interval after the last heartbeat.
      if (seen.isStuck || seen.silentMs < thresholdMs + everyMs) return;
      seen.isStuck = true;
      this.#vitals[thread * FIELDS + STUCK] = 1;
      onLongSchedule({ thread, durationMs: seen.silentMs, ended: false });
      return;
    }
    const { isStuck, silentMs } = seen;
    Object.assign(seen, { beats, silentMs: 0, isStuck: false, sinceMs: null });
    this.#vitals[thread * FIELDS + STUCK] = 0;
    const blockedMs = (this.#vitals[thread * FIELDS + LATE] as number) + everyMs / 2;
    this.#vitals[thread * FIELDS + LATE] = 0;
    if (isStuck) onLongSchedule({ thread, durationMs: silentMs, ended: true });
    else if (blockedMs >= thresholdMs) onLongSchedule({ thread, durationMs: blockedMs, ended: true });
  }
}

/** Chooses a thread for the placements `roundRobin` and `leastLoaded`. */
export class Placer {
  readonly #vitals: Float64Array;
  /** The threads that processes are placed on. */
  readonly #threads: readonly number[];
  /** The number of processes that this thread has placed on each thread since that thread's last heartbeat. */
  readonly #placed = new Map<number, { beats: number; count: number }>();
  #turn = 0;

  /** Processes are placed on the threads `first` to `last`. */
  constructor(vitals: SharedArrayBuffer | null, first: number, last: number) {
    this.#vitals = vitals === null ? new Float64Array(FIELDS) : new Float64Array(vitals);
    this.#threads = Array.from({ length: last - first + 1 }, (_, index) => first + index);
  }

  /** Returns the next thread in turn. A thread that is being replaced is skipped if there is another. */
  roundRobin(): number {
    for (let left = this.#threads.length; ; left--) {
      const thread = this.#threads[this.#turn++ % this.#threads.length] as number;
      if (left === 1 || !this.isBeingReplaced(thread)) return thread;
    }
  }

  /** True if a worker thread was lost and its replacement is not ready yet. */
  readonly isBeingReplaced = (thread: number): boolean =>
    thread <= (this.#threads.at(-1) as number) && this.isLost(thread);

  isLost(thread: number): boolean {
    return this.#vitals[thread * FIELDS + LOST] === 1;
  }

  /** Returns the least busy thread, in steps of 10%, with ties broken by process count. Blocked threads come last. */
  leastLoaded(): number {
    let best = this.#threads[0] as number;
    let bestLoad = Infinity;
    for (const thread of this.#threads) {
      const load = this.#loadOf(thread);
      if (load < bestLoad) [best, bestLoad] = [thread, load];
    }
    const placed = this.#placedOn(best);
    placed.count += 1;
    return best;
  }

  #loadOf(thread: number): number {
    const at = thread * FIELDS;
    if (this.isBeingReplaced(thread)) return Infinity;
    if (this.#vitals[at + STUCK] === 1) return Number.MAX_VALUE;
    const tenths = Math.round((this.#vitals[at + UTILIZATION] as number) * 10);
    return tenths * 2 ** 32 + (this.#vitals[at + PROCESSES] as number) + this.#placedOn(thread).count;
  }

  #placedOn(thread: number): { beats: number; count: number } {
    const beats = this.#vitals[thread * FIELDS] as number;
    let placed = this.#placed.get(thread);
    if (placed === undefined || placed.beats !== beats) {
      placed = { beats, count: 0 };
      this.#placed.set(thread, placed);
    }
    return placed;
  }
}
