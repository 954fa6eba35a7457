/**
 * The entries of one bucket at a member. They are packed as bytes outside the heap, which saves memory and work for the
 * garbage collector. They are split into shards, so that growing a hash table never blocks the thread for long.
 * Recently used entries are also held as objects, in a write-back cache.
 */
import { sameBallot } from '../../paxos/ballot.ts';
import { bytesOf, isSettled, type Entries } from '../../paxos/entries.ts';
import type { Entry, Key, KeyedEntry } from '../../paxos/messages.ts';
import { packEntry, unpackEntry } from '../entry-fields.ts';
import { Cursor, type Frozen } from './block.ts';
import { entriesIn, hashOf, positionOf, POSITIONS_PER_SHARD, SHARDS } from './shards.ts';
import { TextMap } from './text-map.ts';

/** The cache is direct-mapped. It is large enough that a key is rarely evicted in the middle of an operation. */
const SLOT_BITS = 12;
/** The size limit of the cache. Flushing a larger cache would block the thread for too long. */
const CACHED_BYTES_MAX = 4 * 1024 * 1024;
/** `from` stops at the end of the shard in which it has reached this size. */
const PART_BYTES = 1024 * 1024;

interface Cached {
  readonly key: Key;
  readonly hash: number;
  /** The current entry, which takes precedence over the packed one. */
  entry: Entry;
  /** What this entry currently contributes to the totals of the table. */
  bytes: number;
  tombstones: number;
  /** The packed entry of this key, or null if there is none. */
  readonly packed: Entry | null;
}

export class KeyTable implements Entries {
  /** A shard is created with its first key. */
  #shards: (TextMap | undefined)[] = new Array<undefined>(SHARDS).fill(undefined);
  readonly #cache: (Cached | null)[] = new Array<null>(2 ** SLOT_BITS).fill(null);
  #cachedCount = 0;
  #cachedBytes = 0;
  #size = 0;
  #bytes = 0;
  #tombstones = 0;
  /** The last key used. A step accesses its key several times, and may change the entry in place. */
  #key: Key | null = null;
  #hash = 0;
  #held: Cached | null = null;

  get size(): number {
    return this.#size;
  }

