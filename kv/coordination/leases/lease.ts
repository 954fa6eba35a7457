/** The register of a lease. A lease is live while its register exists, and its id is never used again. */
import { isPid, type Pid } from '../../../runtime/index.ts';
import { prefixOf, registerKey, type RegisterKey } from '../../backends/registers.ts';
import { isCount, object } from '../../common/shape.ts';

export type LeaseId = string;

export interface LeaseRecord {
  /** The lock server that renews the lease. */
  readonly server: Pid;
  /** The holder states its own duration, so nodes with different settings are safe together. */
  readonly leaseMs: number;
  /** The holder's `Incarnation.describe()`. */
  readonly incarnation: unknown;
}

/** One run of a node. Other nodes may be able to prove that it has ended, and then need not wait for its lease. */
export interface Incarnation {
  describe(): unknown;
  /** True only if the incarnation that gave this description can never run again. */
  hasEnded(described: unknown): boolean;
}

export const LEASE_PREFIX: RegisterKey = prefixOf('$lease', 'node');

const hasRecordFields = object({ server: isPid, leaseMs: isCount });

export function isLeaseRecord(value: unknown): value is LeaseRecord {
  return hasRecordFields(value);
}

export function leaseKey(id: LeaseId): RegisterKey {
  return registerKey('lease', '$lease', 'node', id);
}
