/**
 * The table of a member with many keys. Most are settled: there is nothing to do about them until they are asked for.
 * These *sleep*, packed as bytes, so that a key takes little more room than it has, and the garbage collector has
 * nothing to walk through. They lie in many small Maps: one that grows copies a part of itself, which nobody should
 * wait for.
 *
 * `seal` copies nothing either: it shares these Maps, and one that changes later is copied first.
 */
import { hashText } from '../../paxos/hash.ts';
import { bytesOf, bytesOfAll, isSettled, type Entries, type Parts, type SealedEntries } from '../../paxos/entries.ts';
import type { Entry, Key, KeyedEntry } from '../../paxos/messages.ts';
import { packEntry, unpackEntry } from '../entry-fields.ts';
import { TextMap } from './text-map.ts';

export const SHARDS = 256;
/** As many stay as objects, so that a key that was just put, or is changed all the time, is not packed in between. */
const RECENT_MAX = 1024;
/** So much is packed at a time, about. */
const REST_BYTES = 2 * 1024 * 1024;
/** ... and so many shards are copied that a sealed state has too. */
const REST_COPIES = 16;
/** So much is listed at a time, and the rest of that shard. */
const PART_BYTES = 1024 * 1024;

interface Shard {
  /** Those that cannot sleep. An entry here counts, and not the one that sleeps; it is replaced, never changed. */
  readonly awake: Map<Key, Entry>;
  readonly asleep: TextMap;
}

export class KeyTable implements Entries {
  /**
   * What was set or asked for lately, and so may have changed. An entry here counts before all others. The Map is
   * replaced as a whole: one that grows old keeps what passed through it from being collected early.
   */
  #recent: Map<Key, Entry> = new Map();
  /** Of the keys that came into it: they are hashed for each part that is listed. */
  #keptCharacters = 0;
  /** Each is made with its first key. */
  #shards: Shards = createShards();
  /** Shards that a sealed state has too. */
  readonly #shared: Set<number> = new Set();
  #size = 0;
  /** Of those that are not recent, and so do not change. */
  #restingBytes = 0;
  /** The last one that was not found: a step asks for a new key several times. */
  #absent: Key | null = null;

  get size(): number {
    return this.#size;
  }

  get bytes(): number {
    return this.#restingBytes + bytesOfAll(this.#recent);
  }

