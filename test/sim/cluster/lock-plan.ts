/** Who asks for which lock in a run, how, for how long, and when he gives up. */
import type { Random } from '../../../kv/testing/random.ts';
import type { Parameters } from './parameters.ts';

/** What a scenario says of its locks. */
export interface LockSpec {
  readonly asks: readonly [least: number, most: number];
  /** One of these; default: TIMES. */
  readonly times?: readonly LockTimes[];
  /** They want one lock, some in bursts, do little, and most give up by a timeout. */
  readonly isCrowd?: boolean;
}

/** The takeover time is the shortest that these allow. */
interface LockTimes {
  readonly beatMs: number;
  readonly fenceMs: number;
  readonly stopMs: number;
}

export interface LockParameters {
  readonly asks: number;
  readonly isCrowd: boolean;
  readonly keys: number;
  readonly times: LockTimes;
  /** Place of the machine whose clock is the slowest: whoever has a lock there stops last. */
  readonly slowest: number;
  /** Share of those who take the lock from whoever has it, and of those who want it handed on at once (`fenced`). */
  readonly steals: number;
  readonly fenced: number;
}

export interface PlannedAsk {
  readonly id: number;
  readonly atMs: number;
  readonly place: number;
  readonly key: number;
  /** In a process that then has the lock, or for a function. */
  readonly kind: 'process' | 'function';
  /** Among how many holders it bears to be; Infinity: shared. */
  readonly permits: number;
  readonly manner: 'wait' | 'ifAvailable' | 'steal';
  readonly isFenced: boolean;
  readonly holdMs: number;
  readonly timeoutMs: number;
  readonly givesUp: GivingUp | null;
}

/** `abort` also ends the wait of a process; the others end the process itself, whether it waits or holds. */
export interface GivingUp {
  readonly how: 'abort' | 'exit' | 'kill';
  /** After the ask; null: when somebody is granted that lock, maybe he himself, and so many milliseconds later. */
  readonly afterMs: number | null;
  readonly laterMs: number;
}

const BURST_MS = 100;
const TIMES: readonly LockTimes[] = [
  { beatMs: 25, fenceMs: 120, stopMs: 20 },
  { beatMs: 50, fenceMs: 300, stopMs: 50 },
  { beatMs: 100, fenceMs: 800, stopMs: 50 },
];

export function drawLockParameters(
  random: Random,
  { asks: [least, most], times = TIMES, isCrowd = false }: LockSpec,
  machines: number,
): LockParameters {
  return {
    asks: least + random.below(most - least + 1),
    isCrowd,
    keys: random.pick([1, 1, 2, 3]),
    times: random.pick(times),
    slowest: random.below(machines),
    steals: random.pick([0, 0, 0, 0.1]),
    fenced: random.pick([0, 0, 0.3]),
  };
}

export function drawAsk(
  random: Random,
  { busyMs, machines }: Parameters,
  { keys, times, steals, fenced, isCrowd }: LockParameters,
  id: number,
): PlannedAsk {
  const { fenceMs } = times;
  const isProcess = random.chance(0.5);
  const manner = random.chance(steals) ? 'steal' : random.chance(0.1) ? 'ifAvailable' : 'wait';
  const ask: PlannedAsk = {
    id,
    atMs: random.between(0, busyMs * 0.95),
    place: random.below(machines),
    key: random.below(keys),
    kind: isProcess ? 'process' : 'function',
    permits: isProcess ? 1 : random.pick([1, 1, 2, 3, Infinity]),
    manner: isProcess ? 'wait' : manner,
    isFenced: random.chance(fenced),
    holdMs: random.between(0, random.pick([1, 40, fenceMs, 4 * fenceMs])),
    timeoutMs: random.chance(0.1) ? random.between(1, 2 * fenceMs) : Infinity,
    givesUp: random.chance(0.35) ? drawGivingUp(random, isProcess, fenceMs) : null,
  };
  if (!isCrowd) return ask;
  const atMs = random.chance(0.2) ? ask.atMs - (ask.atMs % BURST_MS) : ask.atMs;
  return { ...ask, atMs, key: 0, holdMs: ask.holdMs % 40, timeoutMs: random.chance(0.95) ? BURST_MS : Infinity };
}

function drawGivingUp(random: Random, isProcess: boolean, fenceMs: number): GivingUp {
  return {
    how: isProcess ? random.pick(['abort', 'exit', 'kill'] as const) : 'abort',
    afterMs: random.chance(0.5) ? random.between(0, 2 * fenceMs) : null,
    laterMs: random.chance(0.5) ? 0 : random.between(0, 5),
  };
}

export function describeLocks({ asks, keys, times, steals, fenced }: LockParameters): string {
  const { beatMs, fenceMs, stopMs } = times;
  return (
    `${asks} asks for ${keys} locks (stolen ${steals}, fenced ${fenced}), ` +
    `beats every ${beatMs} ms, stopped after ${fenceMs} and ${stopMs} ms`
  );
}
