/**
 * Copies a message for a send within one thread. The receiver gets the same value that it would get over the network,
 * so it does not matter where a process runs. Immutable terms are shared, and everything else is copied deeply.
 *
 * For speed, the copy tracks neither its path nor the ancestors of a value. `assertSendable` locates the problem after
 * a value has been refused.
 */
import { hasCode } from '../errors.ts';
import { isAtom, isAtomName } from './atom.ts';
import { errorFields, rebuildError } from './error-fields.ts';
import { kindOf, typedArrayClasses, typedArrayName, type TypedArray } from './kind.ts';
import { hasEqualKeys, KEY_DEPTH_MAX } from './map-keys.ts';
import { BitString, emptyStruct, Float, ImproperList, significantBytes } from './opaque.ts';
import { isPid } from './pid.ts';
import { isRef } from './ref.ts';
import { assertSendable, DEPTH_BEFORE_CHECK, DEPTH_MAX, REFUSED, NEEDS_CHECK, unstable } from './sendable.ts';
import { setField } from './set-field.ts';
import {
  BYTES_BEFORE_CHECK,
  ELEMENT_BYTES,
  FIELD_BYTES,
  OBJECT_BYTES,
  primitiveBytes,
  shallowBytes,
  TERM_BYTES_MAX,
} from './size.ts';
import { Tuple } from './tuple.ts';

/** How much more the current copy may allocate. Memory is charged before it is allocated. */
let bytesLeft = 0;

function spend(bytes: number): void {
  bytesLeft -= bytes;
  if (bytesLeft < 0) throw NEEDS_CHECK;
}

/**
 * Returns a copy that shares no mutable state with the value. `root` names the value in the error's path.
 *
 * @throws `not_sendable`
 */
export function copyTerm(value: unknown, root = 'message'): unknown {
  if (typeof value !== 'object' || value === null) return copyPrimitive(value, root);
  const outerBytesLeft = bytesLeft; // A getter in the value may call this function again.
  try {
    bytesLeft = BYTES_BEFORE_CHECK;
    return copyObject(value, DEPTH_BEFORE_CHECK);
  } catch (error) {
    if (error !== REFUSED && error !== NEEDS_CHECK) throw error;
    assertSendable(value, root);
    return copyChecked(value, root);
  } finally {
    bytesLeft = outerBytesLeft;
  }
}

/**
 * Copies a value that will later be sent inside a tuple, such as a cast. The extra level counts toward the depth limit.
 * @internal
 */
export function copyInner(value: unknown): unknown {
  try {
    return (copyTerm([value]) as unknown[])[0];
  } catch (error) {
    assertSendable(value, 'message'); // Reports the path without the wrapper, if the value itself is at fault.
    throw error;
  }
}

/**
 * Copies bytes into a `Buffer`. Erlang has one binary type, so every `Uint8Array` arrives as a `Buffer`. The copy does
 * not use Node.js's shared pool, where a small value that is kept would retain the whole slab.
 */
export function copyToBuffer(bytes: Uint8Array): Buffer {
  const copy = Buffer.alloc(bytes.length);
  copy.set(bytes);
  return copy;
}

function copyPrimitive(value: unknown, root: string): unknown {
  if (typeof value === 'function' || typeof value === 'symbol') assertSendable(value, root);
  return value;
}

/** Copies a deep or large value that has passed `assertSendable`. */
function copyChecked(value: object, root: string): unknown {
  try {
    bytesLeft = 2 * TERM_BYTES_MAX;
    return copyObject(value, DEPTH_MAX);
  } catch (error) {
    throw error === REFUSED || error === NEEDS_CHECK ? unstable(root) : error;
  }
}

function copyValue(value: unknown, left: number): unknown {
  switch (typeof value) {
    case 'object':
      return value === null ? null : copyObject(value, left);
    case 'string':
      spend(value.length);
      return value;
    case 'bigint':
      spend(primitiveBytes(value));
      return value;
    case 'function':
    case 'symbol':
      throw REFUSED;
    default:
      return value;
  }
}

function copyObject(value: object, left: number): unknown {
  if (isAtom(value)) return value;
  if (Array.isArray(value)) {
    if (left === 0) throw NEEDS_CHECK;
    return value instanceof Tuple ? copyTuple(value, left - 1) : copyList(value, left - 1);
  }
  if (isPid(value) || isRef(value)) return value;
  if (Object.getPrototypeOf(value) === Object.prototype) return copyFields(value, {}, left);
  return copyOther(value, left);
}

function copyTuple(value: readonly unknown[], left: number): unknown {
  const { length } = value;
  spend(OBJECT_BYTES + ELEMENT_BYTES * length);
  const copy = new Tuple();
  for (let i = 0; i < length; i++) copy[i] = copyValue(value[i], left);
  return copy;
}

