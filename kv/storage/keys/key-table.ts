/**
 * The entries of one bucket at a member. They are packed as bytes outside the heap, which saves memory and work for the
 * garbage collector. They are split into shards, so that growing a hash table never blocks the thread for long.
 * Recently used entries are also held as objects, in a write-back cache.
 *
 * A table that is listed also has an ordered index of its packed keys. The index is not stored.
 */
import { sortKeyOf, type SortKey } from '../../order.ts';
import { sameBallot } from '../../paxos/ballot.ts';
import { bytesOf, isSettled, type Entries } from '../../paxos/entries.ts';
import type { Entry, Key, KeyedEntry } from '../../paxos/messages.ts';
import { packEntry, unpackEntry, unpackWithValueHead } from '../entry-fields.ts';
import { PROBE_KEY } from '../storable.ts';
import { Cursor, type Frozen } from './block.ts';
import { KeyIndex } from './key-index.ts';
import { entriesIn, hashOf, inPositionOrder, POSITIONS_PER_SHARD, SHARDS } from './shards.ts';
import { textHashOf, TextMap } from './text-map.ts';

/** The cache is direct-mapped. It is large enough that a key is rarely evicted in the middle of an operation. */
const SLOT_BITS = 12;
/** The size limit of the cache. Flushing a larger cache would block the thread for too long. */
const CACHED_BYTES_MAX = 4 * 1024 * 1024;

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
  /** The number of cached entries whose key has never been packed, and is therefore not in the index. */
  #unpackedCount = 0;
  /** Maps a sort key to the shard of its key and to the key's hash in that shard, which is shorter than the key. */
  #index: KeyIndex | null = null;
  /** The number of shards whose keys are all in the index. */
  #indexedShards = 0;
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

  /** Whether `buildIndex` has finished. */
  get isIndexed(): boolean {
    return this.#indexedShards === SHARDS;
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
    const wasPacked = this.#shards[held.hash % SHARDS]?.delete(key) === true;
    if (wasPacked && key !== PROBE_KEY) this.#index?.delete(sortKeyOf(key));
    return true;
  }

  /**
   * Builds the index, with one step per key. The table may change between the steps, and keeps the index up to date
   * from the first step on. If the steps are abandoned, the next call continues the work.
   */
  *buildIndex(): Generator<void> {
    this.#index ??= new KeyIndex();
    for (let at = this.#indexedShards; at < SHARDS; this.#indexedShards = ++at) {
      const shard = this.#shards[at];
      if (shard === undefined) continue;
      for (const cursor = new Cursor(shard.freeze()); cursor.advance(); yield) {
        const key = cursor.block.key(cursor.at);
        if (shard.has(key)) this.#addToIndex(key, at);
      }
    }
  }

  /**
   * Yields the entries in the order of `KeyIndex.from`. Their values may be cut short. The table must be indexed, and
   * must not be used during the iteration.
   */
  *inOrder(start: SortKey, isReverse = false): Generator<readonly [sortKey: SortKey, key: Key, entry: Entry]> {
    this.#packNewKeys();
    for (const [sortKey, place] of (this.#index as KeyIndex).from(start, isReverse)) {
      const shard = this.#shards[place % SHARDS] as TextMap;
      const keys = shard.keysWithHash(Math.floor(place / SHARDS));
      const key = (
        keys.length === 1 ? keys[0] : keys.find((one) => one !== PROBE_KEY && sortKeyOf(one) === sortKey)
      ) as Key;
      yield [sortKey, key, this.#cachedOf(key, hashOf(key))?.entry ?? (shard.get(key, unpackWithValueHead) as Entry)];
    }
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
    return new Cursor(this.frozenShards().flat());
  }

  /** The entries as they are now, by shard. */
  frozenShards(): Frozen[][] {
    this.#evictAll();
    return this.#shards.map((shard) => shard?.freeze() ?? []);
  }

  /** The keys at or after a position, in order. Each shard is read when its turn comes. */
  *keysFrom(start: number): Generator<readonly [position: number, key: Key]> {
    for (let shard = Math.floor(start / POSITIONS_PER_SHARD); shard < SHARDS; shard++) {
      this.#evictAll();
      for (const [position, key] of inPositionOrder(this.#shards[shard]?.freeze() ?? [], start)) yield [position, key];
    }
  }

  /** The keys that exist when the first one is requested. */
  *keys(): IterableIterator<Key> {
    for (const cursor = this.snapshot(); cursor.advance();) yield cursor.block.key(cursor.at);
  }

  [Symbol.iterator](): Iterator<KeyedEntry> {
    return entriesIn(this.frozenShards().flat());
  }

  #addToIndex(key: Key, shard: number): void {
    if (key !== PROBE_KEY) this.#index?.add(sortKeyOf(key), textHashOf(key) * SHARDS + shard);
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
    if (cached.packed === null) this.#unpackedCount += 1;
    this.#cachedBytes += cached.bytes;
  }

  #drop({ hash, bytes, packed }: Cached): void {
    this.#cache[slotOf(hash)] = null;
    this.#cachedCount -= 1;
    if (packed === null) this.#unpackedCount -= 1;
    this.#cachedBytes -= bytes;
  }

  #evict(cached: Cached): void {
    const { key, hash, entry, packed } = cached;
    this.#drop(cached);
    if (packed !== null && isSame(entry, packed)) return;
    const at = hash % SHARDS;
    const shard = (this.#shards[at] ??= new TextMap(0.6 + (0.2 * at) / SHARDS));
    shard.set(key, packEntry(entry), !isSettled(entry));
    if (packed === null) this.#addToIndex(key, at);
  }

  /** The other entries stay in the cache, so that frequent listings do not slow down the keys that are in use. */
  #packNewKeys(): void {
    this.#deselect();
    for (let slot = 0; this.#unpackedCount > 0; slot++) {
      const cached = this.#cache[slot] as Cached | null;
      if (cached?.packed === null) this.#evict(cached);
    }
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
