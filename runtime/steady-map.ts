/** Up to this many entries, deleting from the underlying Map is cheap. */
const SMALL_SIZE_MAX = 32;

/**
 * A map that stays fast when one key is repeatedly added and deleted among many others. V8's Map keeps deleted entries
 * in their hash chain until it rehashes, so that pattern costs time proportional to the size of the Map.
 *
 * This class keeps a tombstone for a deleted key until half of the entries are tombstones. Iteration order is therefore
 * unspecified.
 */
export class SteadyMap<K, V extends object | boolean> {
  readonly #entries: Map<K, V | undefined> = new Map();
  #size = 0;
  /** If set, newly added keys are also recorded in this set. */
  added: Set<K> | null = null;

  get size(): number {
    return this.#size;
  }

  has(key: K): boolean {
    return this.get(key) !== undefined;
  }

  get(key: K): V | undefined {
    return this.#entries.get(key);
  }

  set(key: K, value: V): void {
    if (!this.has(key)) {
      this.#size += 1;
      this.added?.add(key);
    }
    this.#entries.set(key, value);
  }

  delete(key: K): boolean {
    if (!this.has(key)) return false;
    this.#size -= 1;
    if (this.#entries.size <= SMALL_SIZE_MAX) return this.#entries.delete(key);
    this.#entries.set(key, undefined);
    if (this.#entries.size > 2 * this.#size)
      for (const [gone, value] of this.#entries) if (value === undefined) this.#entries.delete(gone);
    return true;
  }

  clear(): void {
    this.#entries.clear();
    this.#size = 0;
  }

  /** Iterates over the keys, faster than a generator would. */
  forEachKey(visit: (key: K) => void): void {
    this.#entries.forEach((value, key) => value !== undefined && visit(key));
  }

  *values(): Generator<V, void> {
    for (const value of this.#entries.values()) if (value !== undefined) yield value;
  }

  *[Symbol.iterator](): Generator<readonly [K, V], void> {
    for (const [key, value] of this.#entries) if (value !== undefined) yield [key, value];
  }
}
