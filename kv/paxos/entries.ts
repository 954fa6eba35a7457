/** The interface of an acceptor's key table, a simple implementation, and helpers for iterating over tables. */
import { KeyMap } from '../key-map.ts';
import { isPurgeable, NOTHING_HELD } from './change.ts';
import type { Entry, Holding, Key, KeyedEntry } from './messages.ts';

/**
 * A key table, with an interface like that of a Map. An entry that `get` returned or `set` received may be modified in
 * place until the table is accessed with another key. Entries from an iterator are read-only.
 */
export interface Entries extends Iterable<KeyedEntry> {
  readonly size: number;
  /** The sum of `bytesOf` over all entries. */
  readonly bytes: number;
  has(key: Key): boolean;
  get(key: Key): Entry | undefined;
  set(key: Key, entry: Entry): unknown;
  delete(key: Key): boolean;
  keys(): Iterable<Key>;
  /** Iterates over the entries that may need garbage collection, a settling read or an erase (see `isSettled`). */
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
 * Joins the tables of several members by key, and yields each key once with the holdings of all members. In between it
 * yields keys with null, so that the caller can pause. Members list their keys in roughly the same order, so few keys
 * are buffered.
 */
export function* joinTables(members: readonly Iterable<KeyedEntry>[]): Generator<readonly [Key, Holding[] | null]> {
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

/** Whether the cell is known to be chosen, has a value or a fencing record, and has no observed end of a lifetime. */
export function isSettled({ cell, chosen, seen }: Entry): boolean {
  return chosen && seen === null && !isPurgeable(cell);
}

/** The approximate size of an entry's ballots and flags. */
const ENTRY_BYTES = 40;

/** Estimates the encoded size of a key and its entry. */
export function bytesOf(key: Key, { cell }: Holding): number {
  return ENTRY_BYTES + key.length + (typeof cell?.value === 'string' ? cell.value.length : 0);
}
