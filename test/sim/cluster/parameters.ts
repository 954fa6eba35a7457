/** What a run is like: chosen by its scenario and drawn from its seed. */
import type { Random } from '../../../kv/testing/random.ts';
import { drawLockParameters, describeLocks, type LockParameters, type LockSpec } from './lock-plan.ts';
import type { Plot } from './plan.ts';

export interface Parameters {
  readonly machines: number;
  /** Seats at the founding. */
  readonly clusterSize: number;
  readonly sizeVaries: boolean;
  /** Machines are started within this time. */
  readonly startsMs: number;
  /** Faults begin with the first start, not only when the cluster has settled. */
  readonly faultsFromStart: boolean;
  /** Operations and faults are planned within this time; then everything heals. */
  readonly busyMs: number;
  readonly operations: number;
  readonly keys: number;
  /** Share of puts among operations, of changes among the others, and of puts that are bound to something. */
  readonly puts: number;
  readonly changes: number;
  readonly bound: number;
  /** How many of each. */
  readonly faults: Readonly<Record<FaultKind, number>>;
  readonly faultMsMax: number;
  /** Somebody answers in the name of members all the while. */
  readonly isForged: boolean;
  /** Further keys are written, listed and watched all the while. */
  readonly hasOnlookers: boolean;
  /** Machines lose their memory whether or not the others can give it back. */
  readonly isReckless: boolean;
  readonly latencyMs: readonly [least: number, most: number];
  readonly saveMs: readonly [least: number, most: number];
  readonly netTicktimeMs: number;
  /** How far the clocks of the machines are off at most. */
  readonly skewMs: number;
  /** Where values are: on disks nothing is ever lost. */
  readonly storage: 'memory' | 'disk';
  /** Null: nobody asks for locks, and the nodes keep none. */
  readonly locks: LockParameters | null;
}

/** What befalls a cluster, and what operators ask of it. */
const FAULT_KINDS = [
  'break',
  'partition',
  'slow',
  'crash',
  'blackout',
  'stop',
  'freeze',
  'kill',
  'killBucket',
  'skew',
  'nodeSplit',
  'grow',
  'shrink',
  'replace',
] as const;

/** Drawn only where they are wanted: so the seeds of the other scenarios stay what they were. */
const RARE_KINDS = ['fullDisk', 'sleep', 'membersOut', 'hangDisk', 'handOver', 'loss', 'link', 'resize'] as const;

export type FaultKind = (typeof FAULT_KINDS)[number] | (typeof RARE_KINDS)[number];

/** What a scenario says of its runs; the rest is drawn. A pair is a range. */
export interface Spec {
  /** Runs take several times as long as others. */
  readonly isLong?: true;
  readonly sizes?: readonly number[];
  /** More machines than seats. */
  readonly surplus?: readonly [least: number, most: number];
  readonly faults?: Partial<Record<FaultKind, readonly [least: number, most: number]>>;
  readonly startsMs?: number;
  readonly faultsFromStart?: boolean;
  readonly busyMs?: readonly [least: number, most: number];
  readonly operations?: readonly [least: number, most: number];
  readonly keys?: readonly number[];
  readonly puts?: readonly number[];
  readonly changes?: readonly number[];
  readonly bound?: readonly number[];
  readonly latencyMs?: readonly (readonly [least: number, most: number])[];
  readonly saveMs?: readonly (readonly [least: number, most: number])[];
  readonly netTicktimeMs?: readonly number[];
  /** Faults last no longer. */
  readonly faultMsMax?: number;
  readonly isForged?: true;
  readonly hasOnlookers?: true;
  readonly isReckless?: true;
  readonly isOnDisk?: true;
  readonly locks?: LockSpec;
  /** Nothing else happens than this. */
  readonly plot?: (random: Random, parameters: Parameters) => Plot;
}

const LATENCY_MS = [
  [0.05, 0.5],
  [0.1, 3],
  [1, 15],
] as const;

const SAVE_MS = [
  [0.05, 1],
  [1, 20],
] as const;

export function drawParameters(random: Random, spec: Spec): Parameters {
  const size = random.pick(spec.sizes ?? [3, 3, 5]);
  const whole = ([least, most]: readonly [number, number]): number => least + random.below(most - least + 1);
  const counts: [FaultKind, number][] = FAULT_KINDS.map((kind) => [kind, whole(spec.faults?.[kind] ?? [0, 0])]);
  for (const kind of RARE_KINDS) {
    const range = spec.faults?.[kind];
    counts.push([kind, range === undefined ? 0 : whole(range)]);
  }
  const surplus = whole(spec.surplus ?? [0, 0]);
  return {
    machines: size + surplus,
    clusterSize: size,
    sizeVaries: ['grow', 'shrink', 'resize'].some((kind) => kind in (spec.faults ?? {})),
    startsMs: spec.startsMs ?? 100,
    faultsFromStart: spec.faultsFromStart ?? false,
    busyMs: random.between(...(spec.busyMs ?? [300, 2500])),
    operations: whole(spec.operations ?? [10, 50]),
    keys: random.pick(spec.keys ?? [1, 2, 3]),
    puts: random.pick(spec.puts ?? [0.3, 0.5, 0.7]),
    changes: random.pick(spec.changes ?? [0, 0.5, 0.8]),
    bound: random.pick(spec.bound ?? [0]),
    faults: Object.fromEntries(counts) as Record<FaultKind, number>,
    latencyMs: random.pick(spec.latencyMs ?? LATENCY_MS),
    saveMs: random.pick(spec.saveMs ?? SAVE_MS),
    faultMsMax: spec.faultMsMax ?? Infinity,
    isForged: spec.isForged ?? false,
    hasOnlookers: spec.hasOnlookers ?? false,
    isReckless: spec.isReckless ?? false,
    storage: spec.isOnDisk === true ? 'disk' : 'memory',
    netTicktimeMs: random.pick(spec.netTicktimeMs ?? [1000, 2000, 4000]),
    skewMs: random.pick([0, 50, 5000]),
    locks: spec.locks === undefined ? null : drawLockParameters(random, spec.locks, size + surplus),
  };
}

export function describeParameters(p: Parameters): string {
  const kinds = Object.entries(p.faults).filter(([, count]) => count > 0);
  const faults = [...kinds.map(([kind, count]) => `${count} ${kind}`), ...(p.isForged ? ['forged answers'] : [])].join(
    ', ',
  );
  return (
    `${p.machines} machines, ${p.operations} operations on ${p.keys} keys in ${Math.round(p.busyMs)} ms ` +
    `(puts ${p.puts}, changes ${p.changes}, bound ${p.bound}); faults: ${faults || 'none'}; latency ${p.latencyMs.join('-')} ms, ` +
    `disk ${p.saveMs.join('-')} ms, tick time ${p.netTicktimeMs} ms, clocks off by up to ${p.skewMs} ms` +
    (p.locks === null ? '' : `; ${describeLocks(p.locks)}`)
  );
}
