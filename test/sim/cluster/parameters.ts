/** What a run is like: chosen by its scenario and drawn from its seed. */
import type { Random } from '../../../kv/tools/testing/random.ts';
import type { PostgresParameters } from '../postgres/database.ts';
import { describeActors, drawActorParameters, type ActorParameters } from './actor-plan.ts';
import { drawLockParameters, describeLocks, type LockParameters, type LockSpec } from './lock-plan.ts';
import type { Plot } from './plan.ts';

export interface Parameters {
  readonly machines: number;
  /** At the bootstrap. */
  readonly clusterSize: number;
  readonly sizeVaries: boolean;
  readonly replaceAfterMs: number;
  /** Machines are started within this time. */
  readonly startsMs: number;
  /** Faults begin with the first start, not only when the cluster has settled. */
  readonly faultsFromStart: boolean;
  /** Operations and faults are planned within this time; then everything heals. */
  readonly busyMs: number;
  readonly operations: number;
  readonly keys: number;
  readonly ledgerWrites: number;
  /** Share of puts among operations, of changes among the others, and of puts that are bound to something. */
  readonly puts: number;
  readonly changes: number;
  readonly bound: number;
  /** How many of each. */
  readonly faults: Readonly<Partial<Record<FaultKind, number>>>;
  readonly faultMsMax: number;
  /** Somebody answers in the name of members all the while. */
  readonly isForged: boolean;
  /** Further keys are written, listed and watched all the while. */
  readonly hasOnlookers: boolean;
  /** Machines lose their data even if the cluster cannot recover from that without a reset. */
  readonly isReckless: boolean;
  readonly latencyMs: readonly [least: number, most: number];
  readonly saveMs: readonly [least: number, most: number];
  readonly netTicktimeMs: number;
  /** How far the clocks of the machines are off at most. */
  readonly skewMs: number;
  readonly storage: 'memory' | 'disk';
  /** Null if the nodes run without locks. */
  readonly locks: LockParameters | null;
  /** Null if the nodes are the voters. */
  readonly postgres: PostgresParameters | null;
  /** Null if the nodes host no durable actors. */
  readonly actors: ActorParameters | null;
}

/** What happens to a cluster, and what operators ask of it (faults.ts). */
export type FaultKind =
  | ('break' | 'partition' | 'nodeSplit' | 'link' | 'slow')
  | ('crash' | 'blackout' | 'membersOut' | 'stop' | 'freeze' | 'sleep' | 'kill' | 'killChild' | 'skew')
  | ('fullDisk' | 'hangDisk' | 'failSyncs' | 'wipe' | 'damage')
  | ('grow' | 'shrink' | 'resize' | 'replace');

/** What a scenario says of its runs; the rest is drawn. A pair is a range. */
export interface Spec {
  /** Runs take several times as long as others. */
  readonly isLong?: true;
  readonly sizes?: readonly number[];
  /** More machines than votes. */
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
  readonly isInMemory?: true;
  /** The library runs with the limits of in-small.ts. */
  readonly isSmall?: true;
  /** Some faults wait for a step of the membership. At random times they would rarely hit one. */
  readonly targetsSteps?: true;
  /** The store must serve before the faults heal. */
  readonly staysAvailable?: true;
  readonly replaceAfterMs?: readonly number[];
  readonly ledgerWrites?: readonly [least: number, most: number];
  readonly locks?: LockSpec;
  /** Durable actors are called instead of locks. It needs `locks` for the leases. */
  readonly actorCalls?: readonly [least: number, most: number];
  /** The nodes run in Postgres mode, and one of these shares of their exchanges fails. It needs `isSmall`. */
  readonly postgresFaults?: readonly number[];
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
  const counts = Object.entries(spec.faults ?? {}).map(([kind, range]) => [kind, whole(range)] as const);
  const surplus = whole(spec.surplus ?? [0, 0]);
  return {
    machines: size + surplus,
    clusterSize: size,
    sizeVaries: ['grow', 'shrink', 'resize'].some((kind) => kind in (spec.faults ?? {})) || spec.isReckless === true,
    replaceAfterMs: random.pick(spec.replaceAfterMs ?? [100, 1000, 20_000]),
    ledgerWrites: whole(spec.ledgerWrites ?? [0, 0]),
    startsMs: spec.startsMs ?? 100,
    faultsFromStart: spec.faultsFromStart ?? false,
    busyMs: random.between(...(spec.busyMs ?? [300, 2500])),
    operations: whole(spec.operations ?? [10, 50]),
    keys: random.pick(spec.keys ?? [1, 2, 3]),
    puts: random.pick(spec.puts ?? [0.3, 0.5, 0.7]),
    changes: random.pick(spec.changes ?? [0, 0.5, 0.8]),
    bound: random.pick(spec.bound ?? [0]),
    faults: Object.fromEntries(counts),
    latencyMs: random.pick(spec.latencyMs ?? LATENCY_MS),
    saveMs: random.pick(spec.saveMs ?? SAVE_MS),
    faultMsMax: spec.faultMsMax ?? Infinity,
    isForged: spec.isForged ?? false,
    hasOnlookers: spec.hasOnlookers ?? false,
    isReckless: spec.isReckless ?? false,
    storage: spec.isInMemory === true ? 'memory' : 'disk',
    netTicktimeMs: random.pick(spec.netTicktimeMs ?? [1000, 2000, 4000]),
    skewMs: random.pick([0, 50, 5000]),
    locks:
      spec.locks === undefined
        ? null
        : drawLockParameters(random, spec.locks, size + surplus, spec.isReckless === true),
    postgres:
      spec.postgresFaults === undefined
        ? null
        : { faults: random.pick(spec.postgresFaults), isPooled: random.chance(0.5) },
    actors: spec.actorCalls === undefined ? null : drawActorParameters(random, spec.actorCalls),
  };
}

export function describeParameters(p: Parameters): string {
  const kinds = Object.entries(p.faults).filter(([, count]) => count > 0);
  const faults = [...kinds.map(([kind, count]) => `${count} ${kind}`), ...(p.isForged ? ['forged answers'] : [])].join(
    ', ',
  );
  return (
    `${p.machines} machines, size ${p.clusterSize}, replacement after ${p.replaceAfterMs} ms, ` +
    `${p.operations} operations on ${p.keys} keys in ${Math.round(p.busyMs)} ms ` +
    `(puts ${p.puts}, changes ${p.changes}, bound ${p.bound}); faults: ${faults || 'none'}; latency ${p.latencyMs.join('-')} ms, ` +
    `disk ${p.saveMs.join('-')} ms, tick time ${p.netTicktimeMs} ms, clocks off by up to ${p.skewMs} ms` +
    (p.locks === null ? '' : `; ${describeLocks(p.locks)}`) +
    (p.actors === null ? '' : `; ${describeActors(p.actors)}`) +
    (p.postgres === null ? '' : `; Postgres faults ${p.postgres.faults}${p.postgres.isPooled ? ', pooled' : ''}`)
  );
}
