/**
 * Brings new tickets into the queues, one change at a time for each lock: a ticket is named by the ballot of its
 * change, so they cannot go together. The others wait here and not in the proposer, where a release would wait behind
 * them all, their time would run out, and those whose callers have left would be queued all the same.
 */
import { Line } from '../../runtime/fifo.ts';
import { KeyMap } from '../key-map.ts';
import type { Key } from '../paxos/messages.ts';
import type { Entry } from './entry.ts';

/** Who does not want to wait for the lock waits behind so many at most. */
const AHEAD_MAX = 16;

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
    if (line === undefined) {
      this.#lines.set(key, null);
      this.#begin(entry);
    } else if (line === null) this.#lines.set(key, new Line<Entry>().add(entry));
    else if (manner === 'wait' || line.size < AHEAD_MAX) line.add(entry);
    else this.#ask(entry);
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
