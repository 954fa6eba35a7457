/** Measures one request with 64 callers and with a single caller. The store and lock cases report these figures. */
import type { Ratio, Samples, Size, Unit } from '../case.ts';
import { driveWarm, type Request } from './drive.ts';

export const CALLERS = 64;
export const LEVELS: readonly number[] = [CALLERS, 1];

export const LEVEL_FIGURES: Readonly<Record<string, Unit>> = Object.fromEntries(
  LEVELS.flatMap((callers): [string, Unit][] => [
    [`rate@${callers}`, 'per_s'],
    [`p50@${callers}`, 'us'],
    [`p99@${callers}`, 'us'],
  ]),
);

export async function driveLevels(size: Size, request: Request): Promise<Samples> {
  const samples: Record<string, readonly number[]> = {};
  for (const callers of LEVELS) {
    const { rate, p50, p99 } = await driveWarm(size, callers, request);
    Object.assign(samples, { [`rate@${callers}`]: rate, [`p50@${callers}`]: [p50], [`p99@${callers}`]: [p99] });
  }
  return samples;
}

/** Compares the throughput with 64 callers and the median latency of a single caller. */
export function levelRatios(of: string, ...others: readonly string[]): Ratio[] {
  return others.flatMap((to) => [`rate@${CALLERS}`, 'p50@1'].map((figure) => ({ figure, of, to })));
}

/** The least ratio of the throughputs with 64 callers. */
export function rateTarget(what: string, of: string, to: string, atLeast: number): Ratio {
  return { figure: `rate@${CALLERS}`, of, to, target: { label: `${what}, ${CALLERS} callers, to ${to}`, atLeast } };
}

/** The highest ratio of the median latencies of a single caller. */
export function latencyTarget(what: string, of: string, to: string, atMost: number): Ratio {
  return { figure: 'p50@1', of, to, target: { label: `${what}, latency of one caller, to ${to}`, atMost } };
}
