/**
 * Estimates the memory that a copy of a value takes. A copy can be far larger than its original: every hole of a sparse
 * array becomes an element, and a part that is referenced many times is copied each time.
 */
import { HEAP_BYTES_MAX } from '../heap.ts';
import type { ObjectKind } from './kind.ts';
import type { BitString, Fun, ImproperList } from './opaque.ts';

/** The size limit of a message. The rest of the heap is left for the original, the application and growing arrays. */
export const TERM_BYTES_MAX: number = Math.floor(HEAP_BYTES_MAX / 4);
/** A value that is larger than this is measured before it is encoded or copied. */
export const BYTES_BEFORE_CHECK: number = Math.min(TERM_BYTES_MAX, 16 * 1024 * 1024);

export const OBJECT_BYTES = 48;
export const ELEMENT_BYTES = 16;
export const FIELD_BYTES = 40;
const STRING_BYTES = 16;
const LARGE_OBJECT_BYTES = 256;
/** Binary data lives outside of the heap, so it counts for less. */
const BINARY_SHARE = 1 / 4;
/** A bigint is encoded by way of its hexadecimal digits. */
const BIGINT_TIMES = 4;
const BIGINT_BITS_MAX = 2n ** 30n;

/** Does not read the characters of a string, because that would flatten a string that was built by concatenation. */
export function primitiveBytes(value: unknown): number {
  if (typeof value === 'string') return STRING_BYTES + value.length;
  return typeof value === 'bigint' ? BIGINT_TIMES * bigintBytes(value) : 0;
}

/** The size of a bigint's digits, rounded down to a power of two. It is 0 up to 64 bits. */
export function bigintBytes(value: bigint): number {
  if (BigInt.asIntN(64, value) === value) return 0;
  let bits = BIGINT_BITS_MAX;
  for (const sign = value < 0n ? -1n : 0n; value >> bits === sign;) bits >>= 1n;
  return Number(bits) / 8;
}

/** The size of an object and of its slots, without the values in the slots. */
export function shallowBytes(kind: ObjectKind, value: object): number {
  switch (kind) {
    case 'list':
    case 'tuple':
      return OBJECT_BYTES + ELEMENT_BYTES * (value as readonly unknown[]).length;
    case 'improperList':
      return OBJECT_BYTES + ELEMENT_BYTES * (value as ImproperList).elements.length;
    case 'object':
    case 'struct':
      return Object.keys(value).reduce((sum, key) => sum + FIELD_BYTES + key.length, OBJECT_BYTES);
    case 'map':
    case 'set':
      return LARGE_OBJECT_BYTES + FIELD_BYTES * (value as ReadonlySet<unknown>).size;
    case 'bytes':
    case 'typedArray':
      return LARGE_OBJECT_BYTES + Math.floor(BINARY_SHARE * (value as Uint8Array).byteLength);
    case 'fun':
    case 'bitString':
      return LARGE_OBJECT_BYTES + (value as Fun | BitString).bytes.length;
    case 'regexp':
      return LARGE_OBJECT_BYTES + (value as RegExp).source.length;
    case 'error':
      return LARGE_OBJECT_BYTES;
    case 'atom':
      return 0;
    default:
      return 2 * OBJECT_BYTES;
  }
}
