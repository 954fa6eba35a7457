/**
 * The machines of a cluster simulation, with the clocks that the seed has drawn. `faults.ts` injects faults into them,
 * `workload.ts` runs operations on them, and `checks.ts` checks their invariants.
 */
import type { Registers } from '../../../kv/backends/registers.ts';
import type { ThreadRegisters } from '../../../kv/backends/thread-registers.ts';
import { leaseTimes } from '../../../kv/coordination/leases/lease.ts';
import type { Storage } from '../../../kv/storage/storage.ts';
import type { StoredAcceptor } from '../../../kv/storage/table.ts';
import type { Incarnation, Machine } from '../../../kv/tools/testing/incarnation.ts';
import { SimulatedWorld, type Site } from '../../../kv/tools/testing/world.ts';
import { SimulatedPostgres } from '../postgres/database.ts';
import type { LockParameters } from './lock-plan.ts';
import type { Parameters } from './parameters.ts';
import type { BucketContext, QuorateOptions, System } from './system.ts';
import { BackendState, UnreliableRegisters, UnreliableThreadRegisters } from './unreliable-registers.ts';

export type { Site } from '../../../kv/tools/testing/world.ts';

/** The maximum relative error of a clock's rate. */
const CLOCK_ERROR = 0.01;

export class World extends SimulatedWorld {
  readonly system: System;
  readonly parameters: Parameters;
  /** The machines that have lost their data directory. They must not bootstrap a second cluster. */
  readonly wiped: Set<Site> = new Set();
  readonly backend: BackendState = new BackendState();
  readonly postgres: SimulatedPostgres | null;

  constructor(system: System, seed: number, parameters: Parameters, print: ((line: string) => void) | null) {
    const { latencyMs, saveMs, locks } = parameters;
    super({ system, seed, latencyMs, saveMs, print });
    this.system = system;
    this.parameters = parameters;
    this.postgres = parameters.postgres && new SimulatedPostgres(this, parameters.postgres, latencyMs);
    for (let place = 0; place < parameters.machines; place++) {
      const skewMs = this.random.between(-parameters.skewMs, parameters.skewMs);
      const rate = 1 + this.random.between(-CLOCK_ERROR, CLOCK_ERROR);
      this.addSite({ skewMs, ...(locks === null ? { rate, lateMs: 0 } : worstClock(locks, place)) });
    }
  }

  protected override optionsOf(site: Site): QuorateOptions {
    const { clusterSize, netTicktimeMs, storage, replaceAfterMs, locks } = this.parameters;
    const bootstrap = this.wiped.has(site) ? 'join' : 'new';
    const options = { clusterSize, netTicktimeMs, storage, replaceAfterMs, bootstrap } as const;
    if (locks === null) return { ...options, locks: false };
    const life = site.life as Incarnation;
    // small-limits.ts makes the library call these functions.
    const wrappers = {
      wrapServerRegisters: (inner: Registers) => new UnreliableRegisters(inner, this, life, locks),
      wrapThreadRegisters: (inner: ThreadRegisters) => new UnreliableThreadRegisters(inner, this, life, locks),
    };
    if (locks.backendFaults > 0) Object.assign(life.env, wrappers);
    const leaseMs = locks.leasesMs[site.place] as number;
    if (this.postgres === null) return { ...options, leaseMs };
    Object.assign(life.env, { connectPostgres: this.postgres.connectFrom(life) });
    const unset = { peers: undefined, dataDir: undefined, cookie: undefined } as object;
    return { ...unset, postgres: 'postgres://simulated', netTicktimeMs, leaseMs };
  }

  /** A machine loses Postgres when it is partitioned from most other machines. */
  isPartitioned(place: number, direction: 'request' | 'reply'): boolean {
    const isBlocked = ({ place: other }: Site): boolean =>
      direction === 'request' ? this.network.isBlocked(place, other) : this.network.isBlocked(other, place);
    return 2 * this.sites.filter(isBlocked).length >= this.sites.length;
  }

  /** The bucket that the scenario tests. */
  get bucket(): string {
    return this.parameters.locks === null ? this.system.DEFAULT_BUCKET : this.system.LOCK_BUCKET;
  }

  /** The processes of a bucket on a machine, if it runs there. */
  bucketOf(site: Site, bucket: string = this.system.DEFAULT_BUCKET): BucketContext | undefined {
    return site.quorate === null ? undefined : this.system.localBucket(site.quorate.node.scheduler, bucket);
  }

  storageOf({ quorate }: Site): Storage | null {
    return quorate && this.system.storageAt(quorate.node.scheduler);
  }

  tableOf(site: Site, bucket: string = this.system.DEFAULT_BUCKET): StoredAcceptor | undefined {
    return this.storageOf(site)?.tables.get(bucket)?.acceptor;
  }

  /** The system time of a machine, before it is truncated to whole milliseconds. */
  systemTimeOf(site: Site): number {
    return this.clockwork.epochMs + this.nowMs * site.rate + site.skewMs;
  }
}

/** A holder on the slowest machine stops as late as it may, and the other machines expire its lease early. */
function worstClock(
  { leasesMs, slowest, hasLateTimers }: LockParameters,
  place: number,
): Pick<Machine, 'rate' | 'lateMs'> {
  if (place !== slowest) return { rate: 1 + CLOCK_ERROR, lateMs: 0 };
  // Its timers fire on a grid that is almost the stop time wide, and a deadline falls just after a line of that grid.
  return { rate: 1 - CLOCK_ERROR, lateMs: hasLateTimers ? leaseTimes(leasesMs[place] as number).validMs / 10 : 0 };
}
