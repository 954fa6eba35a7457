/**
 * Brings new tickets into the queues, one change at a time for each lock: a ticket is named by the ballot of its
 * change, so they cannot go together. The others wait here and not in the proposer, where a release would wait behind
 * them all, their time would run out, and those whose callers have left would be queued all the same.
 */
import { Line } from '../../runtime/fifo.ts';
import { KeyMap } from '../key-map.ts';
import type { Key } from '../paxos/messages.ts';
import type { Entry } from './entry.ts';

/** Calls `done` when the change has been tried, whatever came of it. */
type Ask = (entry: Entry, done?: () => void) => void;

export class Arrivals {
  readonly #ask: Ask;
  /** Of every lock with such a change under way: those that wait. */
  readonly #lines: Map<Key, Line<Entry> | null> = new KeyMap();

  constructor(ask: Ask) {
    this.#ask = ask;
  }

  add(entry: Entry): void {
    const { key, manner } = entry.wish;
    const line = this.#lines.get(key);
    if (manner !== 'wait') {
      // it is answered within the time of one change, and overtakes nobody
      const before = [...(line ?? [])];
      line?.clear();
      for (const one of [...before, entry]) this.#ask(one);
    } else if (line === undefined) {
      this.#lines.set(key, null);
      this.#begin(entry);
    } else this.#lines.set(key, (line ?? new Line<Entry>()).add(entry));
  }

  /** True: it waited here, and no member has heard of it. */
  remove(entry: Entry): boolean {
    return this.#lines.get(entry.wish.key)?.delete(entry) === true;
  }

  #begin(entry: Entry): void {
    const { key } = entry.wish;
    this.#ask(entry, () => {
      const next = this.#lines.get(key)?.first;
      if (next === undefined) this.#lines.delete(key);
      else if (this.remove(next)) this.#begin(next);
    });
  }
}
