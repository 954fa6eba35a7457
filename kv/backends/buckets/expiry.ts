/**
 * Erases expired keys that no request touches. Reading a key erases it if its lifetime has ended (keys.ts), so this
 * file only decides when to read: when a process of this node exits, when a watched key is due, and in a periodic
 * sweep.
 */
import { isPid, type Down, type Env, type Pid, type Ref, type Self, type TimerHandle } from '../../../runtime/index.ts';
import { onAbort } from '../../../runtime/internal.ts';
import { ALL_KEYS, type KeyRange } from '../../order.ts';
import { bytesOf, KEEP, registerKey, termIn, type RegisterChange } from '../registers.ts';
import { asStoreError, StoreError } from '../../errors.ts';
import { KeyMap } from '../../key-map.ts';
import type { Key } from '../../paxos/messages.ts';
import { pause } from '../../waiting.ts';
import type { Needs } from '../../bucket/context.ts';
import type { ExternalKeys, KeysPage } from './keys.ts';
import type { BucketHost } from './contents.ts';
import type { StoredCell } from './stored-cell.ts';

const RETRY_MS = 100;
/** A watched key that is bound to another key is read at this interval. */
const PARENT_POLL_MS = 1000;
/** On Redis a sweep reads the whole bucket, so the pause after it is at least this many times its duration. */
const SWEEP_PAUSES = 50;
const SWEPT_AT_ONCE = 500;

interface Owner {
  readonly monitor: Ref;
  readonly keys: Map<Key, true>;
}

export class Expiry {
  readonly #self: Self;
  readonly #shared: Needs<'bucket' | 'env' | 'learner' | 'sweepTimes'>;
  readonly #env: Env;
  readonly #store: BucketHost;
  readonly #keys: ExternalKeys;
  /** The processes of this node that keys are bound to, by the key of their pid. */
  readonly #owners = new Map<string, Owner>();
  readonly #ownerOf = new KeyMap<Pid>();
  /** The keys with a lifetime that a watch on this node selects. */
  readonly #watched = new KeyMap<{ readonly lease: string | null; readonly timer: TimerHandle | null }>();

  /** The expiry runs until `self` exits. */
  constructor(
    self: Self,
    shared: Needs<'bucket' | 'env' | 'learner' | 'sweepTimes'>,
    store: BucketHost,
    keys: ExternalKeys,
  ) {
    this.#self = self;
    this.#shared = shared;
    this.#env = shared.env;
    this.#store = store;
    this.#keys = keys;
    for (const [key, pid] of store.owners.get(shared.bucket) ?? []) this.#setOwner(key, pid);
    store.owners.set(shared.bucket, this.#ownerOf);
    const unsubscribe = store.onLeaseEnd((ended) => {
      for (const [key, { lease }] of this.#watched) if (lease === ended) void this.refresh(key);
    });
    onAbort(self.signal, () => {
      unsubscribe();
      for (const { timer } of this.#watched.values()) timer?.cancel();
    });
    void this.#sweepForever();
  }

  /**
   * Monitors the process of this node that the key is bound to. `stored` must not come from a hint, which may be stale.
   */
  followOwner(key: Key, stored: StoredCell | null): void {
    const pid = stored?.cell.bind?.pid;
    if (!this.#self.signal.aborted) this.#setOwner(key, pid?.node === this.#self.node ? pid : null);
  }

  /** Reads the key again when its lifetime may have ended, if a watch selects it. */
  followWatched(key: Key, stored: StoredCell | null): void {
    const bind = stored?.cell.live === true && !this.#self.signal.aborted ? stored.cell.bind : null;
    this.#watched.get(key)?.timer?.cancel();
    this.#watched.delete(key);
    if (bind === null || this.#shared.learner?.isSelected(key) !== true) return;
    const expiresMs = (bind.until ?? Infinity) - this.#store.backend.systemTime();
    const dueMs = bind.key === null ? expiresMs : Math.min(expiresMs, PARENT_POLL_MS);
    const timer =
      dueMs === Infinity ? null : this.#env.setTimer(Math.max(1, dueMs), () => void this.refresh(key), true);
    this.#watched.set(key, { lease: stored?.lease ?? null, timer });
  }

  onDown({ object: pid }: Down): void {
    if (!isPid(pid)) return;
    for (const key of [...(this.#owners.get(pid.key)?.keys.keys() ?? [])]) void this.refresh(key, pid);
  }

  /** Reads the key until that succeeds. */
  async refresh(key: Key, exited?: Pid): Promise<StoredCell | null> {
    const { signal } = this.#self;
    for (; !signal.aborted; await pause(this.#env, RETRY_MS, signal)) {
      const stored = await this.#keys.refresh(key, exited).catch(asStoreError);
      if (!(stored instanceof StoreError)) return stored;
    }
    return null;
  }

  #setOwner(key: Key, pid: Pid | null): void {
    const before = this.#ownerOf.get(key);
    if (before !== undefined) {
      if (before.equals(pid)) return;
      const { keys, monitor } = this.#owners.get(before.key) as Owner;
      this.#ownerOf.delete(key);
      if (keys.delete(key) && keys.size === 0 && this.#owners.delete(before.key)) this.#self.demonitor(monitor);
    }
    if (pid === null) return;
    const owner = this.#owners.get(pid.key);
    // The monitor is renewed, because the process may have exited before this key was written.
    if (owner !== undefined) this.#self.demonitor(owner.monitor);
    this.#owners.set(pid.key, {
      monitor: this.#self.monitor(pid),
      keys: (owner?.keys ?? new KeyMap<true>()).set(key, true),
    });
    this.#ownerOf.set(key, pid);
  }

  async #sweepForever(): Promise<void> {
    const { signal } = this.#self;
    const intervalMs = 2 * this.#shared.sweepTimes.settleAfterMs;
    for (;;) {
      await pause(this.#env, intervalMs * (0.5 + this.#env.random()), signal);
      if (signal.aborted) return;
      await this.#sweepIfDue(intervalMs).catch(asStoreError);
    }
  }

  /** The instances share the work through a register with the time of the next sweep. */
  async #sweepIfDue(intervalMs: number): Promise<void> {
    const { backend } = this.#store;
    const turn = registerKey('sweep', '$sweep', 'bucket', this.#shared.bucket);
    const startedMs = backend.systemTime();
    const claim: RegisterChange = (next) => (Number(termIn(next)) > startedMs ? KEEP : bytesOf(startedMs + intervalMs));
    if (!(await backend.change(turn, claim)).isWritten) return;
    for (let rest: KeyRange | null = ALL_KEYS; rest !== null && !this.#self.signal.aborted;) {
      const page: KeysPage = await this.#keys.page(rest, SWEPT_AT_ONCE, Math.ceil(startedMs));
      const garbage = page.cells.filter(([, stored]) => this.#isGarbage(stored));
      await Promise.all(garbage.map(([key, stored]) => this.#keys.purge(key, stored)));
      rest = page.rest;
    }
    const pauseMs = Math.min(SWEEP_PAUSES * (backend.systemTime() - startedMs), 60 * intervalMs);
    if (pauseMs > intervalMs) await backend.change(turn, () => bytesOf(startedMs + pauseMs));
  }

  /** A tombstone stays until watches have seen it. With a fencing record, it stays until the time in its lifetime. */
  #isGarbage({ cell, writtenMs }: StoredCell): boolean {
    const untilMs = cell.bind?.until ?? writtenMs + this.#shared.sweepTimes.settleAfterMs;
    return !cell.live && untilMs <= this.#store.backend.systemTime();
  }
}
