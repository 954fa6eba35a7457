/**
 * The times of locks (PROTOCOL.md, 10.9). A holder that no quorum hears stops itself before anybody else is let in,
 * whatever the clocks do within their bound.
 */
import { BadArgumentError, describeValue } from '../../runtime/internal.ts';

export interface LockTimes {
  /** How often a node with locks says that it is there. */
  readonly beatMs: number;
  /** How long after a quorum last heard it a holder goes on. */
  readonly fenceMs: number;
  /** How long it may take to stop it. */
  readonly stopMs: number;
  /** How long after a holder was last heard the next one is let in. */
  readonly takeoverMs: number;
}

/** For machines that stall now and then. */
export const LOCK_TIMES: LockTimes = { beatMs: 100, fenceMs: 800, stopMs: 50, takeoverMs: 1000 };
/** For quiet machines on one network. */
export const QUICK_LOCK_TIMES: LockTimes = { beatMs: 25, fenceMs: 120, stopMs: 20, takeoverMs: 150 };

/** After so many beats without a quorum's answer the holders are told. */
const BEATS_MISSED = 2.5;

export function doubtAfterMs({ beatMs }: LockTimes): number {
  return BEATS_MISSED * beatMs;
}

/** Is it time to tell a holder who has so long? */
export function isLittleLeft(times: LockTimes, leftMs: number): boolean {
  return leftMs < times.fenceMs - doubtAfterMs(times);
}

/** How long a holder that was not told of any doubt may go on from any moment on: he is told with a beat. */
export function leastLeftMs(times: LockTimes): number {
  return times.fenceMs - doubtAfterMs(times) - times.beatMs;
}

/**
 * After so many beats that nobody heard the next one is let in where tokens are checked: no clock has to be awaited.
 */
const BEATS_FENCED = 4;

export function fencedTakeoverMs({ beatMs }: LockTimes): number {
  return BEATS_FENCED * beatMs;
}

/** How wrong the rate of a clock may be. */
const CLOCK_ERROR = 0.01;

/** The shortest takeover time for which a holder that is cut off has stopped when the next one is let in. */
export function leastTakeoverMs({ fenceMs, stopMs }: Pick<LockTimes, 'fenceMs' | 'stopMs'>): number {
  return Math.floor((fenceMs * (1 + CLOCK_ERROR) + stopMs * (1 - CLOCK_ERROR ** 2)) / (1 - CLOCK_ERROR)) + 1;
}

/** From when a holder's time is over until a member may give him up, by any clock. */
export function marginMs({ fenceMs, takeoverMs }: LockTimes): number {
  return (takeoverMs * (1 - CLOCK_ERROR)) / (1 + CLOCK_ERROR) - fenceMs;
}

const NO_TIMES = { beatMs: undefined, fenceMs: undefined, stopMs: undefined, takeoverMs: undefined };

/** @throws `badarg`, with the number that would be right */
export function checkLockTimes(times: LockTimes): LockTimes {
  // all of them, also one that is not given
  for (const [name, ms] of Object.entries({ ...NO_TIMES, ...times }) as [string, unknown][])
    if (!Number.isSafeInteger(ms) || (ms as number) < 1)
      throw new BadArgumentError(
        `locks.${name} must be a whole number of milliseconds from 1, not ${describeValue(ms)}`,
      );
  const { beatMs, fenceMs, stopMs, takeoverMs } = times;
  if (fenceMs < 4 * beatMs)
    throw new BadArgumentError(`locks.fenceMs must be at least four times beatMs: ${4 * beatMs}, not ${fenceMs}`);
  const least = leastTakeoverMs(times);
  if (takeoverMs >= least) return times;
  throw new BadArgumentError(
    `locks.takeoverMs must be at least ${least} with fenceMs ${fenceMs} and stopMs ${stopMs}, not ${takeoverMs}: ` +
      'a holder that is cut off would still work when the next one is let in',
  );
}
