/**
 * An ordered map from sort keys to small integers, stored outside the JavaScript heap. It is a B+ tree with two levels:
 * a sorted array of leaves, each of which is a slotted page.
 */
import { readLatin1, writeLatin1 } from '../../../runtime/internal.ts';
import type { SortKey } from '../../order.ts';

const LEAF_BYTES = 8192;
/** The most bytes per leaf, on average, after a repack. That leaves room for two records with the longest sort key. */
const REPACKED_BYTES = 5500;
/** A smaller leaf is repacked together with a neighbor. */
const SPARSE_BYTES = 1400;
const SLOT_BYTES = 2;
/** A record is the length of its sort key, its value, and the sort key. */
const LENGTH_BYTES = 2;
const VALUE_BYTES = 5;
const HEAD_BYTES = LENGTH_BYTES + VALUE_BYTES;

/** The sorted offsets of the records grow from the start of the page, and the records grow from its end. */
class Leaf {
  count = 0;
  /** The size of the live records and their slots. The space of a deleted record is unused until the next repack. */
  liveBytes = 0;
  readonly #slots: Uint16Array = new Uint16Array(LEAF_BYTES / SLOT_BYTES);
  readonly #bytes: Buffer = Buffer.from(this.#slots.buffer);
  #recordsAt: number = LEAF_BYTES;

  /** The first slot whose sort key is not less than the given one. */
  seek(sortKey: SortKey): number {
    let low = 0;
    for (let high = this.count; low < high;) {
      const middle = (low + high) >>> 1;
      if (this.#compare(middle, sortKey) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  has(slot: number, sortKey: SortKey): boolean {
    return slot < this.count && this.#compare(slot, sortKey) === 0;
  }

  sortKey(slot: number): SortKey {
    const at = this.#slots[slot] as number;
    return readLatin1(this.#bytes, at + HEAD_BYTES, at + HEAD_BYTES + this.#lengthAt(at));
  }

  value(slot: number): number {
    return this.#bytes.readUIntLE((this.#slots[slot] as number) + LENGTH_BYTES, VALUE_BYTES);
  }

  fits(sortKey: SortKey): boolean {
    return (this.count + 1) * SLOT_BYTES + HEAD_BYTES + sortKey.length <= this.#recordsAt;
  }

  insert(slot: number, sortKey: SortKey, value: number): void {
    const at = this.#allocate(slot, HEAD_BYTES + sortKey.length);
    this.#bytes.writeUInt16LE(sortKey.length, at);
    this.#bytes.writeUIntLE(value, at + LENGTH_BYTES, VALUE_BYTES);
    writeLatin1(this.#bytes, at + HEAD_BYTES, sortKey);
  }

  /** Appends a copy of a record of another leaf. */
  append(other: Leaf, slot: number): void {
    const from = other.#slots[slot] as number;
    const size = HEAD_BYTES + other.#lengthAt(from);
    const at = this.#allocate(this.count, size);
    for (let i = 0; i < size; i++) this.#bytes[at + i] = other.#bytes[from + i] as number;
  }

  delete(slot: number): void {
    this.liveBytes -= SLOT_BYTES + HEAD_BYTES + this.#lengthAt(this.#slots[slot] as number);
    this.#slots.copyWithin(slot, slot + 1, this.count--);
  }

  #allocate(slot: number, size: number): number {
    if (slot < this.count) this.#slots.copyWithin(slot + 1, slot, this.count);
    this.count += 1;
    this.liveBytes += SLOT_BYTES + size;
    return (this.#slots[slot] = this.#recordsAt -= size);
  }

  #lengthAt(at: number): number {
    return (this.#bytes[at] as number) | ((this.#bytes[at + 1] as number) << 8);
  }

  #compare(slot: number, sortKey: SortKey): number {
    const bytes = this.#bytes;
    const at = this.#slots[slot] as number;
    const length = this.#lengthAt(at);
    for (let i = 0, end = Math.min(length, sortKey.length); i < end; i++) {
      const difference = (bytes[at + HEAD_BYTES + i] as number) - sortKey.charCodeAt(i);
      if (difference !== 0) return difference;
    }
    return length - sortKey.length;
  }
}

export class KeyIndex {
  readonly #leaves: Leaf[] = [new Leaf()];
  /** The lowest sort key that belongs in each leaf. */
  readonly #bounds: SortKey[] = [''];

  /** The memory that the leaves take. */
  get bytes(): number {
    return this.#leaves.length * LEAF_BYTES;
  }

  /** Does nothing if the sort key is present. `value` has at most 40 bits. */
  add(sortKey: SortKey, value: number): void {
    const number = this.#numberOf(sortKey);
    const leaf = this.#leaves[number] as Leaf;
    const slot = leaf.seek(sortKey);
    if (leaf.has(slot, sortKey)) return;
    if (leaf.fits(sortKey)) return leaf.insert(slot, sortKey, value);
    this.#repack(number, 1);
    this.add(sortKey, value);
  }

  delete(sortKey: SortKey): void {
    const number = this.#numberOf(sortKey);
    const leaf = this.#leaves[number] as Leaf;
    const slot = leaf.seek(sortKey);
    if (!leaf.has(slot, sortKey)) return;
    leaf.delete(slot);
    if (leaf.liveBytes < SPARSE_BYTES && this.#leaves.length > 1) this.#repack(Math.max(0, number - 1), 2);
  }

  /**
   * Yields the records from a sort key on in ascending order, or with `isReverse` those below it in descending order.
   * The index must not change during the iteration.
   */
  *from(start: SortKey, isReverse = false): Generator<readonly [sortKey: SortKey, value: number]> {
    const step = isReverse ? -1 : 1;
    for (let number = this.#numberOf(start); number >= 0 && number < this.#leaves.length; number += step) {
      const leaf = this.#leaves[number] as Leaf;
      for (let slot = leaf.seek(start) - Number(isReverse); slot >= 0 && slot < leaf.count; slot += step)
        yield [leaf.sortKey(slot), leaf.value(slot)];
    }
  }

  /** The number of the leaf in which a sort key belongs. */
  #numberOf(sortKey: SortKey): number {
    let low = 0;
    for (let high = this.#bounds.length - 1; low < high;) {
      const middle = (low + high + 1) >>> 1;
      if ((this.#bounds[middle] as SortKey) <= sortKey) low = middle;
      else high = middle - 1;
    }
    return low;
  }

  /** Spreads the records of adjacent leaves evenly over new leaves. This splits, merges or compacts them. */
  #repack(first: number, count: number): void {
    const before = this.#leaves.slice(first, first + count);
    const liveBytes = before.reduce((sum, leaf) => sum + leaf.liveBytes, 0);
    const share = liveBytes / Math.ceil(liveBytes / REPACKED_BYTES);
    let open = new Leaf();
    const after = [open];
    for (const leaf of before)
      for (let slot = 0; slot < leaf.count; slot++) {
        if (open.liveBytes >= share) after.push((open = new Leaf()));
        open.append(leaf, slot);
      }
    this.#leaves.splice(first, count, ...after);
    this.#bounds.splice(first + 1, count - 1, ...after.slice(1).map((leaf) => leaf.sortKey(0)));
  }
}
