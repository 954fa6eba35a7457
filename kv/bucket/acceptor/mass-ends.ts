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
const LOOK_BYTES = 32;
const PAUSE_MS = 1;

/** The part of `Maintenance` that erases keys. */
export interface Eraser {
  /** Whether an erase would start at once. Other members cannot see a queued erase, and would duplicate it. */
  readonly hasRoom: boolean;
  willErase(key: Key): boolean;
  eraseNow(key: Key, life: Ballot): void;
}

/** Called for each key whose end has been recorded. The callee retries the erase if it fails. */
type OnOver = (key: Key, life: Ballot) => void;

export class MassEnds {
  readonly #env: Env;
  readonly #core: Acceptor;
  readonly #eraser: Eraser;
  readonly #onOver: OnOver;
  /** The pending keys by pid or node name, each set with an iterator that holds this member's progress. */
  readonly #masses: Map<string, { readonly keys: BoundKeys; readonly walk: Iterator<number, void> }> = new Map();
  #timer: TimerHandle | null = null;

  constructor(env: Env, core: Acceptor, eraser: Eraser, onOver: OnOver) {
    this.#env = env;
    this.#core = core;
    this.#eraser = eraser;
    this.#onOver = onOver;
  }

  /**
   * Takes over the keys of a process or node that has ended. Returns false if the caller must handle them, because they
   * are few or an earlier set of the same owner is still pending.
   */
  take(cause: string, keys: BoundKeys): boolean {
    if (keys.size < DEFERRED_KEYS_MIN || this.#masses.has(cause)) return false;
    this.#masses.set(cause, { keys, walk: this.#walk(keys) });
    // The delay gives the other members time to observe the end too.
    this.#timer ??= this.#env.setTimer(ERASE_RANK_MS, this.#onTime, true);
    return true;
  }

  /** Records a deferred observation before a Prepare is answered, because its sender is probably erasing the key. */
  onPrepare(key: Key): void {
    if (this.#masses.size > 0) this.#file(key);
  }

  /** Removes a key that no longer has the lifetime `bind`. */
  drop(key: Key, bind: Bind): void {
    if (this.#masses.size > 0) for (const keys of this.#listsOf(bind)) keys.delete(key);
  }

  clear(): void {
    this.#masses.clear();
    this.#timer?.cancel();
    this.#timer = null;
  }

  /**
   * Records the observation and removes the key from the pending sets. Returns false if its current lifetime is not
   * pending.
   */
  #file(key: Key): boolean {
    const bind = this.#core.keys.get(key)?.cell?.bind ?? null;
    if (bind === null || !this.#listsOf(bind).some((keys) => sameBallot(keys.get(key) ?? ZERO, bind.life)))
      return false;
    this.drop(key, bind);
    observe(this.#core, key, bind.life, []);
    this.#onOver(key, bind.life);
    return true;
  }

  #listsOf(bind: Bind): BoundKeys[] {
    const ofPid = this.#masses.get((bind.pid ?? bind.anchor)?.key ?? '');
    const ofNode = this.#masses.get(bind.node ?? '');
    return [ofPid?.keys, ofNode?.keys].filter((keys) => keys !== undefined);
  }

  /**
   * Erases the keys rank by rank. Every member starts with the keys for which it has the first rank, so the members
   * share the work. The keys of a failed member fall to two other members, which iterate from opposite ends. Yields the
   * cost of each visited key in bytes.
   */
  *#walk(keys: BoundKeys): Generator<number, void> {
    for (let rank = 0; rank <= (this.#core.config?.members.length ?? 0); rank++) {
      for (const key of keys.keys(rank % 2 === 1)) {
        const { config, place } = this.#core;
        const isDue = config === null || rankOf(config, place, key) <= rank;
        const life = isDue ? keys.get(key) : undefined;
        const entry = life === undefined ? undefined : this.#core.keys.get(key);
        if (life !== undefined && this.#file(key)) this.#eraser.eraseNow(key, life);
        yield LOOK_BYTES + (entry === undefined ? key.length : bytesOf(key, entry));
      }
    }
  }

  readonly #onTime = (): void => {
    for (let bytes = 0; bytes < TICK_BYTES_MAX && this.#eraser.hasRoom;) {
      const first = this.#masses.entries().next();
      if (first.done === true) break;
      const [cause, { keys, walk }] = first.value;
      const look = walk.next();
      bytes += look.value ?? LOOK_BYTES;
      if (look.done === true || keys.isEmpty) this.#masses.delete(cause);
    }
    this.#timer = this.#masses.size === 0 ? null : this.#env.setTimer(PAUSE_MS, this.#onTime, true);
  };
}
