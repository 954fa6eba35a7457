/**
 * Purges tombstones and entries that hold only a promise (PROTOCOL.md, 6). An instance purges what its own changes have
 * left. Every few minutes, one instance also sweeps all servers for what crashes and outages have left.
 */
import type { Env, TimerHandle } from '../../../runtime/index.ts';
import { KeyMap } from '../../key-map.ts';
import type { Key } from '../../paxos/messages.ts';
import type { RedisAcceptor } from './acceptor.ts';

/** A key is purged after it has been left alone for this long, because locks are deleted and created again often. */
const IDLE_MS = 1000;
const SWEEP_MS = 120_000;
const PURGES_AT_ONCE = 100;
const PENDING_MAX = 100_000;

export interface Purger {
  /** All members, or none if one of them does not vote. A purge needs all of them. */
  acceptors(): readonly RedisAcceptor[];
  purge(key: Key): Promise<unknown>;
}

export class GarbageCollector {
  readonly #env: Env;
  readonly #purger: Purger;
  /** The time at which each key is due. */
  readonly #pending: Map<Key, number> = new KeyMap();
  #sweepAtMs: number;
  /** Null after `close`. */
  #timer: TimerHandle | null;

  constructor(env: Env, purger: Purger) {
    this.#env = env;
    this.#purger = purger;
    this.#sweepAtMs = env.now() + env.random() * SWEEP_MS;
    this.#timer = env.setTimer(IDLE_MS, () => void this.#tick(), true);
  }

  /** A change that has written a tombstone leaves no garbage, because the proposer purges that itself. */
  onChanged(key: Key, isGarbage: boolean): void {
    if (!isGarbage) this.#pending.delete(key);
    else if (this.#pending.size < PENDING_MAX) this.#pending.set(key, this.#env.now() + IDLE_MS);
  }

  close(): void {
    this.#timer?.cancel();
    this.#timer = null;
  }

  async #tick(): Promise<void> {
    const nowMs = this.#env.now();
    const due = [...this.#pending].flatMap(([key, dueMs]) => (dueMs <= nowMs ? [key] : []));
    for (const key of due) this.#pending.delete(key);
    await this.#purge(due);
    // If a server fails, the next sweep catches up.
    if (nowMs >= this.#sweepAtMs) await this.#sweep().catch(() => undefined);
    this.#timer &&= this.#env.setTimer(IDLE_MS, () => void this.#tick(), true);
  }

  async #sweep(): Promise<void> {
    this.#sweepAtMs = this.#env.now() + SWEEP_MS;
    const acceptors = this.#purger.acceptors();
    if (!(await acceptors[0]?.server.reserve('sweep', SWEEP_MS))) return;
    // A server that was down may lack entries that the others have.
    for (const acceptor of acceptors) for await (const keys of acceptor.scan('garbage')) await this.#purge(keys);
  }

  async #purge(keys: readonly Key[]): Promise<void> {
    for (let at = 0; at < keys.length && this.#purger.acceptors().length > 0; at += PURGES_AT_ONCE)
      await Promise.all(keys.slice(at, at + PURGES_AT_ONCE).map((key) => this.#purger.purge(key)));
  }
}
