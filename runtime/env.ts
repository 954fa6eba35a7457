/**
 * Where time, randomness and the event loop enter. Everything above takes an `Env`, so that a whole cluster can run in
 * one thread under a seeded scheduler with virtual time. This file is the only one in the runtime that touches the
 * clock, timers or a random source (lint forbids them elsewhere).
 */
import { randomFillSync, randomInt } from 'node:crypto';
import { monitorEventLoopDelay, performance, type IntervalHistogram } from 'node:perf_hooks';
import type { Folder } from './files.ts';

export interface TimerHandle {
  /** Ends the timer if it has not run. Calling it again does nothing. */
  cancel(): void;
}

export interface Env {
  /** Milliseconds on a clock that never goes back; its zero has no meaning. */
  now(): number;
  /** Milliseconds since 1970, as the system says. */
  systemTime(): number;
  /** Of a simulated program, which can crash inside a real one: `fn` takes back what it has left there. @internal */
  atEnd?(fn: () => void): void;
  /** A uniform number in [0, 1). Not for secrets. */
  random(): number;
  /** Unpredictable bytes, for challenges and identities. */
  randomBytes(size: number): Uint8Array;
  /** Runs `fn` once after about that many milliseconds. Does not keep the program alive when `unref` is set. */
  setTimer(delayMs: number, fn: () => void, unref?: boolean): TimerHandle;
  /** Runs `fn` after pending I/O had a turn. */
  yieldTurn(fn: () => void): void;
  /** Runs `fn` when the code that runs now has finished, before any I/O. */
  defer(fn: () => void): void;
  /**
   * Runs `fn` when the present turn, with all that it defers, is over, and before the next I/O. For what is sent in one
   * batch a turn.
   */
  endOfTurn(fn: () => void): void;
  /** The folder of that path, for what must be there after a restart. Default: the real one. */
  readonly folder?: (path: string) => Folder;
  /** Default: those of the machine. */
  readonly processors?: number;
}

/**
 * Measures how busy the calling thread's event loop is: each call gives its utilisation (0 to 1) since the one before.
 */
export function measureUtilisation(): () => number {
  let before = performance.eventLoopUtilization();
  return () => {
    const now = performance.eventLoopUtilization();
    const { utilization } = performance.eventLoopUtilization(now, before);
    before = now;
    return utilization;
  };
}

/** Longest delay that Node's timers take; longer ones are split by the timer queue. */
export const TIMER_DELAY_MAX_MS: number = 2 ** 31 - 1;

const LONG_DELAY_MS = 100;

const atNextTick = (fn: () => void): void => process.nextTick(fn);

export const realEnv: Env = {
  now: () => performance.now(),
  systemTime: () => Date.now(),
  // not Math.random: where a program seeds or replaces that, the proposers of all nodes would have the same ballots
  random: () => (randomInt(2 ** 26) * 2 ** 27 + randomInt(2 ** 27)) / 2 ** 53,
  randomBytes: (size) => randomFillSync(new Uint8Array(size)),
  setTimer(delayMs, fn, unref = false) {
    // Node may ring up to a millisecond early: whoever waits for a time of the clock would be woken twice.
    const afterMs = delayMs < LONG_DELAY_MS ? delayMs : Math.ceil(delayMs) + 1;
    const timer = setTimeout(fn, Math.min(afterMs, TIMER_DELAY_MAX_MS));
    if (unref) timer.unref();
    return { cancel: () => clearTimeout(timer) };
  },
  yieldTurn: (fn) => void setImmediate(fn),
  defer: (fn) => queueMicrotask(fn),
  // A tick that is queued by a microtask runs when all microtasks are done; one queued outside of them would run
  // before.
  endOfTurn: (fn) => void Promise.resolve(fn).then(atNextTick),
};

/** Resolves after about that many milliseconds; `unref` as for `setTimer`. */
export function sleep(env: Env, delayMs: number, unref?: boolean): Promise<void> {
  return new Promise((resolve) => env.setTimer(delayMs, resolve, unref));
}

/** Whether `work` was done within that time; it goes on in any case. The wait keeps no program alive. */
export async function isDoneWithin(env: Env, work: Promise<unknown>, limitMs: number): Promise<boolean> {
  let timer: TimerHandle | undefined;
  const late = new Promise<boolean>((resolve) => (timer = env.setTimer(limitMs, () => resolve(false), true)));
  try {
    return await Promise.race([work.then(() => true), late]);
  } finally {
    timer?.cancel();
  }
}

/** Resolves when I/O and timers have had their turn. */
export function afterTurn(env: Env): Promise<void> {
  return new Promise((resolve) => env.yieldTurn(resolve));
}

/** For a refusal that is known at once: who asks again and again must not keep the thread. */
export function refuseNextTurn(env: Env, error: unknown): Promise<never> {
  return new Promise((_, reject) => env.yieldTurn(() => reject(error as Error)));
}

/** How long somebody else has to answer. In two halves: a standstill of this thread takes only one of them away. */
export function setPatience(env: Env, delayMs: number, fn: () => void): TimerHandle {
  let timer = env.setTimer(delayMs / 2, () => (timer = env.setTimer(delayMs / 2, fn)));
  return { cancel: () => timer.cancel() };
}

/** Runs `fn` again and again, which costs less than a new timer each time. Does not keep the program alive. */
export function repeat(everyMs: number, fn: () => void): TimerHandle {
  const timer = setInterval(fn, everyMs);
  timer.unref();
  return { cancel: () => clearInterval(timer) };
}

/** For how many milliseconds this thread has worked since it started, rather than waited. */
export function busyMs(): number {
  return performance.eventLoopUtilization().active;
}

/** Each look wakes the thread, whether it has anything to do or not. */
const LOOK_MS = 50;
const NS_PER_MS = 1e6;
/** Begun when somebody first asks, since it costs a timer. */
let delays: IntervalHistogram | null = null;

/** The longest time since the last call for which this thread's event loop was late; 0 at first. */
export function takeLoopDelay(): number {
  if (delays === null) {
    delays = monitorEventLoopDelay({ resolution: LOOK_MS });
    delays.enable();
    return 0;
  }
  // what is measured is the time between two looks
  const longestMs = delays.count === 0 ? 0 : Math.max(0, delays.max / NS_PER_MS - LOOK_MS);
  delays.reset();
  return longestMs;
}
