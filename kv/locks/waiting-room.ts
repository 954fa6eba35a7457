/**
 * Who wants a lock of which this node has many tickets already waits here, before the queue. The queue is the value of
 * one register, and each step of it costs what all its tickets do.
 */
import type { Pid } from '../../runtime/index.ts';
import { KeyMap } from '../key-map.ts';
import type { Key } from '../paxos/messages.ts';
import { addTo, removeFrom } from '../../runtime/internal.ts';
import type { Entries } from './entries.ts';
import type { AcquireCast } from './messages.ts';

/** So many of one node are in the queue of one lock. */
export const QUEUED_MAX = 200;

export class WaitingRoom {
  readonly #entries: Entries;
  readonly #byKey: Map<Key, Set<AcquireCast>> = new KeyMap();
  readonly #byPid: Map<string, Map<number, AcquireCast>> = new Map();
  readonly #opening: Map<Key, true> = new KeyMap();
  readonly #nextTurn: (fn: () => void) => void;

  constructor(entries: Entries, nextTurn: (fn: () => void) => void) {
    this.#entries = entries;
    this.#nextTurn = nextTurn;
  }

  /** Does it have to wait here? */
  keeps(wish: AcquireCast): boolean {
    const { key, pid, id, manner } = wish;
    if (manner !== 'wait' || (!this.#byKey.has(key) && !this.#isCrowded(key))) return false;
    addTo(this.#byKey, key, wish);
    this.#byPid.set(pid.key, (this.#byPid.get(pid.key) ?? new Map<number, AcquireCast>()).set(id, wish));
    return true;
  }

  #isCrowded(key: Key): boolean {
    let count = 0;
    for (const { phase } of this.#entries.ofKey(key))
      if ((phase === 'waiting' || phase === 'asking') && ++count === QUEUED_MAX) return true;
    return false;
  }

  /**
   * Somebody waits no more in the queue of that lock. `admit` gets those who go on into it, and waited here until then:
   * in the next turn, since many may give up in this one.
   */
  open(key: Key, admit: (wish: AcquireCast) => void): void {
    if (!this.#byKey.has(key) || this.#opening.has(key)) return;
    this.#opening.set(key, true);
    this.#nextTurn(() => {
      this.#opening.delete(key);
      for (const wish of this.#byKey.get(key)?.values() ?? []) {
        if (this.#isCrowded(key)) return;
        admit(this.#take(wish));
      }
    });
  }

  /** Who gives up. */
  remove({ pid, id }: { readonly pid: Pid; readonly id: number }): AcquireCast | undefined {
    const wish = this.#byPid.get(pid.key)?.get(id);
    return wish && this.#take(wish);
  }

  /** Of that process, or of all. */
  removeAll(pid?: Pid): AcquireCast[] {
    const owns = pid === undefined ? [...this.#byPid.values()] : [this.#byPid.get(pid.key)];
    return owns.flatMap((own) => Array.from(own?.values() ?? [], (wish) => this.#take(wish)));
  }

  #take(wish: AcquireCast): AcquireCast {
    removeFrom(this.#byKey, wish.key, wish);
    const own = this.#byPid.get(wish.pid.key);
    if (own?.delete(wish.id) === true && own.size === 0) this.#byPid.delete(wish.pid.key);
    return wish;
  }
}
