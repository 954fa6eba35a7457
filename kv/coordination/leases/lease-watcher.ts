/** Watches the leases of all nodes, and expires those that are no longer renewed (PROTOCOL.md, 10.3 and 10.4). */
import type { Down, Env, Ref, Self } from '../../../runtime/index.ts';
import { innerOf, onAbort } from '../../../runtime/internal.ts';
import type { HintListener, Registers } from '../../backends/registers.ts';
import { asStoreError } from '../../errors.ts';
import { pause } from '../../waiting.ts';
import {
  leaseIdOf,
  leaseIn,
  leaseKey,
  LEASES,
  listLeases,
  type Incarnation,
  type LeaseId,
  type LeaseRecord,
} from './lease.ts';

/** A `suspected` lease is still live, but its node is disconnected or has missed a renewal. */
export type LeaseStatus = 'live' | 'suspected' | 'expired' | 'unknown';

export interface LeaseListener {
  /** A lease has become `suspected` or `expired`. */
  onLeaseFailed(id: LeaseId): void;
  /** Called when this node has expired the lease. */
  onExpiredHere(record: LeaseRecord): void;
}

interface Watched {
  readonly id: LeaseId;
  readonly record: LeaseRecord;
  version: number;
  /** When this node learned of that version, on its monotonic clock. */
  seenAtMs: number;
  isDisconnected: boolean;
  isSuspected: boolean;
  monitor: Ref | null;
  /** Ends the current pause of the loop that checks this lease. */
  wake: AbortController;
}

/** These three times are fractions of the lease duration. */
const SUSPECT_AFTER = 0.4;
const POLL_SILENT = 0.2;
const POLL_DISCONNECTED = 0.02;
/** Expired ids are only a cache. An id that was dropped is read again. */
const EXPIRED_MAX = 1000;
const RETRY_MS = 100;
const DISCOVER_MS = 60_000;

export class LeaseWatcher {
  readonly #registers: Registers;
  readonly #self: Self;
  readonly #env: Env;
  readonly #incarnation: Incarnation;
  readonly #listener: LeaseListener;
  readonly #watched = new Map<LeaseId, Watched>();
  readonly #expired = new Set<LeaseId>();
  readonly #reads = new Map<LeaseId, Promise<void>>();

