/**
 * Classifies objects as terms. A term is a value that processes can send.
 *
 * - The encoder, the local copy, comparison, formatting and validation all use this classification, so they agree on
 *   what can be sent.
 * - Subclasses of Error and of built-in containers are sent as the built-in type. Instances of other classes are
 *   refused.
 * - Built-in types are recognized by their internal slots, so objects from another realm, such as a `vm` context, work.
 */
import { types } from 'node:util';
import { Atom } from './atom.ts';
import { NodeLocal } from './node-local.ts';
import { BitString, ExportFun, Float, Fun, ImproperList, isStruct, Port } from './opaque.ts';
import { Pid } from './pid.ts';
import { Ref } from './ref.ts';
import { Tuple } from './tuple.ts';

export type ObjectKind =
  | 'atom'
  | 'tuple'
  | 'list'
  | 'pid'
  | 'ref'
  | 'object'
  | 'struct'
  | 'map'
  | 'set'
  | 'date'
  | 'error'
  | 'regexp'
  | 'bytes'
  | 'typedArray'
  | 'port'
  | 'fun'
  | 'exportFun'
  | 'bitString'
  | 'improperList'
  | 'float'
  | 'nodeLocal'
  | 'refused';

export type TypedArray =
  | Int8Array
  | Uint8ClampedArray
  | Int16Array
  | Uint16Array
  | Int32Array
  | Uint32Array
  | Float32Array
  | Float64Array
  | BigInt64Array
  | BigUint64Array;

type TypedArrayClass = new (buffer: ArrayBuffer) => TypedArray;

/** The typed arrays that are encoded as `{'$js', array, Kind, Bytes}`, in little-endian byte order. */
export const typedArrayClasses: ReadonlyMap<string, TypedArrayClass> = new Map<string, TypedArrayClass>([
  ['Int8Array', Int8Array],
  ['Uint8ClampedArray', Uint8ClampedArray],
  ['Int16Array', Int16Array],
  ['Uint16Array', Uint16Array],
  ['Int32Array', Int32Array],
  ['Uint32Array', Uint32Array],
  ['Float32Array', Float32Array],
  ['Float64Array', Float64Array],
  ['BigInt64Array', BigInt64Array],
  ['BigUint64Array', BigUint64Array],
]);

/** The name of a typed array's built-in class, whatever its subclass or realm. */
export function typedArrayName(value: TypedArray): string {
  return typedArrayNameOf.call(value) as string;
}

const typedArrayNameOf = Object.getOwnPropertyDescriptor(
  Object.getPrototypeOf(Uint8Array.prototype) as object,
  Symbol.toStringTag,
)?.get as () => unknown;

/**
 * The library's own classes, matched by exact prototype because the encoder trusts their fields. `instanceof` would be
 * unsafe: if a peer sends a pid under the key `__proto__`, then `Object.assign({}, message)` creates an object that
 * inherits from that pid and has fields of the peer's choice.
 */
const OWN_KINDS: ReadonlyMap<unknown, ObjectKind> = new Map<unknown, ObjectKind>([
  [Atom.prototype, 'atom'],
  [Pid.prototype, 'pid'],
  [Ref.prototype, 'ref'],
  [Float.prototype, 'float'],
  [ImproperList.prototype, 'improperList'],
  [Port.prototype, 'port'],
  [Fun.prototype, 'fun'],
  [ExportFun.prototype, 'exportFun'],
  [NodeLocal.prototype, 'nodeLocal'],
  [BitString.prototype, 'bitString'],
]);

export function kindOf(value: object): ObjectKind {
  if (Array.isArray(value)) return value instanceof Tuple ? 'tuple' : 'list';
  const prototype: unknown = Object.getPrototypeOf(value);
  if (prototype === Object.prototype) return 'object';
  const own = OWN_KINDS.get(prototype);
  if (own === 'fun' && !isFunBytes((value as Fun).bytes)) return 'refused';
  if (own === 'bitString' && !isBitString(value as BitString)) return 'refused';
  if (own === 'improperList' && !Array.isArray((value as ImproperList).elements)) return 'refused';
  if (own !== undefined) return own;
  if (isStruct(value)) return 'struct';
  return isPlain(value) ? 'object' : (builtInKind(value) ?? 'refused');
}

/** Whether the value is an object literal from any realm, or an object without a prototype. */
export function isPlain(value: object): boolean {
  const prototype = Object.getPrototypeOf(value) as object | null;
  if (prototype === Object.prototype || prototype === null) return true;
  return Object.getPrototypeOf(prototype) === null && Object.hasOwn(prototype, 'isPrototypeOf');
}

function builtInKind(value: object): ObjectKind | undefined {
  if (types.isMap(value)) return 'map';
  if (types.isSet(value)) return 'set';
  if (types.isUint8Array(value)) return 'bytes';
  if (types.isTypedArray(value))
    return typedArrayClasses.has(typedArrayName(value as TypedArray)) ? 'typedArray' : undefined;
  if (types.isDate(value)) return 'date';
  if (types.isNativeError(value) || value instanceof Error) return 'error';
  if (types.isRegExp(value)) return 'regexp';
  return undefined;
}

/** An encoded closure starts with tag 112 and its size. Anything else would make the receiver close the connection. */
function isFunBytes(bytes: Uint8Array): boolean {
  if (!types.isUint8Array(bytes) || bytes.length < 5 || bytes[0] !== 112) return false;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  return view.getUint32(1) === bytes.length - 1;
}

function isBitString({ bytes, bits }: BitString): boolean {
  return types.isUint8Array(bytes) && bytes.length > 0 && Number.isInteger(bits) && bits >= 1 && bits <= 7;
}
