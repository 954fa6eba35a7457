/**
 * Runs in which the node of a holder fails while other nodes wait for its lock. The lease decides when the holder
 * stops and when the next one starts (PROTOCOL.md, 10). Random faults rarely last long enough for that.
 */
import type { Random } from '../../../kv/tools/testing/random.ts';
import { LOCK_KINDS, plainRequest, ROLE_KINDS, type PlannedRequest } from './lock-plan.ts';
import type { Parameters } from './parameters.ts';
import type { PlannedFault, Plot } from './plan.ts';

/** The cluster size at the bootstrap. */
export const VOTERS = 3;

interface Stage {
  readonly random: Random;
  readonly leaseMs: number;
  readonly holder: number;
  readonly others: readonly number[];
  /** The start and the duration of the fault. */
  readonly atMs: number;
  readonly forMs: number;
}

const FAILURES: readonly ((stage: Stage) => PlannedFault[])[] = [
  (stage) => [fault(stage, 'nodeSplit')],
  (stage) => [cannotSend(stage)],
  (stage) => [fault(stage, stage.random.pick(['freeze', 'sleep'] as const))],
  (stage) => [fault(stage, stage.random.pick(['stop', 'stop', 'crash'] as const), { forMs: 0 })],
  isolateInTurn,
];

/**
 * Draws a run in which the holder's machine sleeps. Timers do not advance during a sleep, so the holder still runs for
 * a moment after its lease has expired. Its network returns later, because otherwise the other nodes would notify it at
 * once.
 */
export function drawSleep(random: Random, parameters: Parameters): Plot {
  const sleep = (stage: Stage): PlannedFault[] => [
    fault(stage, 'sleep', { forMs: 2 * stage.leaseMs + 1000 }),
    fault(stage, 'nodeSplit', { forMs: 3 * stage.leaseMs + 1000, isNoticed: false }),
  ];
  return drawTakeover(random, parameters, [sleep]);
}

/** Draws a run in which the other nodes notice a partition of the holder while its lease is still valid. */
export function drawSplit(random: Random, parameters: Parameters): Plot {
  return drawTakeover(random, parameters, [(stage) => [fault(stage, 'nodeSplit', { isNoticed: true })]]);
}

export function drawTakeover(
  random: Random,
  { machines, locks }: Parameters,
  failures: typeof FAILURES = FAILURES,
): Plot {
  if (locks === null) throw new Error('a takeover needs locks');
  // The last machine has no vote, so the members can change without it.
  const isChanging = machines > VOTERS && random.chance(0.5);
  const holder = isChanging ? machines - 1 : locks.slowest;
  const others = Array.from({ length: machines }, (_, place) => place).filter((place) => place !== holder);
  if (random.chance(0.5)) others.reverse();
  const leaseMs = locks.leasesMs[holder] as number;
  const atMs = 300 + random.between(0.5, 1) * leaseMs;
  const stage: Stage = { random, leaseMs, holder, others, atMs, forMs: random.between(0.7, 1.5) * leaseMs };
  const faults = isChanging ? changeMembers(stage) : random.pick(failures)(stage);
  const busyMs = Math.max(...faults.map((one) => one.atMs + Math.max(one.forMs, stage.forMs))) + leaseMs;
  const kind = locks.hasRoles ? random.pick(ROLE_KINDS) : null;
  const request = (place: number, i: number): PlannedRequest => ({
    ...plainRequest(i + 1, kind ?? random.pick(LOCK_KINDS), place, 0),
    atMs: i < 2 ? i * (atMs - 100) : atMs + random.between(0.5, 1.5) * leaseMs,
    holdMs: place === holder ? busyMs : leaseMs / 4,
  });
  return { requests: [holder, ...others].map(request), faults, busyMs };
}

/** One member is partitioned, and later another one. */
function isolateInTurn(stage: Stage): PlannedFault[] {
  const [a, b] = stage.others as [number, number];
  return [fault(stage, 'nodeSplit', { a }), fault(stage, 'nodeSplit', { a: b, atMs: stage.atMs + stage.forMs + 500 })];
}

function changeMembers(stage: Stage): PlannedFault[] {
  const atMs = stage.atMs + stage.random.between(50, 500);
  return [cannotSend(stage), fault(stage, 'wipe', { a: stage.others[2] as number, atMs, forMs: 0, isNoticed: true })];
}

/** Blocks the messages that the holder sends. The holder still receives messages. */
function cannotSend(stage: Stage): PlannedFault {
  const side = stage.others.reduce((bits, place) => bits | (1 << place), 0);
  return fault(stage, 'partition', { side, isOneWay: true, isNoticed: false });
}

function fault(stage: Stage, kind: PlannedFault['kind'], more: Partial<PlannedFault> = {}): PlannedFault {
  const { random, holder, others, atMs, forMs } = stage;
  const usual = { side: 0, isOneWay: false, isNoticed: random.chance(0.5), roll: random.unit() };
  return { atMs, kind, a: holder, b: others[0] as number, forMs, ...usual, ...more };
}
