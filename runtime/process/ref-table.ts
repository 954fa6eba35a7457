/**
 * A hash table of monitors or calls, keyed by their references.
 *
 * References are numbered consecutively, and the table puts consecutive numbers in neighboring buckets. A Map scatters
 * them, so each lookup in a large Map misses the processor's cache. A Map also reallocates its storage again and again
 * when entries come and go, which burdens the garbage collector.
 */
import { sameRef, type Ref } from '../term/ref.ts';

interface Entry<T> {
  readonly ref: Ref;
  /** The next entry in the same bucket. Only the table uses this field. */
  other: T | null;
}

/** A table shrinks when it has this many buckets for each entry. */
const SPARSE = 16;

export class RefTable<T extends Entry<T>> {
  readonly #bitsMin: number;
  #bits: number;
  #buckets: (T | null)[];
  #size = 0;

  /** The table has at least `2 ** bitsMin` buckets. */
  constructor(bitsMin: number) {
    this.#bits = this.#bitsMin = bitsMin;
    this.#buckets = createBuckets(bitsMin);
  }

  get(ref: Ref): T | undefined {
    let entry = this.#buckets[this.#indexOf(ref)] as T | null;
    while (entry !== null && !sameRef(entry.ref, ref)) entry = entry.other;
    return entry ?? undefined;
  }

  /** The entry's reference must not be in the table yet. */
  add(entry: T): void {
    if (this.#size === this.#buckets.length) this.#resize(this.#bits + 1);
    this.#size += 1;
    this.#put(entry);
  }

  /** The entry must be in the table. */
  delete(entry: T): void {
    const index = this.#indexOf(entry.ref);
    let before = this.#buckets[index] as T;
    if (before === entry) this.#buckets[index] = entry.other;
    else {
      while (before.other !== entry) before = before.other as T;
      before.other = entry.other;
    }
    entry.other = null;
    this.#size -= 1;
    if (this.#bits > this.#bitsMin && this.#size * SPARSE < this.#buckets.length) this.#resize(this.#bits - 1);
  }

  /** A snapshot of the entries, in the order in which one thread created their references. */
  values(): T[] {
    return this.#entries().sort((a, b) => a.ref.word1 - b.ref.word1 || a.ref.word0 - b.ref.word0);
  }

  #entries(): T[] {
    const entries: T[] = [];
    for (let entry of this.#buckets) for (; entry !== null; entry = entry.other) entries.push(entry);
    return entries;
  }

  /**
   * Returns the hash bucket of a reference. The higher bits are added so that a process that gets, say, every 64th
   * reference still uses all buckets.
   */
  #indexOf({ word0 }: Ref): number {
    return (word0 + (word0 >>> this.#bits)) & (this.#buckets.length - 1);
  }

  #put(entry: T): void {
    const index = this.#indexOf(entry.ref);
    entry.other = this.#buckets[index] as T | null;
    this.#buckets[index] = entry;
  }

  #resize(bits: number): void {
    const entries = this.#entries();
    this.#bits = bits;
    this.#buckets = createBuckets(bits);
    for (const entry of entries) this.#put(entry);
  }
}

function createBuckets<T>(bits: number): (T | null)[] {
  return new Array<T | null>(1 << bits).fill(null);
}
