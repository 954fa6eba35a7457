/** What the buckets of a node in Postgres or Redis mode get from its cluster service. */
import type { Pid } from '../../../runtime/index.ts';
import type { Scheduler } from '../../../runtime/internal.ts';
import type { Backend } from '../../backends/backend.ts';

/** This name is registered for as long as such a node runs, also while its system thread restarts. */
export const EXTERNAL_MODE = 'Quorate.External';

export function isExternal(at: Scheduler): boolean {
  return at.whereis(EXTERNAL_MODE) !== undefined;
}

export interface ExternalStore {
  /** The store is valid until this process exits. */
  readonly service: Pid;
  readonly backend: Backend;
  /** Resolves to the id of this node's lease. Rejects with a `StoreError`. */
  ownLease(timeoutMs: number): Promise<string>;
  /** A linearizable read. Rejects with a `StoreError`. */
  isLeaseLive(lease: string, timeoutMs: number): Promise<boolean>;
  /** Like all hints, these calls may be lost. Returns the function that ends them. */
  onLeaseEnd(listener: (lease: string) => void): () => void;
  /** The bucket runs on this node until `stopped` aborts. */
  onBucketUp(bucket: string, stopped: AbortSignal): void;
}

/** Only the scheduler of the system thread has an entry. */
export const externalStores: WeakMap<Scheduler, ExternalStore> = new WeakMap();
