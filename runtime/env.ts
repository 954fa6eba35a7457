/**
 * The runtime's access to time, randomness and the event loop. All other code takes an `Env`, so that a whole cluster
 * can run in one thread with a seeded scheduler and virtual time. Lint rules forbid direct use of clocks, timers and
 * random sources elsewhere in the runtime.
 */
import { randomFillSync, randomInt } from 'node:crypto';
import { monitorEventLoopDelay, performance, type IntervalHistogram } from 'node:perf_hooks';
import { runInNewContext } from 'node:vm';
import type { Directory } from './files.ts';

/** A timer that was started with `Env.setTimer`. */
export interface TimerHandle {
  /** Cancels the timer if it has not fired. Calling it again has no effect. */
  cancel(): void;
}

/** The clocks, timers, randomness and storage that a node uses. Simulations replace it; applications rarely need to. */
export interface Env {
  /** Returns milliseconds on a monotonic clock with an arbitrary origin. */
  now(): number;
  /** Returns the wall clock time in milliseconds since the Unix epoch. */
  systemTime(): number;
  /** Like `systemTime`, but the same on all threads even if a test has replaced `Date.now` on one. @internal */
  machineTime?(): number;
  /** Simulations only: the time that a test has skipped, and that `now` does not include yet. @internal */
  skippedMs?(): number;
  /** Simulations only: registers cleanup that runs when the simulated OS process crashes or exits. @internal */
  atEnd?(fn: () => void): void;
  /** Returns a uniformly distributed number in [0, 1). It must not be used for secrets. */
  random(): number;
  /** Returns `size` unpredictable bytes, for challenges and ids. */
  randomBytes(size: number): Uint8Array;
  /**
   * Calls `fn` once after about `delayMs` milliseconds. With `unref`, the timer does not keep the application alive.
   */
  setTimer(delayMs: number, fn: () => void, unref?: boolean): TimerHandle;
  /** Calls `fn` after pending I/O has been handled, like `setImmediate`. */
  yieldTurn(fn: () => void): void;
  /** Calls `fn` after the current synchronous code and before any I/O, like `queueMicrotask`. */
  defer(fn: () => void): void;
  /**
   * Calls `fn` after all microtasks of the current event loop turn and before the next I/O. It is used to batch writes.
   */
  endOfTurn(fn: () => void): void;
  /** Opens the directory at `path` for durable storage. Default: the real file system. */
  readonly directory?: (path: string) => Directory;
  /** The number of CPU cores. Default: that of the machine. */
  readonly processors?: number;
}

/** Returns a function that reports this thread's event loop utilization (0 to 1) since its previous call. */
export function measureUtilization(): () => number {
  let before = performance.eventLoopUtilization();
  return () => {
    const now = performance.eventLoopUtilization();
    const { utilization } = performance.eventLoopUtilization(now, before);
    before = now;
    return utilization;
  };
}

/** The longest delay that Node.js timers support. The timer queue splits longer delays. */
export const TIMER_DELAY_MAX_MS: number = 2 ** 31 - 1;

const LONG_DELAY_MS = 100;

const atNextTick = (fn: () => void): void => process.nextTick(fn);

let pristineNow: (() => number) | undefined;

export const realEnv: Env = {
  now: () => performance.now(),
  systemTime: () => Date.now(),
  machineTime: () => (pristineNow ??= runInNewContext('Date.now') as () => number)(),
  // Math.random is avoided because an application may seed or replace it, which would give all nodes the same ballots.
  random: () => (randomInt(2 ** 26) * 2 ** 27 + randomInt(2 ** 27)) / 2 ** 53,
  randomBytes: (size) => randomFillSync(new Uint8Array(size)),
  setTimer(delayMs, fn, unref = false) {
    // Node.js may fire a timer up to 1 ms early, and a caller that waits for a deadline would then need a second timer.
    const afterMs = delayMs < LONG_DELAY_MS ? delayMs : Math.ceil(delayMs) + 1;
    const timer = setTimeout(fn, Math.min(afterMs, TIMER_DELAY_MAX_MS));
    if (unref) timer.unref();
    return { cancel: () => clearTimeout(timer) };
  },
  yieldTurn: (fn) => void setImmediate(fn),
  defer: (fn) => queueMicrotask(fn),
  // A `nextTick` callback runs after all microtasks only if a microtask queued it. Otherwise it runs before them.
  endOfTurn: (fn) => void Promise.resolve(fn).then(atNextTick),
};

/** Resolves after about `delayMs` milliseconds. With `unref`, the timer does not keep the application alive. */
export function sleep(env: Env, delayMs: number, unref?: boolean): Promise<void> {
  return new Promise((resolve) => env.setTimer(delayMs, resolve, unref));
}

/** Resolves to whether `work` finished within `limitMs`. It neither cancels `work` nor keeps the application alive. */
export async function isDoneWithin(env: Env, work: Promise<unknown>, limitMs: number): Promise<boolean> {
  let timer: TimerHandle | undefined;
  const late = new Promise<boolean>((resolve) => (timer = env.setTimer(limitMs, () => resolve(false), true)));
  try {
    return await Promise.race([work.then(() => true), late]);
  } finally {
    timer?.cancel();
  }
}

/** Resolves after the event loop has handled pending I/O. */
export function afterTurn(env: Env): Promise<void> {
  return new Promise((resolve) => env.yieldTurn(resolve));
}

/** Rejects on the next event loop turn, so that a caller that retries in a loop cannot starve the event loop. */
export function refuseNextTurn(env: Env, error: unknown): Promise<never> {
  return new Promise((_, reject) => env.yieldTurn(() => reject(error as Error)));
}

/**
 * Starts a timeout for a response from another party. It runs as two consecutive halves, so a pause of this thread uses
 * up at most one half and the response still has time to be read.
 */
export function setResponseTimeout(env: Env, delayMs: number, fn: () => void): TimerHandle {
  let timer = env.setTimer(delayMs / 2, () => (timer = env.setTimer(delayMs / 2, fn)));
  return { cancel: () => timer.cancel() };
}

/** Calls `fn` at an interval, which is cheaper than a new timer each time. It does not keep the application alive. */
export function repeat(everyMs: number, fn: () => void): TimerHandle {
  const timer = setInterval(fn, everyMs);
  timer.unref();
  return { cancel: () => clearInterval(timer) };
}

/** Returns the milliseconds for which this thread's event loop has been active since it started. */
export function busyMs(): number {
  return performance.eventLoopUtilization().active;
}

/** The sampling interval for event loop delay. Each sample wakes the thread, even if it is idle. */
const SAMPLE_MS = 50;
const NS_PER_MS = 1e6;
/** Created on first use, because the histogram runs a timer. */
let delays: IntervalHistogram | null = null;

/**
 * Returns this thread's longest event loop delay since the previous call, in milliseconds. The first call returns 0.
 */
export function takeLoopDelay(): number {
  if (delays === null) {
    delays = monitorEventLoopDelay({ resolution: SAMPLE_MS });
    delays.enable();
    return 0;
  }
  // The histogram records the whole time between samples, so the interval must be subtracted.
  const longestMs = delays.count === 0 ? 0 : Math.max(0, delays.max / NS_PER_MS - SAMPLE_MS);
  delays.reset();
  return longestMs;
}
