/** A closed-loop load generator. It keeps a fixed number of requests in flight, and reports throughput and latency. */
import type { Size } from '../case.ts';
import { quantileOf, sortNumbers } from '../statistics.ts';

/** Code that runs once per event loop turn is optimized only after thousands of turns. */
export const WARMUP_MS = 5000;
/** A caller's request takes at least one turn, so a fast system is warm sooner. */
const WARMUP_REQUESTS = 5000;
const WARMUP_MIN_MS = 2000;
const MEASURE_MS = 2000;
/** A measurement is divided into this many throughput samples. */
const WINDOWS = 6;
const WINDOWS_MIN = 4;

export interface Load {
  /** Requests per second, with one sample per window. */
  readonly rate: readonly number[];
  /** The median latency in microseconds. */
  readonly p50: number;
  readonly p99: number;
}

/** Performs request number `i` for one of the concurrent callers, and rejects if it fails. `i` is never repeated. */
export type Request = (i: number, caller: number) => Promise<unknown>;

let nextRequest = 0;

/** Warms up and then measures, with the same number of callers. */
export async function driveWarm(size: Size, callers: number, request: Request): Promise<Load> {
  const firstMs = size.of(WARMUP_MIN_MS, 0);
  const requestsEach = (await driveFor(firstMs, callers, request)).length / callers;
  const restMs = Math.min(size.of(WARMUP_MS, 0), (firstMs * WARMUP_REQUESTS) / requestsEach) - firstMs;
  if (restMs > 0) await driveFor(restMs, callers, request);
  const start = performance.now();
  const done = await driveFor(size.of(MEASURE_MS, 20), callers, request);
  return summarizeLoad(done, start, size.of(MEASURE_MS / WINDOWS, Infinity));
}

/** Runs concurrent callers for `lengthMs`. Every caller makes at least one request, even if `lengthMs` is 0. */
export async function driveFor(lengthMs: number, callers: number, request: Request): Promise<Completed[]> {
  const done: Completed[] = [];
  const end = performance.now() + lengthMs;
  const loop = async (caller: number): Promise<void> => {
    let now = performance.now();
    do {
      const start = now;
      await request(nextRequest++, caller);
      now = performance.now();
      done.push({ at: now, tookMs: now - start });
    } while (now < end);
  };
  await Promise.all(Array.from({ length: callers }, (_, caller) => loop(caller)));
  return done;
}

/** Performs the requests from 0 to `count - 1` with concurrent callers. */
export async function driveCount(count: number, callers: number, request: Request): Promise<void> {
  let next = 0;
  const loop = async (caller: number): Promise<void> => {
    while (next < count) await request(next++, caller);
  };
  await Promise.all(Array.from({ length: callers }, (_, caller) => loop(caller)));
}

interface Completed {
  readonly at: number;
  readonly tookMs: number;
}

function summarizeLoad(done: readonly Completed[], start: number, windowMs: number): Load {
  const sorted = sortNumbers(done.map(({ tookMs }) => tookMs * 1000));
  return {
    rate: ratesOf(done, start, windowMs),
    p50: quantileOf(sorted, 0.5),
    p99: quantileOf(sorted, 0.99),
  };
}

/**
 * Returns the rate of each complete time window, including windows without a completed request. A short run counts as a
 * single window.
 */
function ratesOf(done: readonly Completed[], start: number, windowMs: number): number[] {
  const elapsedMs = (done.at(-1)?.at ?? start) - start;
  const windows = Math.floor(elapsedMs / windowMs);
  if (windows < WINDOWS_MIN) return [(done.length * 1000) / elapsedMs];
  const counts = new Array<number>(windows).fill(0);
  for (const { at } of done) {
    const window = Math.floor((at - start) / windowMs);
    if (window < windows) counts[window] = (counts[window] as number) + 1;
  }
  return counts.map((count) => (count * 1000) / windowMs);
}
