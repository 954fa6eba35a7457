/**
 * The table of a member. Its entries *sleep*, packed as bytes, so that a key takes little more room than it has, and
 * the garbage collector has nothing to walk through. They lie in many small Maps: one that grows copies a part of
 * itself, which nobody should wait for. Only a few that were asked for lately are *awake*, as objects.
 */
import { bytesOf, isSettled, type Entries } from '../../paxos/entries.ts';
import type { Entry, Key, KeyedEntry } from '../../paxos/messages.ts';
import { packEntry, unpackEntry } from '../entry-fields.ts';
import { Cursor, type Frozen } from './block.ts';
import { entriesIn, hashOf, positionOf, POSITIONS_PER_SHARD, SHARDS } from './shards.ts';
import { TextMap } from './text-map.ts';

/**
 * Each key has one of so many places to be awake in, and who was there goes to sleep: enough that a key which is being
 * put, or is changed all the time, is seldom packed in between.
 */
const PLACE_BITS = 12;
/** More would take too long to go to sleep. */
const AWAKE_BYTES_MAX = 4 * 1024 * 1024;
/** So much is listed at a time, and the rest of that shard. */
const PART_BYTES = 1024 * 1024;

interface Awake {
  readonly key: Key;
  readonly hash: number;
  /** It counts, and not what sleeps under its key. */
  entry: Entry;
  /** With so many of each it is counted. */
  bytes: number;
  tombstones: number;
  /** What sleeps under its key; null: nothing. */
  readonly slept: Entry | null;
}

export class KeyTable implements Entries {
  /** Each is made with its first key. */
  #shards: (TextMap | undefined)[] = new Array<undefined>(SHARDS).fill(undefined);
  readonly #awake: (Awake | null)[] = new Array<null>(2 ** PLACE_BITS).fill(null);
  #awakeCount = 0;
  #awakeBytes = 0;
  #size = 0;
  #bytes = 0;
  #tombstones = 0;
  /** The key that was asked for last, as a step asks for its key several times; what it has may be changing. */
  #key: Key | null = null;
  #hash = 0;
  #held: Awake | null = null;

  get size(): number {
    return this.#size;
  }

