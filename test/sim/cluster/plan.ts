/**
 * Draws all operations and faults of a run before it begins. Shrinking can then remove one of them without changing the
 * others.
 */
import { Random } from '../../../kv/tools/testing/random.ts';
import type { Knobs } from '../scenario.ts';
import { drawCalls, type PlannedCall } from './actor-plan.ts';
import { drawWork, type PlannedWork } from './job-plan.ts';
import { drawRequest, type PlannedRequest } from './lock-plan.ts';
import { drawParameters, type FaultKind, type Parameters, type Spec } from './parameters.ts';
import { drawOrders, type PlannedOrder } from './transfer-plan.ts';

export interface PlannedOperation {
  readonly atMs: number;
  readonly place: number;
  readonly kind: 'put' | 'get' | 'change' | 'extend';
  readonly key: number;
  readonly id: number;
  readonly bind: readonly BindKind[];
  /** The other key, if the lifetime is bound to a key. */
  readonly otherKey: number;
  /** The time after the call at which the owning process exits, or null if it runs until the end. */
  readonly ownerEndsMs: number | null;
  readonly untilMs: number;
  readonly timeoutMs: number;
  readonly retriesWithoutQuorum: boolean;
}

export type BindKind = 'pid' | 'node' | 'key' | 'until';

export interface PlannedFault {
  readonly atMs: number;
  /** From `atMs` on, it waits until some machine has saved its hard state, and may strike that machine instead. */
  readonly awaitsSave?: boolean;
  readonly kind: FaultKind;
  readonly a: number;
  readonly b: number;
  /** A bit mask of the machines on one side of a partition. */
  readonly side: number;
  readonly isOneWay: boolean;
  readonly isNoticed: boolean;
  readonly forMs: number;
  /** A random number between 0 and 1 for any further choice that the fault makes. */
  readonly roll: number;
}

export interface Plot {
  readonly requests: readonly PlannedRequest[];
  readonly faults: readonly PlannedFault[];
  /** The time at which all faults heal. */
  readonly busyMs: number;
}

export interface Plan {
  readonly parameters: Parameters;
  readonly startsMs: readonly number[];
  readonly operations: readonly PlannedOperation[];
  readonly faults: readonly PlannedFault[];
  /** The requests for locks and roles. */
  readonly requests: readonly PlannedRequest[];
  /** The calls of durable actors. */
  readonly calls: readonly PlannedCall[];
  readonly orders: readonly PlannedOrder[];
  /** The jobs and the erasures. */
  readonly work: readonly PlannedWork[];
}

export function drawPlan(seed: number, spec: Spec, knobs: Knobs): Plan {
  const random = new Random(seed);
  const parameters = drawParameters(random, spec);
  const startsMs = Array.from({ length: parameters.machines }, () => random.between(0, parameters.startsMs));
  const operations = Array.from({ length: parameters.operations }, (_, i) => drawOperation(random, parameters, i));
  const drawnFaults = Object.entries(parameters.faults).flatMap(([kind, count]) =>
    Array.from({ length: count }, () => ({
      ...drawFault(random, parameters, kind as FaultKind),
      awaitsSave: spec.targetsSteps === true && random.chance(0.4),
    })),
  );
  const { locks } = parameters;
  const drawnRequests =
    locks === null
      ? []
      : Array.from({ length: locks.requests }, (_, i) => drawRequest(random, parameters, locks, i + 1));
  const { faults, requests, busyMs } = spec.plot?.(random, parameters) ?? {
    faults: drawnFaults,
    requests: drawnRequests,
    busyMs: parameters.busyMs,
  };
  return {
    parameters: { ...parameters, busyMs },
    startsMs,
    operations: operations.filter((_, i) => knobs[`op${i + 1}`] !== 0),
    faults: faults.filter((_, i) => knobs[`fault${i + 1}`] !== 0),
    requests: requests.filter(({ id }) => knobs[`request${id}`] !== 0),
    calls: drawCalls(random, { ...parameters, busyMs }).filter(({ id }) => knobs[`call${id}`] !== 0),
    orders: drawOrders(random, { ...parameters, busyMs }).filter(({ id }) => knobs[`order${id}`] !== 0),
    work: drawWork(random, { ...parameters, busyMs }).filter(({ id }) => knobs[`job${id}`] !== 0),
  };
}

/**
 * Returns one setting for each planned operation, fault, request, call, order and job, so that shrinking can remove it.
 */
export function knobsOf(plan: Plan): Knobs {
  const knobs: Record<string, number> = {};
  for (const [i] of plan.operations.entries()) knobs[`op${i + 1}`] = 1;
  for (const [i] of plan.faults.entries()) knobs[`fault${i + 1}`] = 1;
  for (const { id } of plan.requests) knobs[`request${id}`] = 1;
  for (const { id } of plan.calls) knobs[`call${id}`] = 1;
  for (const { id } of plan.orders) knobs[`order${id}`] = 1;
  for (const { id } of plan.work) knobs[`job${id}`] = 1;
  return knobs;
}

function drawOperation(random: Random, parameters: Parameters, index: number): PlannedOperation {
  const { busyMs, machines, keys, puts, changes, bound } = parameters;
  const isPut = random.chance(puts);
  return {
    atMs: random.between(0, busyMs * 0.95),
    place: random.below(machines),
    kind: isPut ? 'put' : random.chance(changes) ? random.pick(['change', 'change', 'extend'] as const) : 'get',
    key: random.below(keys),
    id: index + 1,
    bind: isPut && random.chance(bound) ? drawBind(random) : [],
    otherKey: random.below(keys),
    ownerEndsMs: random.chance(0.8) ? random.between(0, busyMs * 0.5) : null,
    untilMs: random.between(-100, busyMs),
    timeoutMs: random.chance(0.2) ? random.between(5, 200) : 10_000,
    retriesWithoutQuorum: random.chance(0.2),
  };
}

function drawBind(random: Random): readonly BindKind[] {
  const first = random.pick(['pid', 'pid', 'node', 'key', 'until'] as const);
  const second = random.pick(['pid', 'node', 'key', 'until'] as const);
  return random.chance(0.25) && first !== second ? [first, second] : [first];
}

export function drawFault(random: Random, { busyMs, machines, faultMsMax }: Parameters, kind: FaultKind): PlannedFault {
  const a = random.below(machines);
  return {
    atMs: random.between(0, busyMs),
    kind,
    a,
    b: (a + 1 + random.below(machines - 1)) % machines,
    side: random.below(2 ** machines),
    isOneWay: random.chance(0.3),
    isNoticed: random.chance(0.6),
    forMs: Math.min(faultMsMax, random.chance(0.2) ? random.between(1000, 6000) : random.between(5, 800)),
    roll: random.unit(),
  };
}