  /** The watcher runs until `self` exits. */
  constructor(registers: Registers, self: Self, incarnation: Incarnation, listener: LeaseListener) {
    this.#registers = registers;
    this.#self = self;
    this.#env = innerOf(self).scheduler.env;
    this.#incarnation = incarnation;
    this.#listener = listener;
    const unsubscribe = registers.onChange(LEASES, this.#onHint);
    onAbort(self.signal, () => {
      unsubscribe();
      for (const { wake } of this.#watched.values()) wake.abort();
    });
    void this.#discover();
  }

  status(id: LeaseId): LeaseStatus {
    const lease = this.#watched.get(id);
    if (lease === undefined) return this.#expired.has(id) ? 'expired' : 'unknown';
    return lease.isSuspected ? 'suspected' : 'live';
  }

  /** Returns the record of a lease that is live or suspected, and otherwise undefined. */
  recordOf(id: LeaseId): LeaseRecord | undefined {
    return this.#watched.get(id)?.record;
  }

  /** Reads the leases whose status is unknown. Rejects as a read does. */
  async resolve(ids: readonly LeaseId[]): Promise<void> {
    await Promise.all([...new Set(ids)].filter((id) => this.status(id) === 'unknown').map((id) => this.#read(id)));
  }

  onDown({ ref }: Down): void {
    for (const lease of this.#watched.values()) {
      if (lease.monitor?.equals(ref) !== true) continue;
      lease.monitor = null;
      lease.isDisconnected = true;
      lease.wake.abort();
    }
  }

  /** Finds the leases whose hints this node has missed. If their nodes are gone, nothing else would expire them. */
  async #discover(): Promise<void> {
    let waitMs = DISCOVER_MS;
    try {
      for (const { id, version, record } of await listLeases(this.#registers)) this.#observe(id, version, record);
    } catch (error) {
      asStoreError(error);
      waitMs = RETRY_MS;
    }
    this.#env.setTimer(waitMs, () => this.#self.signal.aborted || void this.#discover(), true);
  }

  readonly #onHint: HintListener = (hint) => {
    if (hint === null) return;
    const { key, version, bytes } = hint;
    if (bytes === undefined) this.#read(leaseIdOf(key)).catch(asStoreError);
    else this.#observe(leaseIdOf(key), version, leaseIn({ bytes }));
  };

  #read(id: LeaseId): Promise<void> {
    const read = async (): Promise<void> => {
      const state = await this.#registers.read(leaseKey(id), { isUrgent: true });
      this.#observe(id, state.version, leaseIn(state));
    };
    const reading = this.#reads.get(id) ?? read().finally(() => this.#reads.delete(id));
    this.#reads.set(id, reading);
    return reading;
  }

  /**
   * The wait starts now, when the version is known, and not when it was requested. Otherwise: the read is sent and
   * delayed, the holder renews, the read returns that renewal, and the wait ends before the holder's new deadline.
   */
  #observe(id: LeaseId, version: number, record: LeaseRecord | null): void {
    if (this.#self.signal.aborted || this.#expired.has(id)) return;
    if (record === null) return this.#onExpired(id);
    const known = this.#watched.get(id);
    if (version === known?.version) return;
    const seen = { version, seenAtMs: this.#env.now(), isDisconnected: false, isSuspected: false };
    const lease = Object.assign(known ?? { id, record, monitor: null, wake: new AbortController() }, seen);
    const { server } = lease.record;
    if (lease.monitor === null && this.#self.nodes().includes(server.node)) lease.monitor = this.#self.monitor(server);
    this.#watched.set(id, lease);
    if (known === undefined) void this.#watch(lease);
  }

  #onExpired(id: LeaseId): void {
    const lease = this.#watched.get(id);
    this.#watched.delete(id);
    if (lease?.monitor) this.#self.demonitor(lease.monitor);
    lease?.wake.abort();
    if (this.#expired.add(id).size > EXPIRED_MAX) this.#expired.delete(this.#expired.values().next().value as LeaseId);
    if (lease !== undefined) this.#listener.onLeaseFailed(id);
  }

  async #watch(lease: Watched): Promise<void> {
    while (this.#watched.get(lease.id) === lease && !this.#self.signal.aborted) {
      lease.wake = new AbortController();
      const waitMs = await this.#check(lease).catch((error: unknown) => (asStoreError(error), RETRY_MS));
      await pause(this.#env, waitMs, lease.wake.signal);
    }
  }

  /** Resolves to the time until the next check. */
  async #check(lease: Watched): Promise<number> {
    const { id, version, seenAtMs, record } = lease;
    const { leaseMs } = record;
    const silentMs = this.#env.now() - seenAtMs;
    const hasEnded = this.#incarnation.hasEnded(record.incarnation);
    if (!hasEnded && !lease.isDisconnected && silentMs < SUSPECT_AFTER * leaseMs)
      return SUSPECT_AFTER * leaseMs - silentMs + 1;
    // Hints may have been lost, or this node may be the one that is partitioned.
    await this.#read(id);
    if (lease.version !== version || this.#watched.get(id) !== lease) return 0;
    if (hasEnded || silentMs >= leaseMs) return this.#expire(lease, version).then(() => 0);
    if (!lease.isSuspected) {
      lease.isSuspected = true;
      this.#listener.onLeaseFailed(id);
    }
    // The random part lets one node expire the lease before the others try.
    const untilExpiryMs = seenAtMs + leaseMs * (1 + this.#env.random() / 100) - this.#env.now();
    return Math.max(1, Math.min(untilExpiryMs, leaseMs * (lease.isDisconnected ? POLL_DISCONNECTED : POLL_SILENT)));
  }

  async #expire({ id, record }: Watched, version: number): Promise<void> {
    const { current, isWritten } = await this.#registers.swap(leaseKey(id), version, null, { isUrgent: true });
    this.#observe(id, current.version, leaseIn(current));
    if (isWritten) this.#listener.onExpiredHere(record);
  }
}