  get bytes(): number {
    if (this.#held !== null) this.#count(this.#held);
    return this.#bytes;
  }

  /** How many entries hold nothing any more. */
  get tombstones(): number {
    if (this.#held !== null) this.#count(this.#held);
    return this.#tombstones;
  }

  has(key: Key): boolean {
    return this.get(key) !== undefined;
  }

  get(key: Key): Entry | undefined {
    if (key !== this.#key) this.#turnTo(key);
    return this.#held?.entry;
  }

  /** To be looked at only: it sleeps on. */
  peek(key: Key): Entry | undefined {
    const hash = hashOf(key);
    return this.#awakeOf(key, hash)?.entry ?? this.#shards[hash % SHARDS]?.get(key, unpackEntry);
  }

  set(key: Key, entry: Entry): void {
    if (key !== this.#key) this.#turnTo(key);
    if (this.#held !== null) this.#held.entry = entry;
    else {
      this.#size += 1;
      this.#hold({ key, hash: this.#hash, entry, bytes: 0, tombstones: 0, slept: null });
    }
  }

  delete(key: Key): boolean {
    if (key !== this.#key) this.#turnTo(key);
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

  clear(): void {
    this.#shards = this.#shards.map(() => undefined);
    this.#awake.fill(null);
    this.#awakeCount = this.#awakeBytes = this.#size = this.#bytes = this.#tombstones = 0;
    this.#key = this.#held = null;
  }

  /**
   * The entries of whole shards from that one on, until there are so many or much, each shard as it is when its turn
   * comes. Returns which comes next.
   */
  *from(start: number, entriesMax: number): Generator<KeyedEntry, number> {
    let next = start;
    for (let [count, bytes] = [0, 0]; next < SHARDS && count < entriesMax && bytes < PART_BYTES; next++) {
      this.#sleepAll();
      for (const one of entriesIn(this.#shards[next]?.freeze() ?? [])) {
        count += 1;
        bytes += bytesOf(...one);
        yield one;
      }
    }
    return next;
  }

  /** Of what changes meanwhile it may give what was. */
  *unsettled(): IterableIterator<KeyedEntry> {
    this.#sleepAll();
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
      this.#sleepAll();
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
    this.#sleepAll();
    return this.#shards.flatMap((shard) => shard?.freeze() ?? []);
  }

  #awakeOf(key: Key, hash: number): Awake | null {
    const awake = this.#awake[placeOf(hash)] as Awake | null;
    return awake !== null && awake.hash === hash && awake.key === key ? awake : null;
  }

  #turnTo(key: Key): void {
    this.#leave();
    const hash = hashOf(key);
    this.#key = key;
    this.#hash = hash;
    this.#held = this.#awakeOf(key, hash);
    if (this.#held !== null) return;
    const slept = this.#shards[hash % SHARDS]?.get(key, unpackEntry);
    if (slept !== undefined)
      this.#hold({
        key,
        hash,
        entry: copyOf(slept),
        bytes: bytesOf(key, slept),
        tombstones: tombstonesIn(slept),
        slept,
      });
  }

  /** What was put or erased just now has come to rest: it is packed while the processor has it at hand. */
  #leave(): void {
    const held = this.#held;
    this.#key = this.#held = null;
    if (held === null) return;
    this.#count(held);
    const { cell, chosen } = held.entry;
    const isDone = chosen && cell !== null && cell !== held.slept?.cell && (cell.once || !cell.live);
    if (isDone || this.#awakeBytes > AWAKE_BYTES_MAX) this.#sleep(held);
  }

  #count(awake: Awake): void {
    const more = bytesOf(awake.key, awake.entry) - awake.bytes;
    awake.bytes += more;
    this.#bytes += more;
    this.#awakeBytes += more;
    this.#tombstones += tombstonesIn(awake.entry) - awake.tombstones;
    awake.tombstones = tombstonesIn(awake.entry);
  }

  #hold(awake: Awake): void {
    const place = placeOf(awake.hash);
    const former = this.#awake[place] as Awake | null;
    if (former !== null) this.#sleep(former);
    this.#held = this.#awake[place] = awake;
    this.#awakeCount += 1;
    this.#awakeBytes += awake.bytes;
  }

  #drop({ hash, bytes }: Awake): void {
    this.#awake[placeOf(hash)] = null;
    this.#awakeCount -= 1;
    this.#awakeBytes -= bytes;
  }

  #sleep(awake: Awake): void {
    const { key, hash, entry, slept } = awake;
    this.#drop(awake);
    if (slept !== null && isSame(entry, slept)) return;
    const at = hash % SHARDS;
    const shard = (this.#shards[at] ??= new TextMap(0.6 + (0.2 * at) / SHARDS));
    shard.set(key, packEntry(entry), !isSettled(entry));
  }

  #sleepAll(): void {
    this.#leave();
    for (let place = 0; this.#awakeCount > 0; place++) {
      const awake = this.#awake[place] as Awake | null;
      if (awake !== null) this.#sleep(awake);
    }
  }
}

const tombstonesIn = ({ cell }: Entry): number => (cell?.live === true ? 0 : 1);

function copyOf({ promised, acceptedAt, fast, cell, chosen, acceptedEpoch, floorBefore, seen }: Entry): Entry {
  return { promised, acceptedAt, fast, cell, chosen, acceptedEpoch, floorBefore, seen };
}

/** The parts of an entry are replaced, never changed. */
function isSame(a: Entry, b: Entry): boolean {
  const isAccepted = a.acceptedAt === b.acceptedAt && a.fast === b.fast && a.cell === b.cell;
  const isKnown = a.chosen === b.chosen && a.acceptedEpoch === b.acceptedEpoch && a.seen === b.seen;
  return isAccepted && isKnown && a.promised === b.promised && a.floorBefore === b.floorBefore;
}

/** By all bits of the hash, as keys that differ at their end only differ in few of them (Knuth, 6.4). */
function placeOf(hash: number): number {
  return Math.imul(hash, 0x9e3779b1) >>> (32 - PLACE_BITS);
}
