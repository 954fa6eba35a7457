/**
 * Who wants a lock of which this node has many tickets already waits here, before the queue. The queue is the value of
 * one register, and each step of it costs what all its tickets do.
 */
import type { Pid } from '../../runtime/term/pid.ts';
import type { Key } from '../paxos/messages.ts';
import type { Entries } from './entries.ts';
import type { AcquireCast } from './messages.ts';

/** So many of one node are in the queue of one lock. */
export const QUEUED_MAX = 200;

export class WaitingRoom {
  readonly #entries: Entries;
  readonly #byKey: Map<Key, Map<string, AcquireCast>> = new Map();
  readonly #opening: Set<Key> = new Set();
  readonly #nextTurn: (fn: () => void) => void;

  constructor(entries: Entries, nextTurn: (fn: () => void) => void) {
    this.#entries = entries;
    this.#nextTurn = nextTurn;
  }

  /** Does it have to wait here? */
  keeps(wish: AcquireCast): boolean {
    const before = this.#byKey.get(wish.key);
    if (wish.manner !== 'wait' || (before === undefined && !this.#isCrowded(wish.key))) return false;
    const line = before ?? new Map<string, AcquireCast>();
    this.#byKey.set(wish.key, line.set(placeOf(wish), wish));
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
    this.#opening.add(key);
    this.#nextTurn(() => {
      this.#opening.delete(key);
      for (const wish of this.#byKey.get(key)?.values() ?? []) {
        if (this.#isCrowded(key)) return;
        admit(this.#take(wish));
      }
    });
  }

  /** Who gives up. */
  remove(which: { readonly pid: Pid; readonly id: number }): AcquireCast | undefined {
    for (const line of this.#byKey.values()) {
      const wish = line.get(placeOf(which));
      if (wish !== undefined) return this.#take(wish);
    }
    return undefined;
  }

  removeAll(isMeant: (wish: AcquireCast) => boolean = () => true): AcquireCast[] {
    const all = Array.from(this.#byKey.values(), (line) => [...line.values()]).flat();
    return all.filter(isMeant).map((wish) => this.#take(wish));
  }

  #take(wish: AcquireCast): AcquireCast {
    const line = this.#byKey.get(wish.key);
    line?.delete(placeOf(wish));
    if (line?.size === 0) this.#byKey.delete(wish.key);
    return wish;
  }
}

function placeOf({ pid, id }: { readonly pid: Pid; readonly id: number }): string {
  return `${pid.key} ${id}`;
}
