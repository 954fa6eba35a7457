/**
 * Delays the grants of locks after the database server has changed. Otherwise:
 *
 * 1. Instance A gets a lock, and the primary fails before its standby has that write.
 * 2. The standby is promoted. A cannot reach it yet, and holds the lock until the deadline of its lease.
 * 3. Instance B finds the lock free.
 *
 * After a recovery, even A's lease may be lost, so grants wait for one lease. After a clean restart, they wait only
 * until each lease has been renewed, which its node does not do if it misses a write. Existing holds continue.
 */
import type { Env } from '../../../runtime/index.ts';
import type { Backend } from '../../backends/backend.ts';
import type { ServerChange } from '../../backends/postgres/exchange.ts';
import { KEEP, type RegisterChange } from '../../backends/registers.ts';
import { pause } from '../../waiting.ts';
import { listLeases } from '../../coordination/leases/lease.ts';
import { lockPrefix, readQueue } from '../../coordination/lock-server/queue.ts';
import { asStoreError, StoreError } from '../../errors.ts';

const POLL_MS = 200;
const LOCK_PREFIX = lockPrefix();
const NEXT_VERSION = -1;

export class Grants {
  /** The backend, in which a change that grants a lock waits for the end of the delay. */
  readonly backend: Backend;
  readonly #inner: Backend;
  readonly #env: Env;
  readonly #signal: AbortSignal;
  readonly #leaseMs: number;
  readonly #delays = new Set<Promise<void>>();

  constructor(inner: Backend, env: Env, leaseMs: number, signal: AbortSignal) {
    this.#inner = inner;
    this.#env = env;
    this.#leaseMs = leaseMs;
    this.#signal = signal;
    this.backend = {
      get outage() {
        return inner.outage;
      },
      insertStatement: inner.insertStatement,
      read: (key, options) => inner.read(key, options),
      change: (key, change, options) =>
        key.startsWith(LOCK_PREFIX) ? this.#changeLock(key, change, options) : inner.change(key, change, options),
      swap: (key, version, bytes, options) => inner.swap(key, version, bytes, options),
      page: (range, limit, options) => inner.page(range, limit, options),
      skipVersions: (count) => inner.skipVersions?.(count),
      onChange: (selector, listener) => inner.onChange(selector, listener),
      onTopic: (topic, listener) => inner.onTopic(topic, listener),
      systemTime: () => inner.systemTime(),
      post: (node, datagram) => inner.post(node, datagram),
      close: () => inner.close(),
    };
  }

  delay(change: ServerChange): void {
    const delay = this.#waitForHolders(change).finally(() => this.#delays.delete(delay));
    this.#delays.add(delay);
  }

  readonly #changeLock: Backend['change'] = async (key, change, options) => {
    for (;;) {
      let isDelayed = false;
      const unlessDelayed: RegisterChange = (current) => {
        const next = change(current);
        isDelayed = this.#delays.size > 0 && next !== KEEP && grantsLock(next);
        return isDelayed ? KEEP : next;
      };
      const result = await this.#inner.change(key, unlessDelayed, options);
      if (!isDelayed) return result;
      await Promise.all(this.#delays);
    }
  };

  async #waitForHolders({ epoch, sinceChangeMs, sinceRecoveryMs }: ServerChange): Promise<void> {
    const env = this.#env;
    const noticedMs = env.now();
    for (let leaseMs = this.#leaseMs; !this.#signal.aborted; await pause(env, POLL_MS, this.#signal)) {
      const leases = await listLeases(this.#inner).catch(asStoreError);
      if (leases instanceof StoreError) continue;
      leaseMs = Math.max(leaseMs, ...leases.map(({ record }) => record.leaseMs));
      const leftMs = noticedMs + leaseMs - env.now();
      if (leftMs <= sinceChangeMs || leases.every(({ version }) => version > epoch))
        return leftMs > sinceRecoveryMs ? pause(env, leftMs - sinceRecoveryMs, this.#signal) : undefined;
    }
  }
}

/** A new grant takes the version of its write as its token. */
function grantsLock(bytes: string | null): boolean {
  return readQueue({ bytes, version: NEXT_VERSION }).some(({ token }) => token === NEXT_VERSION);
}