  get bytes(): number {
    if (this.#held !== null) this.#count(this.#held);
    return this.#bytes;
  }

  /** The number of entries without a live value. */
  get tombstones(): number {
    if (this.#held !== null) this.#count(this.#held);
    return this.#tombstones;
  }

  has(key: Key): boolean {
    return this.get(key) !== undefined;
  }

  get(key: Key): Entry | undefined {
    if (key !== this.#key) this.#select(key);
    return this.#held?.entry;
  }

  /** Reads an entry without caching it. The caller must not change it. */
  peek(key: Key): Entry | undefined {
    const hash = hashOf(key);
    return this.#cachedOf(key, hash)?.entry ?? this.#shards[hash % SHARDS]?.get(key, unpackEntry);
  }

  set(key: Key, entry: Entry): void {
    if (key !== this.#key) this.#select(key);
    if (this.#held !== null) this.#held.entry = entry;
    else {
      this.#size += 1;
      this.#hold({ key, hash: this.#hash, entry, bytes: 0, tombstones: 0, packed: null });
    }
  }

  delete(key: Key): boolean {
    if (key !== this.#key) this.#select(key);
    const held = this.#held;
    if (held === null) return false;
    this.#held = null;
    this.#size -= 1;
    this.#bytes -= held.bytes;
    this.#tombstones -= held.tombstones;
    this.#drop(held);
    this.#shards[held.hash % SHARDS]?.delete(key);
    return true;
  }

  /**
   * Yields whole shards from `start` until a limit is reached, and returns the number of the next shard. Each shard is
   * read when its turn comes.
   */
  *from(start: number, entriesMax: number): Generator<KeyedEntry, number> {
    let next = start;
    for (let [count, bytes] = [0, 0]; next < SHARDS && count < entriesMax && bytes < PART_BYTES; next++) {
      this.#evictAll();
      for (const one of entriesIn(this.#shards[next]?.freeze() ?? [])) {
        count += 1;
        bytes += bytesOf(...one);
        yield one;
      }
    }
    return next;
  }

  /** An entry that changes during the iteration may be yielded in its earlier state. */
  *unsettled(): IterableIterator<KeyedEntry> {
    this.#evictAll();
    for (const shard of this.#shards) {
      if (shard === undefined) continue;
      for (const cursor = new Cursor(shard.freeze(true)); cursor.advance();) {
        const { block, at } = cursor;
        if (block.isMarked(at)) yield [block.key(at), block.value(at, unpackEntry)];
      }
    }
  }

  /** A cursor over the entries as they are now. It shares its memory with the table, which can keep changing. */
  snapshot(): Cursor {
    return new Cursor(this.#frozen());
  }

  /** The keys at or after a position, in order. Each shard is read when its turn comes. */
  *keysFrom(start: number): Generator<readonly [position: number, key: Key]> {
    for (let shard = Math.floor(start / POSITIONS_PER_SHARD); shard < SHARDS; shard++) {
      this.#evictAll();
      const found: (readonly [number, Key])[] = [];
      for (const cursor = new Cursor(this.#shards[shard]?.freeze() ?? []); cursor.advance();) {
        const key = cursor.block.key(cursor.at);
        const position = positionOf(key);
        if (position >= start) found.push([position, key]);
      }
      yield* found.sort((a, b) => a[0] - b[0]);
    }
  }

  /** The keys that exist when the first one is requested. */
  *keys(): IterableIterator<Key> {
    for (const cursor = this.snapshot(); cursor.advance();) yield cursor.block.key(cursor.at);
  }

  [Symbol.iterator](): Iterator<KeyedEntry> {
    return entriesIn(this.#frozen());
  }

  #frozen(): Frozen[] {
    this.#evictAll();
    return this.#shards.flatMap((shard) => shard?.freeze() ?? []);
  }

  #cachedOf(key: Key, hash: number): Cached | null {
    const cached = this.#cache[slotOf(hash)] as Cached | null;
    return cached !== null && cached.hash === hash && cached.key === key ? cached : null;
  }

  #select(key: Key): void {
    this.#deselect();
    const hash = hashOf(key);
    this.#key = key;
    this.#hash = hash;
    this.#held = this.#cachedOf(key, hash);
    if (this.#held !== null) return;
    const packed = this.#shards[hash % SHARDS]?.get(key, unpackEntry);
    if (packed !== undefined)
      this.#hold({
        key,
        hash,
        entry: copyOf(packed),
        bytes: bytesOf(key, packed),
        tombstones: tombstonesIn(packed),
        packed,
      });
  }

  /**
   * Ends the work on the selected key. A finished put or erasure is unlikely to be used again, so it is packed while it
   * is in the CPU cache. A key that a change has deleted stays, because a lock is often taken again. Only a change
   * leaves a promise for its next ballot.
   */
  #deselect(): void {
    const held = this.#held;
    this.#key = this.#held = null;
    if (held === null) return;
    this.#count(held);
    const { cell, chosen, promised, acceptedAt } = held.entry;
    const isNew = chosen && cell !== null && cell !== held.packed?.cell;
    const isDone = isNew && (cell.once || (!cell.live && sameBallot(promised, acceptedAt)));
    if (isDone || this.#cachedBytes > CACHED_BYTES_MAX) this.#evict(held);
  }

  #count(cached: Cached): void {
    const more = bytesOf(cached.key, cached.entry) - cached.bytes;
    cached.bytes += more;
    this.#bytes += more;
    this.#cachedBytes += more;
    this.#tombstones += tombstonesIn(cached.entry) - cached.tombstones;
    cached.tombstones = tombstonesIn(cached.entry);
  }

  #hold(cached: Cached): void {
    const slot = slotOf(cached.hash);
    const former = this.#cache[slot] as Cached | null;
    if (former !== null) this.#evict(former);
    this.#held = this.#cache[slot] = cached;
    this.#cachedCount += 1;
    this.#cachedBytes += cached.bytes;
  }

  #drop({ hash, bytes }: Cached): void {
    this.#cache[slotOf(hash)] = null;
    this.#cachedCount -= 1;
    this.#cachedBytes -= bytes;
  }

  #evict(cached: Cached): void {
    const { key, hash, entry, packed } = cached;
    this.#drop(cached);
    if (packed !== null && isSame(entry, packed)) return;
    const at = hash % SHARDS;
    const shard = (this.#shards[at] ??= new TextMap(0.6 + (0.2 * at) / SHARDS));
    shard.set(key, packEntry(entry), !isSettled(entry));
  }

  #evictAll(): void {
    this.#deselect();
    for (let slot = 0; this.#cachedCount > 0; slot++) {
      const cached = this.#cache[slot] as Cached | null;
      if (cached !== null) this.#evict(cached);
    }
  }
}

const tombstonesIn = ({ cell }: Entry): number => (cell?.live === true ? 0 : 1);

function copyOf({ promised, acceptedAt, fast, cell, chosen, acceptedEpoch, lowWaterBefore, seen }: Entry): Entry {
  return { promised, acceptedAt, fast, cell, chosen, acceptedEpoch, lowWaterBefore, seen };
}

/** Comparing identities is enough, because the fields of an entry are replaced and never mutated. */
function isSame(a: Entry, b: Entry): boolean {
  const isAccepted = a.acceptedAt === b.acceptedAt && a.fast === b.fast && a.cell === b.cell;
  const isKnown = a.chosen === b.chosen && a.acceptedEpoch === b.acceptedEpoch && a.seen === b.seen;
  return isAccepted && isKnown && a.promised === b.promised && a.lowWaterBefore === b.lowWaterBefore;
}

/** Multiplicative hashing (Knuth, 6.4), because the hashes of similar keys differ in only a few bits. */
function slotOf(hash: number): number {
  return Math.imul(hash, 0x9e3779b1) >>> (32 - SLOT_BITS);
}
