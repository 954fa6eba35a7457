/** Helpers for multimaps, which map each key to a set of values. */

interface Index<K, V> {
  get(at: K): Set<V> | undefined;
  set(at: K, values: Set<V>): unknown;
  delete(at: K): boolean;
}

export function addTo<K, V>(index: Index<K, V>, at: K, value: V): void {
  const known = index.get(at);
  if (known === undefined) index.set(at, new Set([value]));
  else known.add(value);
}

/** Returns true if the last value of the key was removed. */
export function removeFrom<K, V>(index: Index<K, V>, at: K, value: V): boolean {
  const known = index.get(at);
  if (known === undefined || !known.delete(value) || known.size > 0) return false;
  return index.delete(at);
}
