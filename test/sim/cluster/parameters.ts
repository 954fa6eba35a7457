/** The parameters of a cluster simulation. The scenario defines their ranges, and the seed determines their values. */
import type { Random } from '../../../kv/tools/testing/random.ts';
import type { PostgresParameters } from '../postgres/database.ts';
import { describeActors, drawActorParameters, type ActorParameters } from './actor-plan.ts';
import { describeJobs, drawJobParameters, type JobParameters, type JobSpec } from './job-plan.ts';
import { drawLockParameters, describeLocks, type LockParameters, type LockSpec } from './lock-plan.ts';
import type { Action } from '../../transfers/orders.ts';
import type { MailFaults } from './mail-faults.ts';
import type { Plot } from './plan.ts';
import { describeTransfers, drawTransferParameters, type TransferParameters } from './transfer-plan.ts';

export interface Parameters {
  readonly machines: number;
  /** The cluster size at the bootstrap. */
  readonly clusterSize: number;
  readonly sizeVaries: boolean;
  readonly replaceAfterMs: number;
  /** Machines are started within this time. */
  readonly startsMs: number;
  /** Whether faults begin when the first node starts, instead of after the cluster has settled. */
  readonly faultsFromStart: boolean;
  /** Operations and faults start within this time. Afterward, all faults heal. */
  readonly busyMs: number;
  readonly operations: number;
  readonly keys: number;
  readonly ledgerWrites: number;
  /** The shares of puts among all operations, of changes among the other operations, and of puts with a lifetime. */
  readonly puts: number;
  readonly changes: number;
  readonly bound: number;
  /** The number of faults of each kind. */
  readonly faults: Readonly<Partial<Record<FaultKind, number>>>;
  readonly faultMsMax: number;
  /** Whether a faulty process forges the replies of members (forger.ts). */
  readonly isForged: boolean;
  /** Whether additional keys are written, listed and watched during the run. */
  readonly hasListsAndWatches: boolean;
  /** Machines lose their data even if the cluster cannot recover from that without a reset. */
  readonly isReckless: boolean;
  readonly latencyMs: readonly [least: number, most: number];
  readonly saveMs: readonly [least: number, most: number];
  readonly netTicktimeMs: number;
  /** The maximum offset of a machine's system time. */
  readonly skewMs: number;
  readonly storage: 'memory' | 'disk';
  /** Null if the nodes run without locks. */
  readonly locks: LockParameters | null;
  /** Null if the nodes are the voters. */
  readonly postgres: PostgresParameters | null;
  /** Null if the nodes host no durable actors. */
  readonly actors: ActorParameters | null;
  /** Null if the nodes host no bank accounts. */
  readonly transfers: TransferParameters | null;
  /** Null if the nodes host no workers with limits. */
  readonly jobs: JobParameters | null;
}

/** The faults and operator requests that faults.ts can inject. */
export type FaultKind =
  | ('break' | 'partition' | 'nodeSplit' | 'link' | 'slow')
  | ('crash' | 'blackout' | 'membersOut' | 'stop' | 'freeze' | 'sleep' | 'kill' | 'killChild' | 'skew')
  | ('fullDisk' | 'hangDisk' | 'failSyncs' | 'wipe' | 'damage' | 'rollback')
  | ('grow' | 'shrink' | 'resize' | 'replace');

/** The ranges from which a scenario's parameters are drawn. A pair is a range, and a list is a set of choices. */
export interface Spec {
  /** Runs take several times as long as others. */
  readonly isLong?: true;
  readonly sizes?: readonly number[];
  /** The number of machines beyond the cluster size. */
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
  /** The maximum duration of a fault. */
  readonly faultMsMax?: number;
  readonly isForged?: true;
  readonly hasListsAndWatches?: true;
  readonly isReckless?: true;
  readonly isInMemory?: true;
  /** The library runs with the limits of small-limits.ts. */
  readonly isSmall?: true;
  /** Some faults wait for a step of the membership. At random times they would rarely hit one. */
  readonly targetsSteps?: true;
  /** The store must serve before the faults heal. */
  readonly staysAvailable?: true;
  readonly replaceAfterMs?: readonly number[];
  readonly ledgerWrites?: readonly [least: number, most: number];
  readonly locks?: LockSpec;
  /** The number of calls of durable actors, which replace the lock requests. Requires `locks` for the leases. */
  readonly actorCalls?: readonly [least: number, most: number];
  /** Replaces some of the parameters that are drawn for those calls. */
  readonly actors?: Partial<ActorParameters>;
  /** Like `actorCalls`, for the orders of the transfer workload. Requires `isSmall`. */
  readonly transferOrders?: readonly [least: number, most: number];
  /** Like `actorCalls`, for the job workload. Requires `isSmall`. */
  readonly jobs?: JobSpec;
  /** The faults of mail-faults.ts, of which a run has one entry. */
  readonly mailFaults?: readonly MailFaults[];
  /** Limits the orders to these actions. */
  readonly transferActions?: readonly Action[];
  /** Selects Postgres mode, and lists the possible shares of exchanges that fail. Requires `isSmall`. */
  readonly postgresFaults?: readonly number[];
  /** Draws a directed sequence of faults and lock requests, which replaces the random ones. */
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
    hasListsAndWatches: spec.hasListsAndWatches ?? false,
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
    actors: spec.actorCalls === undefined ? null : { ...drawActorParameters(random, spec.actorCalls), ...spec.actors },
    transfers: spec.transferOrders === undefined ? null : drawTransferParameters(random, spec.transferOrders, spec),
    jobs: spec.jobs === undefined ? null : drawJobParameters(random, spec.jobs, spec.mailFaults),
  };
}

export function describeParameters(p: Parameters): string {
  const kinds = Object.entries(p.faults).filter(([, count]) => count > 0);
  const faults = [...kinds.map(([kind, count]) => `${count} ${kind}`), ...(p.isForged ? ['forged replies'] : [])].join(
    ', ',
  );
  return (
    `${p.machines} machines, size ${p.clusterSize}, replacement after ${p.replaceAfterMs} ms, ` +
    `${p.operations} operations on ${p.keys} keys in ${Math.round(p.busyMs)} ms ` +
    `(puts ${p.puts}, changes ${p.changes}, bound ${p.bound}); faults: ${faults || 'none'}; latency ${p.latencyMs.join('-')} ms, ` +
    `disk ${p.saveMs.join('-')} ms, tick time ${p.netTicktimeMs} ms, clocks off by up to ${p.skewMs} ms` +
    (p.locks === null ? '' : `; ${describeLocks(p.locks)}`) +
    (p.actors === null ? '' : `; ${describeActors(p.actors)}`) +
    (p.transfers === null ? '' : `; ${describeTransfers(p.transfers)}`) +
    (p.jobs === null ? '' : `; ${describeJobs(p.jobs)}`) +
    (p.postgres === null ? '' : `; Postgres faults ${p.postgres.faults}${p.postgres.isPooled ? ', pooled' : ''}`)
  );
}
