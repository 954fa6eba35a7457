/** How an acceptor keeps what it has for its keys, and what it hands on of it. */
import { KeyMap } from '../key-map.ts';
import { isForgettable, NOTHING_HELD } from './change.ts';
import type { Entry, Holding, Key, KeyedEntry } from './messages.ts';

/**
 * As a Map. What `get` gives, or `set` is given, may be changed in place until anything is asked about another key;
 * what comes one after the other is to be looked at only.
 */
export interface Entries extends Iterable<KeyedEntry> {
  readonly size: number;
  /** Of all, by `bytesOf`. */
  readonly bytes: number;
  has(key: Key): boolean;
  get(key: Key): Entry | undefined;
  set(key: Key, entry: Entry): unknown;
  delete(key: Key): boolean;
  keys(): Iterable<Key>;
  /** Those about which something may have to be done. */
  unsettled(): Iterator<KeyedEntry>;
}

export class PlainEntries extends Map<Key, Entry> implements Entries {
  get bytes(): number {
    return [...this].reduce((bytes, [key, entry]) => bytes + bytesOf(key, entry), 0);
  }

  unsettled(): Iterator<KeyedEntry> {
    return [...this].filter(([, entry]) => !isSettled(entry)).values();
  }
}

/**
 * Each key once with what each member holds for it; and between these with null, for who wants to pause. Members have
 * their keys in about the same order, so few wait here for the others.
 */
export function* joined(members: readonly Iterable<KeyedEntry>[]): Generator<readonly [Key, Holding[] | null]> {
  const all = members.map((entries) => entries[Symbol.iterator]());
  const waiting = new KeyMap<Holding[]>();
  for (let isOver = false; !isOver;) {
    isOver = true;
    for (let i = 0; i < all.length; i++) {
      const next = (all[i] as Iterator<KeyedEntry>).next();
      if (next.done === true) continue;
      isOver = false;
      const [key, entry] = next.value;
      const held = waiting.get(key) ?? all.map(() => NOTHING_HELD);
      held[i] = entry;
      const isWhole = !held.includes(NOTHING_HELD);
      if (isWhole) waiting.delete(key);
      else waiting.set(key, held);
      yield [key, isWhole ? held : null];
    }
  }
  yield* waiting;
}

/** Live or remembered for its guard, known to be chosen, and nothing was observed against it. */
export function isSettled({ cell, chosen, seen }: Entry): boolean {
  return chosen && seen === null && !isForgettable(cell);
}

/** Ballots and flags. */
const ENTRY_BYTES = 40;

/** What it takes when it is written down, roughly. */
export function bytesOf(key: Key, { cell }: Holding): number {
  return ENTRY_BYTES + key.length + (typeof cell?.value === 'string' ? cell.value.length : 0);
}