function copyList(value: readonly unknown[], left: number): unknown[] {
  const { length } = value;
  spend(OBJECT_BYTES + ELEMENT_BYTES * length);
  const copy: unknown[] = [];
  for (let i = 0; i < length; i++) copy.push(copyValue(value[i], left));
  return copy;
}

function copyFields(value: object, copy: Record<string, unknown>, left: number): object {
  if (left === 0) throw NEEDS_CHECK;
  const keys = Object.keys(value);
  spend(OBJECT_BYTES + FIELD_BYTES * keys.length);
  const fields = value as Readonly<Record<string, unknown>>;
  for (let i = 0; i < keys.length; i++) {
    const key = keys[i] as string;
    spend(key.length);
    setField(copy, key, copyValue(fields[key], left - 1));
  }
  return copy;
}

function copyOther(value: object, left: number): unknown {
  const kind = kindOf(value);
  if (kind !== 'object' && kind !== 'struct' && kind !== 'improperList') spend(shallowBytes(kind, value));
  switch (kind) {
    case 'object':
      return copyFields(value, {}, left);
    case 'struct':
      return copyStruct(value, left);
    case 'map':
      return copyMap(value as ReadonlyMap<unknown, unknown>, left);
    case 'set':
      return copySet(value as ReadonlySet<unknown>, left);
    case 'error':
      return copyError(value as Error, left);
    case 'improperList':
      return copyImproperList(value as ImproperList, left);
    case 'bytes':
      return copyToBuffer(value as Uint8Array);
    case 'typedArray':
      return copyTypedArray(value as TypedArray);
    case 'date':
      return new Date((value as Date).getTime());
    case 'regexp':
      return new RegExp((value as RegExp).source, (value as RegExp).flags);
    case 'bitString':
      return new BitString(significantBytes(value as BitString), (value as BitString).bits);
    case 'float':
      return copyFloat(value as Float);
    case 'refused':
      throw REFUSED;
    default:
      return value;
  }
}

/** Copies an Elixir struct. A struct without fields is an empty map on the wire, so it arrives as an empty object. */
function copyStruct(value: object, left: number): object {
  const copy = copyFields(value, emptyStruct(), left);
  for (const key in copy) if (!isAtomName(key)) throw REFUSED;
  return Object.keys(copy).length === 0 ? {} : copy;
}

function copyMap(map: ReadonlyMap<unknown, unknown>, left: number): Map<unknown, unknown> {
  if (left === 0) throw NEEDS_CHECK;
  const copy = new Map<unknown, unknown>();
  const keyLeft = Math.min(left - 1, KEY_DEPTH_MAX);
  // A Map would turn the key -0 into 0.
  const copyKey = (key: unknown): unknown => {
    const copied = copyValue(key, keyLeft);
    return Object.is(copied, -0) ? new Float(-0) : copied;
  };
  for (const [key, item] of map) copy.set(copyKey(key), copyValue(item, left - 1));
  // This check comes last because it requires keys without cycles. It uses the copy, which must be sendable too.
  if (copy.size < map.size || hasEqualKeys(copy)) throw REFUSED;
  return copy;
}

function copySet(set: ReadonlySet<unknown>, left: number): Set<unknown> {
  if (left === 0) throw NEEDS_CHECK;
  const copy = new Set<unknown>();
  for (const item of set) copy.add(copyValue(item, left - 1));
  return copy;
}

function copyError(error: Error, left: number): Error {
  if (left === 0) throw NEEDS_CHECK;
  const fields = errorFields(error);
  const own = fields.own === undefined ? undefined : (copyFields(fields.own, {}, left - 1) as Record<string, unknown>);
  return rebuildError({ ...fields, cause: copyValue(fields.cause, left - 1), own });
}

/** As on the wire, a tail that is a list is merged into the list, and a list without elements becomes its tail. */
function copyImproperList(list: ImproperList, left: number): unknown {
  if (left === 0) throw NEEDS_CHECK;
  const elements = copyList(list.elements, left - 1);
  const tail = copyValue(list.tail, left - 1);
  if (elements.length === 0) return tail;
  if (Array.isArray(tail) && !(tail instanceof Tuple)) return elements.concat(tail);
  if (tail instanceof ImproperList) return new ImproperList(elements.concat(tail.elements), tail.tail);
  return new ImproperList(elements, tail);
}

function copyTypedArray(array: TypedArray): TypedArray {
  const Class = typedArrayClasses.get(typedArrayName(array));
  if (Class === undefined) throw REFUSED;
  return new Class(new Uint8Array(new Uint8Array(array.buffer, array.byteOffset, array.byteLength)).buffer);
}

/** As on the wire, the `Float` wrapper survives only if the bare number would be encoded as an integer. */
function copyFloat(float: Float): unknown {
  const { value } = float;
  return Number.isSafeInteger(value) && !Object.is(value, -0) ? float : value;
}

export function isSendable(value: unknown): boolean {
  try {
    copyTerm(value);
    return true;
  } catch (error) {
    if (hasCode(error, 'not_sendable')) return false;
    throw error;
  }
}
