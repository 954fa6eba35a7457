/**
 * Checks the safety of locks and roles as their holders see it: mutual exclusion, increasing tokens, and the time that
 * `remainingMs` guarantees.
 */
import { leaseTimes } from '../../../kv/coordination/leases/lease.ts';
import type { Incarnation } from '../../../kv/tools/testing/incarnation.ts';
import { Violation } from '../invariants.ts';
import type { LockParameters } from './lock-plan.ts';
import type { Hold } from './system.ts';
import type { Site, World } from './world.ts';

export interface Holder {
  readonly name: string;
  /** What it holds, such as `lock 1` or `leader 0`. */
  readonly resource: string;
  readonly life: Incarnation;
  /** Null for a `{ global }` name and a cron job. */
  readonly hold: Hold | null;
  /** Whether it still acts as the holder: its process is alive, or its function has not been told to stop. */
  readonly isActive: () => boolean;
  /** Default: 1. */
  readonly permits?: number;
  readonly isFenced?: boolean;
  /** Whether the guarantee of `remainingMs` no longer applies, for a reason that only the workload knows. */
  readonly isPromiseVoid?: () => boolean;
}

/** A steal removes the holders with lower tokens. While its token is unknown, it may have removed any holder. */
export interface Steal {
  readonly resource: string;
  token: number | null;
}

interface Tracked extends Holder {
  readonly permits: number;
  readonly token: number;
  /** The true time until which `remainingMs` has ruled out another holder. */
  promisedMs: number;
}

export class LockChecks {
  readonly steals: Steal[] = [];
  readonly #world: World;
  readonly #locks: LockParameters;
  /** All holders so far, and those that are still active, by resource. */
  readonly #holders = new Map<string, Tracked[]>();
  readonly #active = new Map<string, readonly Tracked[]>();
  /** A sleep shows only on the system clock, so a node whose clock was also set back may not notice it. */
  readonly #stepped = new WeakSet<Incarnation>();
  readonly #slept = new WeakSet<Incarnation>();

  constructor(world: World, locks: LockParameters) {
    this.#world = world;
    this.#locks = locks;
  }

  onClockSet({ life }: Site): void {
    if (life !== null) this.#stepped.add(life);
  }

  onHeld(given: Holder): void {
    const { resource, life, hold } = given;
    if (life.isOver) return;
    const holder: Tracked = { permits: 1, ...given, token: hold?.token ?? 0, promisedMs: 0 };
    const earlier = this.#holders.get(resource) ?? [];
    this.#world.note(life.machine.place, `${holder.name} holds ${resource}`, String(holder.token));
    this.#holders.set(resource, [...earlier, holder]);
    this.#active.set(resource, [...(this.#active.get(resource) ?? []), holder]);
    const problem = earlier.map((other) => this.#compare(holder, other)).find((found) => found !== null);
    if (problem !== undefined) this.#world.fail(new Violation(`${describe(holder)} got ${resource}, ${problem}`));
  }

  /** Runs after every event. */
  check(): void {
    for (const { life } of this.#world.sites) if (life?.woke.wasAsleep === true) this.#slept.add(life);
    for (const [resource, holders] of this.#active) {
      const active = holders.filter((one) => !one.life.isOver && one.isActive());
      if (active.length === 0) this.#active.delete(resource);
      else if (active.length < holders.length) this.#active.set(resource, active);
      const running = active.filter((one) => this.#isAccountable(one));
      for (const one of running) this.#notePromise(one);
      if (running.length > 1) this.#checkExclusion(running);
    }
  }

  /** Checks that no holder still relies on a lease that has expired. */
  onLeaseExpired(owner: Incarnation): void {
    const holders = [...this.#active.values()].flat().filter(({ life }) => life === owner && !life.isOver);
    const unaware = holders.find(({ hold }) => (hold?.remainingMs() ?? 0) > 0);
    if (unaware !== undefined)
      this.#world.fail(new Violation(`the lease of ${describe(unaware)} expired while remainingMs was still positive`));
  }

  isHeld(resource: string): boolean {
    return this.#active.has(resource);
  }

  #checkExclusion(running: readonly Tracked[]): void {
    const newest = Math.max(...running.map(({ token }) => token));
    const counted = running.filter((one) => one.token === newest || !this.#mayBeDisplaced(one));
    if (counted.length <= Math.min(...counted.map(({ permits }) => permits))) return;
    throw new Violation(`${counted.map(describe).join(' and ')} hold ${counted[0]?.resource} at once`);
  }

  #notePromise(holder: Tracked): void {
    const remainingMs = (holder.hold?.remainingMs() ?? 0) / holder.life.machine.rate;
    holder.promisedMs = Math.max(holder.promisedMs, this.#world.nowMs + remainingMs);
    // Another node may have seen the last renewal at once, and may expire the lease one duration later.
    const renewedMs = this.#world.backend.renewedMs.get(holder.life) ?? Infinity;
    if (holder.promisedMs > renewedMs + (this.#locks.leasesMs[holder.life.machine.place] as number))
      throw new Violation(`${describe(holder)} has a remainingMs that outlasts its lease`);
  }

  /** Compares a new holder with an earlier holder, and returns the violation or null. */
  #compare(holder: Tracked, other: Tracked): string | null {
    if (holder.hold === null || (holder.permits > 1 && other.permits > 1)) return null;
    if (holder.token === other.token) return `with the token of ${describe(other)}`;
    if (holder.token < other.token) {
      const mayBeLate = this.#mayBeDisplaced(holder) || !this.#isAccountable(holder);
      return mayBeLate ? null : `after ${describe(other)} had a higher token`;
    }
    const { life, hold, promisedMs } = other;
    const isNodeEnding = life.isOver || this.#world.sites[life.machine.place]?.isStopping === true;
    if (isNodeEnding || hold?.state === 'released' || other.isPromiseVoid?.() || this.#mayBeDisplaced(other))
      return null;
    const leftMs = promisedMs - this.#world.nowMs;
    return leftMs > 0 ? `although ${describe(other)} was guaranteed another ${leftMs} ms` : null;
  }

  /**
   * Whether mutual exclusion applies to the holder now. A holder that was paused beyond its deadline continues until
   * its timers have run, and timers do not advance while the machine sleeps.
   */
  #isAccountable({ life, hold }: Holder): boolean {
    if (life.isFrozen || (this.#stepped.has(life) && (life.woke.wasAsleep || this.#slept.has(life)))) return false;
    if ((hold?.remainingMs() ?? 0) > 0) return true;
    const { stopMs, leaseMs } = leaseTimes(this.#locks.leasesMs[life.machine.place] as number);
    return life.woke.atMs + (this.#slept.has(life) || life.woke.wasAsleep ? leaseMs : stopMs) <= this.#world.nowMs;
  }

  /** Whether the holder may overlap with later holders, in which case only its token orders it before them. */
  #mayBeDisplaced({ isFenced, resource, token }: Tracked): boolean {
    return isFenced || this.steals.some((steal) => steal.resource === resource && (steal.token ?? Infinity) > token);
  }
}

function describe({ name, life, hold }: Holder): string {
  return `${name} on ${life.machine.name}${hold === null ? '' : ` (${hold.state}, token ${hold.token})`}`;
}

export function isHolding({ state }: Hold): boolean {
  return state === 'held' || state === 'doubtful';
}
