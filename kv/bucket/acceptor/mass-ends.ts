/**
 * The end of a process or node that takes very many keys with it. To file that at all of them, and then to erase them,
 * would wake each three times and fill the heap with those that wait. So they stay in the list that they were in, and
 * the observation is filed when it is needed: when somebody prepares the key, or when this member has room to erase it.
 */
import type { Env, TimerHandle } from '../../../runtime/index.ts';
import type { Acceptor } from '../../paxos/acceptor.ts';
import { sameBallot, ZERO } from '../../paxos/ballot.ts';
import { bytesOf } from '../../paxos/entries.ts';
import { ERASE_RANK_MS, observe, rankOf } from '../../paxos/lifetimes.ts';
import type { Ballot, Bind, Key } from '../../paxos/messages.ts';
import type { BoundKeys } from './bound-keys.ts';

/** So many keys that end together are too many to be filed at once. */
const MASS = 1000;
/** In one turn: of keys and of what is woken, and so many for each look. */
const LOOKED_BYTES_MAX = 128 * 1024;
const LOOK_BYTES = 32;
const PAUSE_MS = 1;

/** What is asked of the upkeep. */
export interface Eraser {
  /** Of an erase that has to wait for its turn the others do not know, and would begin it too. */
  readonly hasRoom: boolean;
  willErase(key: Key): boolean;
  eraseNow(key: Key, life: Ballot): void;
}

/** Is told of each key that leaves the list, and sees to it should its erase not go through. */
type OnOver = (key: Key, life: Ballot) => void;

export class MassEnds {
  readonly #env: Env;
  readonly #core: Acceptor;
  readonly #eraser: Eraser;
  readonly #onOver: OnOver;
  /** By the key of the pid or the name of the node; each with how far this member has got. */
  readonly #masses: Map<string, { readonly keys: BoundKeys; readonly walk: Iterator<number, void> }> = new Map();
  #timer: TimerHandle | null = null;

  constructor(env: Env, core: Acceptor, eraser: Eraser, onOver: OnOver) {
    this.#env = env;
    this.#core = core;
    this.#eraser = eraser;
    this.#onOver = onOver;
  }

  /** False: they are left to the caller. They are few, or that one has ended before and is not done with. */
  take(cause: string, keys: BoundKeys): boolean {
    if (keys.size < MASS || this.#masses.has(cause)) return false;
    this.#masses.set(cause, { keys, walk: this.#walk(keys) });
    // the others have to have seen it too
    this.#timer ??= this.#env.setTimer(ERASE_RANK_MS, this.#onTime, true);
    return true;
  }

  /** Before a Prepare is answered. Who sent it is about to erase the key. */
  onPrepare(key: Key): void {
    if (this.#masses.size > 0) this.#file(key);
  }

  /** The key has that lifetime no longer. */
  drop(key: Key, bind: Bind): void {
    if (this.#masses.size > 0) for (const keys of this.#listsOf(bind)) keys.delete(key);
  }

  clear(): void {
    this.#masses.clear();
    this.#timer?.cancel();
    this.#timer = null;
  }

  /** Takes it out of the lists. False: it is in none with the lifetime that it has. */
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
   * First the keys of which this member has the first rank, as the others do with theirs. Those of a member that is
   * gone are left for two of them, which begin at different ends. Gives the bytes that each look has cost.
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
    for (let bytes = 0; bytes < LOOKED_BYTES_MAX && this.#eraser.hasRoom;) {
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
