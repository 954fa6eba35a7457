/**
 * The table of a member with many keys. Most are settled: there is nothing to do about them until they are asked for.
 * These *sleep*, packed as bytes, so that a key takes little more room than it has, and the garbage collector has
 * nothing to walk through. They lie in many small Maps: one that grows copies a part of itself, which nobody should
 * wait for.
 *
 * `seal` copies nothing either: it shares these Maps, and one that changes later is copied first.
 */
import { hashText } from '../../paxos/hash.ts';
import { isSettled, type Entries, type Parts, type SealedEntries } from '../../paxos/entries.ts';
import type { Entry, Key, KeyedEntry } from '../../paxos/messages.ts';
import { packEntry, unpackEntry } from '../entry-fields.ts';
import { TextMap } from './text-map.ts';

export const SHARDS = 256;
/** As many stay as objects, so that a key that was just put, or is changed all the time, is not packed in between. */
const RECENT_MAX = 1024;
/** So much is packed at a time, about. */
const REST_BYTES = 2 * 1024 * 1024;

export class KeyTable implements Entries {
  /**
   * What was set or asked for lately, and so may have changed. An entry here counts before all others. The Map is
   * replaced as a whole: one that grows old keeps what passed through it from being collected early.
   */
  #recent: Map<Key, Entry> = new Map();
  /** Those that cannot sleep, by shard. An entry here counts, and not the one that sleeps. */
  readonly #awake: Map<number, Map<Key, Entry>> = new Map();
  #shards: TextMap[] = createShards();
  /** Shards that a sealed state has too. */
  readonly #shared: Set<number> = new Set();
  #size = 0;
  /** The last one that was not found: a step asks for a new key several times. */
  #absent: Key | null = null;

  get size(): number {
    return this.#size;
  }

