/** Sets properties safely when their names come from untrusted input. */

const DIGIT_0 = 48;
const DIGIT_9 = 57;
/** V8 allocates space for this many integer-keyed properties in any case. */
const DENSE_INDEX_MAX = 16;
const INDEX_MAX = 2 ** 32 - 2;

/** Defines an own property. A plain assignment to `__proto__` would set the prototype instead. */
export function setField(target: Record<string, unknown>, key: string, value: unknown): void {
  const first = key.charCodeAt(0);
  if (first >= DIGIT_0 && first <= DIGIT_9 && isSparseIndex(target, Number(key))) makeSparse(target);
  if (key === '__proto__') {
    Object.defineProperty(target, key, { value, writable: true, enumerable: true, configurable: true });
  } else {
    target[key] = value;
  }
}

/**
 * Whether the index would leave a large gap. V8 stores integer-keyed properties in an array, so `{ '1023': 1 }` takes
 * 12 KB in memory although it has 16 bytes on the wire.
 */
function isSparseIndex(target: object, index: number): boolean {
  return index > DENSE_INDEX_MAX && index <= INDEX_MAX && !Object.hasOwn(target, index - 1);
}

/** Adding a huge index permanently switches the object's integer-keyed properties to V8's dictionary mode. */
function makeSparse(target: Record<number, unknown>): void {
  if (Object.hasOwn(target, INDEX_MAX)) return;
  target[INDEX_MAX] = undefined;
  delete target[INDEX_MAX];
}
