/**
 * Handles the end of a process or node that owns a very large number of keys. Recording an observation for every key at
 * once, and then queueing all erases, would unpack each entry three times and fill the heap. Instead the keys stay in
 * their compact set, and each observation is recorded on demand: when a Prepare for the key arrives, or when this
 * member has capacity to erase the key (PROTOCOL.md, 5.3).
 */
import type { Env, TimerHandle } from '../../../runtime/index.ts';
import type { Acceptor } from '../../paxos/acceptor.ts';
import { sameBallot, ZERO } from '../../paxos/ballot.ts';
import { bytesOf } from '../../paxos/entries.ts';
import { ERASE_RANK_MS, observe, rankOf } from '../../paxos/lifetimes.ts';
import type { Ballot, Bind, Key } from '../../paxos/messages.ts';
import type { BoundKeys } from './bound-keys.ts';

/** The smallest number of keys for which observations are deferred. */
const DEFERRED_KEYS_MIN = 1000;
/** The work budget per timer tick. Each visited key costs `VISIT_BYTES` plus the size of its key or unpacked entry. */
const TICK_BYTES_MAX = 128 * 1024;
const VISIT_BYTES = 32;
const PAUSE_MS = 1;

/** The part of `Maintenance` that erases keys. */
export interface Eraser {
  /** Whether an erase would start at once. Other members cannot see a queued erase, and would duplicate it. */
  readonly hasCapacity: boolean;
  willErase(key: Key): boolean;
  eraseNow(key: Key, life: Ballot): void;
}

/** Called for each key whose end has been recorded. The callee retries the erase if it fails. */
type OnObserved = (key: Key, life: Ballot) => void;

export class MassExpiry {
  readonly #env: Env;
  readonly #core: Acceptor;
  readonly #eraser: Eraser;
  readonly #onObserved: OnObserved;
  /** The pending keys by pid or node name, each set with an iterator that holds this member's progress. */
  readonly #pending: Map<string, { readonly keys: BoundKeys; readonly walk: Iterator<number, void> }> = new Map();
  #timer: TimerHandle | null = null;

  constructor(env: Env, core: Acceptor, eraser: Eraser, onObserved: OnObserved) {
    this.#env = env;
    this.#core = core;
    this.#eraser = eraser;
    this.#onObserved = onObserved;
  }

  /**
   * Takes over the keys of a process or node that has ended. Returns false if the caller must handle them, because they
   * are few or an earlier set of the same owner is still pending.
   */
  take(owner: string, keys: BoundKeys): boolean {
    if (keys.size < DEFERRED_KEYS_MIN || this.#pending.has(owner)) return false;
    this.#pending.set(owner, { keys, walk: this.#walk(keys) });
    // The delay gives the other members time to observe the end too.
    this.#timer ??= this.#env.setTimer(ERASE_RANK_MS, this.#onTime, true);
    return true;
  }

  /** Records a deferred observation before a Prepare is answered, because its sender is probably erasing the key. */
  onPrepare(key: Key): void {
    if (this.#pending.size > 0) this.#recordObservation(key);
  }

  /** Removes a key that no longer has the lifetime `bind`. */
  drop(key: Key, bind: Bind): void {
    if (this.#pending.size > 0) for (const keys of this.#pendingSetsOf(bind)) keys.delete(key);
  }

  clear(): void {
    this.#pending.clear();
    this.#timer?.cancel();
    this.#timer = null;
  }

  /**
   * Records the observation and removes the key from the pending sets. Returns false if its current lifetime is not
   * pending.
   */
  #recordObservation(key: Key): boolean {
    const bind = this.#core.keys.get(key)?.cell?.bind ?? null;
    if (bind === null || !this.#pendingSetsOf(bind).some((keys) => sameBallot(keys.get(key) ?? ZERO, bind.life)))
      return false;
    this.drop(key, bind);
    observe(this.#core, key, bind.life, []);
    this.#onObserved(key, bind.life);
    return true;
  }

  #pendingSetsOf(bind: Bind): BoundKeys[] {
    const byPid = this.#pending.get((bind.pid ?? bind.anchor)?.key ?? '');
    const byNode = this.#pending.get(bind.node ?? '');
    return [byPid?.keys, byNode?.keys].filter((keys) => keys !== undefined);
  }

  /**
   * Erases the keys rank by rank. Every member starts with the keys for which it has the first rank, so the members
   * share the work. The keys of a failed member fall to two other members, which iterate from opposite ends. Yields the
   * cost of each visited key in bytes.
   */
  *#walk(keys: BoundKeys): Generator<number, void> {
    for (let rank = 0; rank <= (this.#core.config?.members.length ?? 0); rank++) {
      for (const key of keys.keys(rank % 2 === 1)) {
        const { config, memberIndex } = this.#core;
        const isDue = config === null || rankOf(config, memberIndex, key) <= rank;
        const life = isDue ? keys.get(key) : undefined;
        const entry = life === undefined ? undefined : this.#core.keys.get(key);
        if (life !== undefined && this.#recordObservation(key)) this.#eraser.eraseNow(key, life);
        yield VISIT_BYTES + (entry === undefined ? key.length : bytesOf(key, entry));
      }
    }
  }

  readonly #onTime = (): void => {
    for (let bytes = 0; bytes < TICK_BYTES_MAX && this.#eraser.hasCapacity;) {
      const first = this.#pending.entries().next();
      if (first.done === true) break;
      const [owner, { keys, walk }] = first.value;
      const step = walk.next();
      bytes += step.value ?? VISIT_BYTES;
      if (step.done === true || keys.isEmpty) this.#pending.delete(owner);
    }
    this.#timer = this.#pending.size === 0 ? null : this.#env.setTimer(PAUSE_MS, this.#onTime, true);
  };
}
