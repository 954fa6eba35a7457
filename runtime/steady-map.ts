/** Among so few a plain delete costs nothing. */
const FEW = 32;

/**
 * A map in which one key may come and go again and again beside many that stay. A Map of V8 keeps each deleted entry in
 * the chain of its hash until it is laid out anew, so there that costs as much as the Map is large. Here a key that is
 * deleted keeps its entry until half of all are such: the keys have no order to count on.
 */
export class SteadyMap<K, V extends object | boolean> {
  readonly #entries: Map<K, V | undefined> = new Map();
  #size = 0;
  /** While there is one, new keys are noted in it. */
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
    if (this.#entries.size <= FEW) return this.#entries.delete(key);
    this.#entries.set(key, undefined);
    if (this.#entries.size > 2 * this.#size)
      for (const [gone, value] of this.#entries) if (value === undefined) this.#entries.delete(gone);
    return true;
  }

  clear(): void {
    this.#entries.clear();
    this.#size = 0;
  }

  /** Quicker than a generator. */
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
