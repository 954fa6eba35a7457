/** The state that the cluster service shares with the buckets and the lock server in Postgres and Redis mode. */
import type { Pid, Self } from '../../../runtime/index.ts';
import { innerOf, type Scheduler } from '../../../runtime/internal.ts';
import type { Archive, Backend } from '../../backends/backend.ts';
import type { BucketHost } from '../../backends/buckets/contents.ts';
import { leaseKey, type LeaseId } from '../../coordination/leases/lease.ts';
import { callService } from '../../coordination/lock-server/client.ts';
import { LOCK_BUCKET } from '../../coordination/lock-server/messages.ts';
import { asStoreError, noQuorum } from '../../errors.ts';
import type { Key } from '../../paxos/messages.ts';
import { pause } from '../../waiting.ts';
import { Instances } from './instances.ts';
import type { Links } from './links.ts';

const LEASE_POLL_MS = 20;

/** Only the scheduler of the system thread has an entry. */
export const externalStores: WeakMap<Scheduler, ExternalStore> = new WeakMap();

export class ExternalStore implements BucketHost {
  readonly service: Pid;
  readonly backend: Backend;
  readonly archive: Archive;
  readonly instances: Instances;
  readonly buckets: Set<string> = new Set();
  readonly owners: Map<string, Map<Key, Pid>> = new Map();
  /** The node must not take a lease before this time. */
  leasesFromMs = 0;
  readonly #at: Scheduler;

  constructor(service: Self, backend: Backend, archive: Archive, links: Links) {
    this.service = service.pid;
    this.backend = backend;
    this.archive = archive;
    this.instances = new Instances(service, backend, links);
    this.#at = innerOf(service).scheduler;
  }

  async ownLease(timeoutMs: number): Promise<LeaseId> {
    const at = this.#at;
    for (const untilMs = at.env.now() + timeoutMs; ; await pause(at.env, LEASE_POLL_MS)) {
      const lease = await callService(at, { kind: 'lease' }, timeoutMs).catch(asStoreError);
      if (typeof lease === 'string') return lease;
      if (at.env.now() >= untilMs || !at.isAlive(this.service)) throw noQuorum(LOCK_BUCKET);
    }
  }

  async isLeaseLive(lease: LeaseId, timeoutMs: number): Promise<boolean> {
    return (await this.backend.read(leaseKey(lease), { timeoutMs })).bytes !== null;
  }

  onLeaseEnd(listener: (lease: LeaseId) => void): () => void {
    return this.instances.onLeaseEnd(listener);
  }
}
