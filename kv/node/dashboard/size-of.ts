/**
 * How much memory a value takes, roughly: JavaScript does not say. Of large collections a few elements stand for all,
 * so that it costs the same for a state of megabytes as for one of a kilobyte.
 * Only the fields of a plain object cannot be had without all of them.
 */
import { types } from 'node:util';

const OBJECT_BYTES = 24;
const SLOT_BYTES = 8;
const SAMPLED_MAX = 8;
const DEPTH_MAX = 6;
/** After so many objects one element stands for its collection. */
const SEEN_MANY = 100;
/** An object with so many fields is a dictionary, whose keys take long to list: that is done at each 60th look. */
const FIELDS_MANY = 10_000;
const LOOKS = 60;
const dictionaries: WeakMap<object, { readonly bytes: number; looks: number }> = new WeakMap();

/** In bytes. What is shared with other values counts fully. */
export function sizeOf(value: unknown, depth: number = DEPTH_MAX, seen: Set<object> = new Set()): number {
  if (typeof value === 'string') return OBJECT_BYTES + value.length;
  if (typeof value === 'bigint') return OBJECT_BYTES;
  if (typeof value !== 'object' || value === null) return SLOT_BYTES;
  if (seen.has(value)) return 0;
  seen.add(value);
  if (ArrayBuffer.isView(value)) return OBJECT_BYTES + value.byteLength;
  // a proxy may do anything, as may a getter
  if (depth === 0 || types.isProxy(value)) return OBJECT_BYTES;
  const inner = (one: unknown): number => sizeOf(one, depth - 1, seen);
  const most = seen.size < SEEN_MANY ? SAMPLED_MAX : 1;
  const all = (values: Iterable<unknown>, count: number): number => sampled(values, count, most, inner);
  // ... and a method of a subclass
  if (Array.isArray(value)) return OBJECT_BYTES + all(Array.prototype.values.call(value), value.length);
  if (types.isSet(value))
    return OBJECT_BYTES + all(Set.prototype.values.call(value), Reflect.get(Set.prototype, 'size', value));
  if (types.isMap(value)) {
    const size = Reflect.get(Map.prototype, 'size', value);
    return OBJECT_BYTES + all(Map.prototype.keys.call(value), size) + all(Map.prototype.values.call(value), size);
  }
  return OBJECT_BYTES + sampledFields(value, inner);
}

/** Their names are shared. */
function sampledFields(value: object, inner: (one: unknown) => number): number {
  const known = dictionaries.get(value);
  if (known !== undefined && ++known.looks < LOOKS) return known.bytes;
  const names = Object.keys(value);
  const some = names.slice(0, SAMPLED_MAX).map((name): unknown => Object.getOwnPropertyDescriptor(value, name)?.value);
  const bytes = sampled(some, names.length, SAMPLED_MAX, inner);
  if (names.length >= FIELDS_MANY) dictionaries.set(value, { bytes, looks: 0 });
  return bytes;
}

function sampled(values: Iterable<unknown>, count: number, most: number, inner: (one: unknown) => number): number {
  let [looked, bytes] = [0, 0];
  for (const value of values) {
    // not one that was counted elsewhere
    if (looked === SAMPLED_MAX || (looked >= most && bytes > looked * SLOT_BYTES)) break;
    looked += 1;
    bytes += SLOT_BYTES + inner(value);
  }
  return looked === 0 ? 0 : Math.round((bytes / looked) * count);
}
