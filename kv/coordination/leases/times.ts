/** The times of a lease (kv/paxos/PROTOCOL.md, 10), which all follow from the option `leaseMs`. */
import type { Env } from '../../../runtime/index.ts';

export const LEASE_MS_DEFAULT = 5000;
export const LEASE_MS_MIN = 250;

export interface LeaseTimes {
  /** T: other nodes expire a lease that has not changed for this long. */
  readonly leaseMs: number;
  readonly renewMs: number;
  /** F: the holder's deadline, counted from when it sent its last successful renewal. */
  readonly validMs: number;
  /** S: the time that holders have to stop after the deadline. */
  readonly stopMs: number;
}

/** The shares satisfy T (1 - rho) > F (1 + rho) + S (1 - rho^2) for a clock rate error rho of up to 1.5 %. */
export function leaseTimes(leaseMs: number): LeaseTimes {
  return { leaseMs, renewMs: leaseMs / 5, validMs: 0.88 * leaseMs, stopMs: 0.09 * leaseMs };
}

/** A holder's deadline. The monotonic clock stops while the machine is suspended, so the system clock counts too. */
export class Deadline {
  readonly #env: Env;
  readonly #atMs: number;
  readonly #atSystemMs: number;

  constructor(env: Env, afterMs: number) {
    this.#env = env;
    this.#atMs = env.now() + afterMs;
    this.#atSystemMs = env.systemTime() + afterMs;
  }

  /** Negative after the deadline. */
  remainingMs(): number {
    return Math.min(this.#atMs - this.#env.now(), this.#atSystemMs - this.#env.systemTime());
  }
}
