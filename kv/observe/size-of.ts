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
/** An object with so many fields is a dictionary, whose keys take long to list: that is done at each 60th look. */
const FIELDS_MANY = 10_000;
const LOOKS = 60;
const dictionaries: WeakMap<object, { readonly bytes: number; looks: number }> = new WeakMap();

/** In bytes. What is shared with others counts fully. */
export function sizeOf(value: unknown, depth: number = DEPTH_MAX): number {
  if (typeof value === 'string') return OBJECT_BYTES + value.length;
  if (typeof value === 'bigint') return OBJECT_BYTES;
  if (typeof value !== 'object' || value === null) return SLOT_BYTES;
  if (ArrayBuffer.isView(value)) return OBJECT_BYTES + value.byteLength;
  // a proxy may do anything, as may a getter
  if (depth === 0 || types.isProxy(value)) return OBJECT_BYTES;
  if (Array.isArray(value)) return OBJECT_BYTES + sampled(value, value.length, depth);
  if (value instanceof Set) return OBJECT_BYTES + sampled(value, value.size, depth);
  if (value instanceof Map)
    return OBJECT_BYTES + sampled(value.keys(), value.size, depth) + sampledValues(value, depth);
  return OBJECT_BYTES + sampledFields(value, depth);
}

/** Their names are shared. */
function sampledFields(value: object, depth: number): number {
  const known = dictionaries.get(value);
  if (known !== undefined && ++known.looks < LOOKS) return known.bytes;
  const names = Object.keys(value);
  const some = names.slice(0, SAMPLED_MAX).map((name): unknown => Object.getOwnPropertyDescriptor(value, name)?.value);
  const bytes = sampled(some, names.length, depth);
  if (names.length >= FIELDS_MANY) dictionaries.set(value, { bytes, looks: 0 });
  return bytes;
}

function sampledValues(map: ReadonlyMap<unknown, unknown>, depth: number): number {
  return sampled(map.values(), map.size, depth);
}

function sampled(values: Iterable<unknown>, count: number, depth: number): number {
  let [looked, bytes] = [0, 0];
  for (const value of values) {
    if (looked === SAMPLED_MAX) break;
    looked += 1;
    bytes += SLOT_BYTES + sizeOf(value, depth - 1);
  }
  return looked === 0 ? 0 : Math.round((bytes / looked) * count);
}
