/**
 * Estimates the memory that a value uses, for which JavaScript has no API. The size of a collection is extrapolated
 * from a few elements, so the cost does not grow with its length. The exception is a plain object, whose keys can only
 * be listed all at once.
 */
import { types } from 'node:util';

const OBJECT_BYTES = 24;
const SLOT_BYTES = 8;
const SAMPLED_MAX = 8;
const DEPTH_MAX = 6;
/** After this many objects have been visited, only one element of each collection is sampled. */
const MANY_OBJECTS = 100;
/** Listing the keys of an object with this many fields is slow, so its size is cached for `CACHED_CALLS` calls. */
const MANY_FIELDS = 10_000;
const CACHED_CALLS = 60;
const dictionaries: WeakMap<object, { readonly bytes: number; calls: number }> = new WeakMap();

/** Returns the estimate in bytes. An object that is shared with other values counts in full. */
export function sizeOf(value: unknown, depth: number = DEPTH_MAX, seen: Set<object> = new Set()): number {
  if (typeof value === 'string') return OBJECT_BYTES + value.length;
  if (typeof value === 'bigint') return OBJECT_BYTES;
  if (typeof value !== 'object' || value === null) return SLOT_BYTES;
  if (seen.has(value)) return 0;
  seen.add(value);
  if (ArrayBuffer.isView(value)) return OBJECT_BYTES + value.byteLength;
  // Measuring must not run application code, so proxies are skipped, and getters are not called.
  if (depth === 0 || types.isProxy(value)) return OBJECT_BYTES;
  const inner = (one: unknown): number => sizeOf(one, depth - 1, seen);
  const most = seen.size < MANY_OBJECTS ? SAMPLED_MAX : 1;
  const all = (values: Iterable<unknown>, count: number): number => sampled(values, count, most, inner);
  // A subclass may override the iteration methods, so those of the built-in prototypes are used.
  if (Array.isArray(value)) return OBJECT_BYTES + all(Array.prototype.values.call(value), value.length);
  if (types.isSet(value))
    return OBJECT_BYTES + all(Set.prototype.values.call(value), Reflect.get(Set.prototype, 'size', value));
  if (types.isMap(value)) {
    const size = Reflect.get(Map.prototype, 'size', value);
    return OBJECT_BYTES + all(Map.prototype.keys.call(value), size) + all(Map.prototype.values.call(value), size);
  }
  return OBJECT_BYTES + sampledFields(value, inner);
}

/** Counts only the values, because objects usually share their field names. */
function sampledFields(value: object, inner: (one: unknown) => number): number {
  const known = dictionaries.get(value);
  if (known !== undefined && ++known.calls < CACHED_CALLS) return known.bytes;
  const names = Object.keys(value);
  const some = names.slice(0, SAMPLED_MAX).map((name): unknown => Object.getOwnPropertyDescriptor(value, name)?.value);
  const bytes = sampled(some, names.length, SAMPLED_MAX, inner);
  if (names.length >= MANY_FIELDS) dictionaries.set(value, { bytes, calls: 0 });
  return bytes;
}

function sampled(values: Iterable<unknown>, count: number, most: number, inner: (one: unknown) => number): number {
  let [taken, bytes] = [0, 0];
  for (const value of values) {
    // Sampling continues while all elements have had size 0, because they were already counted elsewhere and are not
    // typical.
    if (taken === SAMPLED_MAX || (taken >= most && bytes > taken * SLOT_BYTES)) break;
    taken += 1;
    bytes += SLOT_BYTES + inner(value);
  }
  return taken === 0 ? 0 : Math.round((bytes / taken) * count);
}