  has(key: Key): boolean {
    if (key === this.#absent) return false;
    if (this.#recent.has(key) || this.#awakeOf(key)?.has(key) === true || this.#shardOf(key).has(key)) return true;
    this.#absent = key;
    return false;
  }

  get(key: Key): Entry | undefined {
    if (key === this.#absent) return undefined;
    const recent = this.#recent.get(key);
    if (recent !== undefined) return recent;
    const found = this.#awakeOf(key)?.get(key) ?? this.#shardOf(key).get(key);
    const entry = typeof found === 'string' ? unpackEntry(found) : found;
    if (entry === undefined) this.#absent = key;
    else this.#recent.set(key, entry);
    return entry;
  }

  /** To be looked at only: it sleeps on. */
  peek(key: Key): Entry | undefined {
    return look(this.#recent.get(key) ?? this.#awakeOf(key)?.get(key) ?? this.#shardOf(key).get(key));
  }

  /** One that is settled, as those of a merge are, sleeps at once; so does one that is given packed. */
  set(key: Key, entry: Entry | string): void {
    if (!this.has(key)) this.#size += 1;
    this.#absent = null;
    if (typeof entry !== 'string' && !isSettled(entry)) return void this.#recent.set(key, entry);
    this.#recent.delete(key);
    this.#putToSleep(key, entry);
  }

  /** As `set`, for one that comes packed. */
  receive(key: Key, packed: string, canSleep: boolean): void {
    this.set(key, canSleep ? packed : unpackEntry(packed));
    this.rest();
  }

  delete(key: Key): boolean {
    if (!this.has(key)) return false;
    this.#recent.delete(key);
    this.#awakeOf(key)?.delete(key);
    if (this.#shardOf(key).has(key)) this.#own(shardAt(key)).delete(key);
    this.#size -= 1;
    return true;
  }

  clear(): void {
    this.#recent.clear();
    this.#awake.clear();
    this.#shards = createShards();
    this.#shared.clear();
    this.#size = 0;
  }

  /** The entries of whole shards from that one on, until there are so many; and which shard comes after them. */
  from(start: number, entriesMax: number): { readonly next: number; readonly entries: readonly KeyedEntry[] } {
    this.#gather();
    const entries: KeyedEntry[] = [];
    let next = start;
    for (; next < SHARDS && entries.length < entriesMax; next++) {
      for (const one of this.#awake.get(next) ?? []) entries.push(one);
      for (const one of this.#asleep(next)) entries.push(one);
    }
    return { next, entries };
  }

  *awake(): IterableIterator<[Key, Entry]> {
    this.#gather();
    for (const some of this.#awake.values()) yield* some;
  }

  /** Between two steps, when nobody holds an entry: when enough have come together, the settled ones go to sleep. */
  rest(): void {
    const recent = this.#recent;
    if (recent.size <= RECENT_MAX) return;
    this.#recent = new Map();
    let bytes = 0;
    for (const [key, entry] of recent) {
      if (!isSettled(entry)) this.#keepAwake(key, entry);
      else if (bytes < REST_BYTES) bytes += this.#putToSleep(key, entry);
      else this.#recent.set(key, entry);
    }
  }

  seal(): SealedEntries {
    for (let at = 0; at < SHARDS; at++) this.#shared.add(at);
    const awake = new Map<Key, Entry>();
    for (const [key, entry] of this.awake()) awake.set(key, { ...entry, seen: [] });
    return new Sealed(awake, [...this.#shards], true);
  }

  /** As `seal`, of a table that nobody else uses any more: its memory is free as soon as a part is dropped. */
  give(): SealedEntries {
    return new Sealed(new Map(this.awake()), this.#shards, false);
  }

  *keys(): IterableIterator<Key> {
    for (const [key] of this) yield key;
  }

  *values(): IterableIterator<Entry> {
    for (const [, entry] of this) yield entry;
  }

  *[Symbol.iterator](): IterableIterator<[Key, Entry]> {
    yield* this.awake();
    for (let at = 0; at < SHARDS; at++) if (this.#shards[at]?.size !== 0) yield* this.#asleep(at);
  }

  *#asleep(at: number): Generator<[Key, Entry]> {
    const awake = this.#awake.get(at);
    for (const [key, packed] of this.#shards[at] ?? []) if (awake?.has(key) !== true) yield [key, look(packed)];
  }

  /** For who goes through all: the recent ones are among those that are awake too. */
  #gather(): void {
    for (const [key, entry] of this.#recent) this.#keepAwake(key, entry);
  }

  #keepAwake(key: Key, entry: Entry): void {
    this.#awake.set(shardAt(key), (this.#awakeOf(key) ?? new Map<Key, Entry>()).set(key, entry));
  }

  /** How many bytes it takes. */
  #putToSleep(key: Key, entry: Entry | string): number {
    const packed = packEntry(entry);
    this.#own(shardAt(key)).set(key, packed);
    const awake = this.#awakeOf(key);
    if (awake?.delete(key) === true && awake.size === 0) this.#awake.delete(shardAt(key));
    return packed.position;
  }

  #awakeOf(key: Key): Map<Key, Entry> | undefined {
    return this.#awake.get(shardAt(key));
  }

  #shardOf(key: Key): TextMap {
    return this.#shards[shardAt(key)] as TextMap;
  }

  /** To be changed. */
  #own(at: number): TextMap {
    if (this.#shared.delete(at)) this.#shards[at] = (this.#shards[at] as TextMap).copy();
    return this.#shards[at] as TextMap;
  }
}

function createShards(): TextMap[] {
  return Array.from({ length: SHARDS }, (_, at) => new TextMap(0.6 + (0.2 * at) / SHARDS));
}

/** The table as it was when it was sealed; those that were awake come first. */
class Sealed implements SealedEntries, Parts {
  readonly length: number;
  readonly #awake: ReadonlyMap<Key, Entry>;
  readonly #shards: TextMap[];
  readonly #isShared: boolean;
  /** Where the last slice ended: the next one mostly begins there. */
  #at = 0;
  #rest: Iterator<Raw>;

  constructor(awake: ReadonlyMap<Key, Entry>, shards: TextMap[], isShared: boolean) {
    this.#awake = awake;
    this.#shards = shards;
    this.#isShared = isShared;
    let length = awake.size;
    for (const shard of shards) length += shard.size;
    for (const key of awake.keys()) if (shards[shardAt(key)]?.has(key) === true) length -= 1;
    this.length = length;
    this.#rest = this.#raw();
  }

  has(key: Key): boolean {
    return this.#awake.has(key) || this.#shards[shardAt(key)]?.has(key) === true;
  }

  get(key: Key): Entry | undefined {
    return look(this.#awake.get(key) ?? this.#shards[shardAt(key)]?.get(key));
  }

  slice(start: number, end: number): readonly KeyedEntry[] {
    return this.asKept(start, end).map(unpacked);
  }

  asKept(start: number, end: number): readonly Raw[] {
    if (start !== this.#at) {
      this.#rest = this.#raw();
      for (this.#at = 0; this.#at < start; this.#at++) this.#rest.next();
    }
    const found: Raw[] = [];
    while (found.length < end - start) {
      const next = this.#rest.next();
      if (next.done === true) break;
      found.push(next.value);
    }
    this.#at += found.length;
    return found;
  }

  *[Symbol.iterator](): Iterator<KeyedEntry> {
    for (const one of this.#raw()) yield unpacked(one);
  }

  get parts(): number {
    return 1 + SHARDS;
  }

  *part(number: number): Generator<KeyedEntry> {
    for (const one of this.#rawPart(number)) yield unpacked(one);
  }

  drop(part: number): void {
    if (part > 0 && !this.#isShared) this.#shards[part - 1] = new TextMap();
  }

  *#raw(): Generator<Raw> {
    for (let part = 0; part < this.parts; part++) yield* this.#rawPart(part);
  }

  /** First those that were awake. */
  *#rawPart(number: number): Generator<Raw> {
    if (number === 0) return yield* this.#awake;
    for (const one of this.#shards[number - 1] ?? []) if (!this.#awake.has(one[0])) yield one;
  }
}

type Raw = readonly [Key, Entry | string];

/** One that sleeps as it lies: whoever hands it on need not wake it. Quick for one after the other. */
export function keptAt(entries: SealedEntries, at: number): Raw {
  return (entries instanceof Sealed ? entries.asKept(at, at + 1) : entries.slice(at, at + 1))[0] as Raw;
}

function unpacked([key, entry]: Raw): KeyedEntry {
  return [key, look(entry)];
}

let lastPacked = '';
let lastUnpacked: Entry | null = null;

/**
 * An entry to be looked at only. Whoever compares what several members hold asks for equal ones one after the other:
 * these are unpacked once.
 */
function look<T extends Entry | string | undefined>(entry: T): Exclude<T, string> | Entry {
  if (typeof entry !== 'string') return entry as Exclude<T, string>;
  if (lastUnpacked === null || entry !== lastPacked) {
    lastPacked = entry;
    lastUnpacked = unpackEntry(entry);
  }
  return lastUnpacked;
}

let lastKey = '';
let lastAt = hashText('') & (SHARDS - 1);

/** In which of the small Maps a key lies, at every member: whoever asks for all keys goes from one to the next. */
export function shardAt(key: Key): number {
  if (key === lastKey) return lastAt; // one step asks for its key several times
  lastKey = key;
  lastAt = hashText(key) & (SHARDS - 1);
  return lastAt;
}