  has(key: Key): boolean {
    if (key === this.#absent) return false;
    if (this.#recent.has(key) || isIn(this.#shards, key)) return true;
    this.#absent = key;
    return false;
  }

  get(key: Key): Entry | undefined {
    if (key === this.#absent) return undefined;
    const recent = this.#recent.get(key);
    if (recent !== undefined) return recent;
    const found = findIn(this.#shards, key);
    if (found === undefined) return void (this.#absent = key);
    const entry = typeof found === 'string' ? unpackEntry(found) : copyOf(found);
    this.#keep(key, entry);
    this.#restingBytes -= bytesOf(key, entry);
    return entry;
  }

  /** To be looked at only: it sleeps on. */
  peek(key: Key): Entry | undefined {
    return look(this.#recent.get(key) ?? findIn(this.#shards, key));
  }

  /** One that is settled, as those of a merge are, sleeps at once; so does one that is given packed. */
  set(key: Key, entry: Entry | string): void {
    if (this.get(key) === undefined) this.#size += 1;
    this.#absent = null;
    if (typeof entry !== 'string' && !isSettled(entry)) return this.#keep(key, entry);
    this.#recent.delete(key);
    this.#restingBytes += typeof entry === 'string' ? key.length + entry.length : bytesOf(key, entry);
    this.#putToSleep(key, entry);
  }

  /** As `set`, for one that comes packed. */
  receive(key: Key, packed: string, canSleep: boolean): void {
    this.set(key, canSleep ? packed : unpackEntry(packed));
    this.rest();
  }

  delete(key: Key): boolean {
    if (this.get(key) === undefined) return false;
    this.#recent.delete(key);
    this.#size -= 1;
    if (!isIn(this.#shards, key)) return true;
    const { awake, asleep } = this.#own(key);
    awake.delete(key);
    asleep.delete(key);
    return true;
  }

  clear(): void {
    this.#recent.clear();
    this.#shards = createShards();
    this.#shared.clear();
    this.#size = 0;
    this.#restingBytes = 0;
  }

  /** The entries of whole shards from that one on, until there are so many or much; and which shard comes next. */
  from(start: number, entriesMax: number): { readonly next: number; readonly entries: readonly KeyedEntry[] } {
    const recent = byShard(this.#recent);
    const entries: KeyedEntry[] = [];
    let next = start;
    for (let bytes = 0; next < SHARDS && entries.length < entriesMax && bytes < PART_BYTES; next++) {
      for (const one of allUnpacked(entriesOf(recent.get(next), this.#shards[next]))) {
        entries.push(one);
        bytes += bytesOf(...one);
      }
    }
    return { next, entries };
  }

  /** Of what changes meanwhile it may give what was. */
  *awake(): IterableIterator<[Key, Entry]> {
    const recent = new Map(this.#recent);
    yield* recent;
    for (const shard of this.#shards)
      if (shard !== undefined) for (const one of shard.awake) if (!recent.has(one[0])) yield one;
  }

  /** All keys that sleep now, and perhaps some more. */
  *sleepers(): IterableIterator<Key> {
    for (const shard of this.#shards) if (shard !== undefined) yield* Array.from(shard.asleep, ([key]) => key);
  }

  /** Between two steps, when nobody holds an entry: when enough have come together, the settled ones go to sleep. */
  rest(): void {
    const recent = this.#recent;
    if (recent.size <= RECENT_MAX && this.#keptCharacters <= PART_BYTES) return;
    this.#keptCharacters = 0;
    this.#recent = new Map();
    let bytes = 0;
    const sharedLeast = this.#shared.size - REST_COPIES;
    for (const [key, entry] of recent) {
      if (bytes >= REST_BYTES || (this.#shared.size <= sharedLeast && this.#shared.has(shardAt(key)))) {
        this.#keep(key, entry);
        continue;
      }
      this.#restingBytes += bytesOf(key, entry);
      if (isSettled(entry)) bytes += this.#putToSleep(key, entry);
      else this.#own(key).awake.set(key, entry);
    }
  }

  seal(): SealedEntries {
    this.#shards.forEach((shard, at) => shard && this.#shared.add(at));
    return new Sealed(this.#size, byShard(this.#recent), [...this.#shards], true);
  }

  /** As `seal`, of a table that nobody else uses any more: its memory is free as soon as a part is dropped. */
  give(): SealedEntries {
    return new Sealed(this.#size, byShard(this.#recent), this.#shards, false);
  }

  *keys(): IterableIterator<Key> {
    for (const [key] of this) yield key;
  }

  *values(): IterableIterator<Entry> {
    for (const [, entry] of this) yield entry;
  }

  *[Symbol.iterator](): IterableIterator<[Key, Entry]> {
    const recent = new Map(this.#recent);
    yield* recent;
    if (recent.size === this.#size) return;
    for (const shard of this.#shards)
      for (const [key, entry] of entriesOf(undefined, shard)) if (!recent.has(key)) yield [key, look(entry)];
  }

  #keep(key: Key, entry: Entry): void {
    this.#recent.set(key, entry);
    this.#keptCharacters += key.length;
  }

  /** How many bytes it takes. */
  #putToSleep(key: Key, entry: Entry | string): number {
    const packed = packEntry(entry);
    const { awake, asleep } = this.#own(key);
    asleep.set(key, packed);
    awake.delete(key);
    return packed.position;
  }

  /** Its shard, to be changed. */
  #own(key: Key): Shard {
    const at = shardAt(key);
    const shard = (this.#shards[at] ??= { awake: new Map(), asleep: new TextMap(0.6 + (0.2 * at) / SHARDS) });
    if (!this.#shared.delete(at)) return shard;
    return (this.#shards[at] = { awake: new Map(shard.awake), asleep: shard.asleep.copy() });
  }
}

type Shards = (Shard | undefined)[];

function createShards(): Shards {
  return new Array<Shard | undefined>(SHARDS).fill(undefined);
}

function isIn(shards: Shards, key: Key): boolean {
  const shard = shards[shardAt(key)];
  return shard !== undefined && (shard.awake.has(key) || shard.asleep.has(key));
}

function findIn(shards: Shards, key: Key): Entry | string | undefined {
  const shard = shards[shardAt(key)];
  return shard?.awake.get(key) ?? shard?.asleep.get(key);
}

function copyOf({ promised, acceptedAt, fast, cell, chosen, acceptedEpoch, floorBefore, seen }: Entry): Entry {
  return { promised, acceptedAt, fast, cell, chosen, acceptedEpoch, floorBefore, seen };
}

type Some = ReadonlyMap<Key, Entry>;

/** Copies of them. */
function byShard(entries: Some): ReadonlyMap<number, Some> {
  const all = new Map<number, Map<Key, Entry>>();
  for (const [key, entry] of entries) {
    const at = shardAt(key);
    all.set(at, (all.get(at) ?? new Map<Key, Entry>()).set(key, copyOf(entry)));
  }
  return all;
}

/** Each key of a shard once, as it counts. */
function* entriesOf(recent: Some | undefined, shard: Shard | undefined): Generator<Raw> {
  if (recent !== undefined) yield* recent;
  if (shard === undefined) return;
  for (const one of shard.awake) if (recent?.has(one[0]) !== true) yield one;
  for (const one of shard.asleep) if (recent?.has(one[0]) !== true && !shard.awake.has(one[0])) yield one;
}

/** The table as it was when it was sealed. */
class Sealed implements SealedEntries, Parts {
  readonly length: number;
  readonly parts: number = SHARDS;
  readonly #recent: ReadonlyMap<number, Some>;
  readonly #shards: Shards;
  readonly #isShared: boolean;
  /** Where the last slice ended: the next one mostly begins there. */
  #at = 0;
  #rest: Iterator<Raw>;

  constructor(length: number, recent: ReadonlyMap<number, Some>, shards: Shards, isShared: boolean) {
    this.length = length;
    this.#recent = recent;
    this.#shards = shards;
    this.#isShared = isShared;
    this.#rest = this.#raw();
  }

  has(key: Key): boolean {
    return this.#recent.get(shardAt(key))?.has(key) === true || isIn(this.#shards, key);
  }

  get(key: Key): Entry | undefined {
    return look(this.#recent.get(shardAt(key))?.get(key) ?? findIn(this.#shards, key));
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

  part(at: number): Iterable<KeyedEntry> {
    return this.#isEmpty(at) ? [] : allUnpacked(entriesOf(this.#recent.get(at), this.#shards[at]));
  }

  drop(at: number): void {
    if (!this.#isShared) this.#shards[at] = undefined;
  }

  *#raw(): Generator<Raw> {
    for (let at = 0; at < SHARDS; at++)
      if (!this.#isEmpty(at)) yield* entriesOf(this.#recent.get(at), this.#shards[at]);
  }

  #isEmpty(at: number): boolean {
    return this.#shards[at] === undefined && !this.#recent.has(at);
  }
}

function* allUnpacked(entries: Iterable<Raw>): Generator<KeyedEntry> {
  for (const one of entries) yield unpacked(one);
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
