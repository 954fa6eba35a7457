/** How an acceptor keeps what it has for its keys, and what it hands on of it. */
import type { Entry, Key, KeyedEntry } from './messages.ts';

/**
 * As a Map. What `get` gives may be changed in place during the step that asked for it; what comes one after the other
 * is to be looked at only.
 */
export interface Entries extends Iterable<[Key, Entry]> {
  readonly size: number;
  /** Of all, by `bytesOf`. */
  readonly bytes: number;
  has(key: Key): boolean;
  get(key: Key): Entry | undefined;
  set(key: Key, entry: Entry): unknown;
  delete(key: Key): boolean;
  clear(): void;
  keys(): Iterable<Key>;
  values(): Iterable<Entry>;
  /** Those about which something may have to be done. The others are settled. */
  awake(): IterableIterator<[Key, Entry]>;
  /** Between two steps, when nobody holds an entry: whatever makes the table smaller is done a little. */
  rest(): void;
  /** All as they are now: what changes later is not seen there. Its observations do not count. */
  seal(): SealedEntries;
}

/** An array is one. */
export interface SealedEntries extends Iterable<KeyedEntry> {
  readonly length: number;
  slice(start: number, end: number): readonly KeyedEntry[];
}

/**
 * Entries that lie in parts. Whatever several members have lies in the same part of each, or in the first one: when a
 * part of all is done its memory can go.
 */
export interface Parts {
  readonly parts: number;
  part(number: number): Iterable<KeyedEntry>;
  drop(part: number): void;
}

export function partsOf(entries: SealedEntries): Parts {
  if ('parts' in entries) return entries as SealedEntries & Parts;
  return { parts: 1, part: (number) => (number === 0 ? entries : []), drop: () => undefined };
}

export class PlainEntries extends Map<Key, Entry> implements Entries {
  get bytes(): number {
    return bytesOfAll(this);
  }

  awake(): IterableIterator<[Key, Entry]> {
    return this.entries();
  }

  rest(): void {
    // it takes the room that it takes
  }

  seal(): SealedEntries {
    return Array.from(this, ([key, entry]): KeyedEntry => [key, { ...entry, seen: [] }]);
  }
}

/** Live, known to be chosen, no lock, and nothing was observed against it. */
export function isSettled({ cell, chosen, seen }: Entry): boolean {
  return chosen && seen.length === 0 && cell !== null && cell.live && cell.bind?.tickets === undefined;
}

/** Ballots and flags. */
const ENTRY_BYTES = 40;

/** What it takes when it is written down, roughly. */
export function bytesOf(key: Key, entry: Entry | undefined): number {
  if (entry === undefined) return 0;
  const value = entry.cell?.value;
  return ENTRY_BYTES + key.length + (typeof value === 'string' ? value.length : 0);
}

export function bytesOfAll(entries: ReadonlyMap<Key, Entry>): number {
  let bytes = 0;
  entries.forEach((entry, key) => (bytes += bytesOf(key, entry)));
  return bytes;
}
