/**
 * Runs in which a process has a lock and its node is not heard, while others wait: the rules 10.4 to 10.9 of
 * PROTOCOL.md decide when it stops and when the next one begins. Drawn at random a run seldom comes to that.
 */
import type { Random } from '../../../kv/testing/random.ts';
import type { LockParameters, PlannedAsk } from './lock-plan.ts';
import type { Parameters } from './parameters.ts';
import type { PlannedFault, Plot } from './plan.ts';

/** The cluster size at the bootstrap. */
export const VOTERS = 3;
/** When the holder has the lock for sure. */
const HELD_MS = 300;
/** For what the members do about it when they hear each other again, while the holder still has it. */
const REST_MS = 2500;

interface Stage {
  readonly random: Random;
  readonly times: LockParameters['times'];
  readonly holder: number;
  /** Who wait, in this order. */
  readonly others: readonly number[];
  /** From when on the holder is not heard, and for how long. */
  readonly cutMs: number;
  readonly forMs: number;
}

export function drawPlot(random: Random, { machines, locks, latencyMs }: Parameters): Plot {
  if (locks === null) throw new Error('a plot is about locks');
  const { times, slowest } = locks;
  // The last machine has no vote, so the members can change without hearing it.
  const isChanging = machines > VOTERS && random.chance(0.6);
  const holder = isChanging ? machines - 1 : slowest;
  const others = Array.from({ length: machines }, (_, place) => place).filter((place) => place !== holder);
  if (random.chance(0.5)) others.reverse();
  const stage: Stage = {
    random,
    times,
    holder,
    others,
    cutMs: HELD_MS + random.between(0, 2 * times.beatMs),
    forMs: random.between(1.1, 1.5) * (times.fenceMs + times.stopMs + times.beatMs),
  };
  const isFar = latencyMs[0] > 1 && times.fenceMs > 1000;
  const ways = isFar ? [slowAnswers, slowAnswers, ...WAYS] : WAYS;
  const faults = isChanging ? changing(stage) : random.pick(ways)(stage);
  const busyMs = Math.max(...faults.map(({ atMs }) => atMs)) + stage.forMs + REST_MS;
  const [first, second] = others as [number, number];
  const asks = [
    drawPlotAsk(random, 1, holder, busyMs),
    drawPlotAsk(random, 2, first, 2 * times.beatMs),
    drawPlotAsk(random, 3, second, 0),
  ];
  return { asks, faults, busyMs };
}

const WAYS: readonly ((stage: Stage) => readonly PlannedFault[])[] = [cutOff, twice, standstill];

function cutOff(stage: Stage): readonly PlannedFault[] {
  return [fault(stage, 'nodeSplit', { isTold: stage.random.chance(0.5) })];
}

/** First one member does not hear it, and later another one. */
function twice(stage: Stage): readonly PlannedFault[] {
  const { others, cutMs, forMs, times } = stage;
  const [a, b] = others as [number, number];
  return [
    fault(stage, 'nodeSplit', { a }),
    fault(stage, 'nodeSplit', { a: b, atMs: cutMs + forMs + 2 * times.beatMs + 500 }),
  ];
}

function standstill(stage: Stage): readonly PlannedFault[] {
  return [fault(stage, stage.random.pick(['freeze', 'sleep'] as const))];
}

/** It is not heard any more, and hears answers to what it sent long before. */
function slowAnswers(stage: Stage): readonly PlannedFault[] {
  const { others, cutMs, forMs, times } = stage;
  const slow = others.map((b) => fault(stage, 'slow', { b, forMs: 3 * forMs, roll: 1 }));
  return [...slow, unheard(stage, cutMs + times.fenceMs / 2)];
}

/** It is not heard, and hears that the members change. */
function changing(stage: Stage): readonly PlannedFault[] {
  const { random, others, cutMs } = stage;
  return [
    unheard(stage, cutMs),
    fault(stage, 'wipe', { a: others[2] as number, atMs: cutMs + random.between(50, 500), forMs: 0, isTold: true }),
  ];
}

function unheard(stage: Stage, atMs: number): PlannedFault {
  const side = stage.others.reduce((bits, place) => bits | (1 << place), 0);
  return fault(stage, 'partition', { atMs, side, isOneWay: true });
}

function fault(
  { random, holder, others, cutMs, forMs }: Stage,
  kind: PlannedFault['kind'],
  more: Partial<PlannedFault> = {},
): PlannedFault {
  const usual = { side: 0, isOneWay: false, isTold: false, roll: random.unit() };
  return { atMs: cutMs, kind, a: holder, b: others[0] as number, forMs, ...usual, ...more };
}

function drawPlotAsk(random: Random, id: number, place: number, holdMs: number): PlannedAsk {
  return {
    id,
    atMs: id === 1 ? 0 : 100,
    place,
    key: 0,
    kind: random.pick(['process', 'function'] as const),
    permits: 1,
    manner: 'wait',
    isFenced: false,
    holdMs,
    timeoutMs: Infinity,
    givesUp: null,
  };
}
