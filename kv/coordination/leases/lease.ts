/**
 * The register and the timing of a lease (kv/paxos/PROTOCOL.md, 10). A lease is live while its register exists, and its
 * id is never used again.
 */
import { isPid, type Env, type Pid } from '../../../runtime/index.ts';
import {
  listRegisters,
  nameInKey,
  prefixOf,
  rangeOf,
  registerKey,
  selectorOf,
  termIn,
} from '../../backends/registers.ts';
import type { RegisterKey, Registers, RegisterState } from '../../backends/registers.ts';
import type { Selector } from '../../selector.ts';
import { isCount, object } from '../../servers/shape.ts';

export type LeaseId = string;

export interface LeaseRecord {
  /** The lock server that renews the lease. */
  readonly server: Pid;
  /** The holder states its own duration, so nodes with different settings are safe together. */
  readonly leaseMs: number;
  /** The holder's `Incarnation.describe()`. */
  readonly incarnation: unknown;
}

/**
 * One run of a node, from its start to its exit. If other nodes can prove that it has ended, they need not wait for its
 * lease.
 */
export interface Incarnation {
  describe(): unknown;
  /** True only if the incarnation that gave this description can never run again. */
  hasEnded(described: unknown): boolean;
  /** Where the incarnation that gave this description ran, for the log. */
  osProcessOf?(described: unknown): { readonly host: string; readonly pid: number } | null;
}

export const LEASES: Selector = selectorOf('$lease', 'node');
export const LEASE_PREFIX: RegisterKey = prefixOf('$lease', 'node');

const hasRecordFields = object({ server: isPid, leaseMs: isCount });

/** Null if the lease has expired. */
export function leaseIn(state: Pick<RegisterState, 'bytes'>): LeaseRecord | null {
  const value = termIn(state);
  return hasRecordFields(value) ? (value as LeaseRecord) : null;
}

export interface ListedLease {
  readonly id: LeaseId;
  readonly version: number;
  readonly record: LeaseRecord;
}

/** Rejects with a `StoreError`. */
export async function listLeases(registers: Pick<Registers, 'page'>): Promise<ListedLease[]> {
  const leases: ListedLease[] = [];
  // On slow disks an ordinary read soon falls back to a Prepare, which would preempt the renewals of the lease.
  for await (const register of listRegisters(registers, rangeOf(LEASES), { isUrgent: true })) {
    const record = leaseIn(register);
    if (record !== null) leases.push({ id: leaseIdOf(register.key), version: register.version, record });
  }
  return leases;
}

export function leaseIdOf(key: RegisterKey): LeaseId {
  return String(nameInKey(key));
}

export function leaseKey(id: LeaseId): RegisterKey {
  return registerKey('lease', '$lease', 'node', id);
}

export const LEASE_MS_DEFAULT = 5000;
export const LEASE_MS_MIN = 250;

/** The times of a lease, which all follow from the option `leaseMs`. */
export interface LeaseTimes {
  /** T: other nodes expire a lease that has not changed for this long. */
  readonly leaseMs: number;
  readonly renewMs: number;
  /** F: the holder's deadline, counted from when it sent its last successful renewal. */
  readonly validMs: number;
  /** S: the time that holders have to stop after the deadline. */
  readonly stopMs: number;
}

/** The fractions satisfy T (1 - rho) > F (1 + rho) + S (1 - rho^2) for a clock rate error rho of up to 1.5 %. */
export function leaseTimes(leaseMs: number): LeaseTimes {
  return { leaseMs, renewMs: leaseMs / 5, validMs: 0.88 * leaseMs, stopMs: 0.09 * leaseMs };
}

/** The wall clock for leases. A test that moves `Date.now` must not end them. */
export function leaseClock(env: Env): number {
  return env.machineTime?.() ?? env.systemTime();
}

/** A holder's deadline. The monotonic clock stops while the machine is suspended, so the system clock counts too. */
export class Deadline {
  readonly #env: Env;
  readonly #atMs: number;
  readonly #atSystemMs: number;

  constructor(env: Env, afterMs: number) {
    this.#env = env;
    this.#atMs = env.now() + afterMs;
    this.#atSystemMs = leaseClock(env) + afterMs;
  }

  /** Negative after the deadline. */
  remainingMs(): number {
    return Math.min(this.#atMs - this.#env.now(), this.#atSystemMs - leaseClock(this.#env));
  }
}
