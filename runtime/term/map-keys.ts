/**
 * Compares Map keys as Erlang does. Keys that differ in JavaScript can be the same term, such as `1` and `1n`, a string
 * and its bytes, or two objects for one pid. Such a Map is refused, because the receiver would close the connection.
 *
 * `termKey` returns the same string for two terms exactly if they are equal in Erlang (`=:=`).
 */
import { createHash } from 'node:crypto';
import { isAtom, type Atom } from './atom.ts';
import { errorFields } from './error-fields.ts';
import { kindOf, typedArrayName, type TypedArray } from './kind.ts';
import type { NodeLocal } from './node-local.ts';
import {
  ImproperList,
  significantBytes,
  type BitString,
  type ExportFun,
  type Float,
  type Fun,
  type Port,
} from './opaque.ts';
import type { Pid } from './pid.ts';
import type { Ref } from './ref.ts';

/** The maximum nesting depth of a key on the wire. Comparing keys costs time proportional to size times depth. */
export const KEY_DEPTH_MAX = 66;

/** V8 hashes longer strings by their length only, so they collide in a Map. */
export const HASHED_CHARACTERS_MAX = 16_383;
const CHARACTERS_MAX = 1024;

/** Whether two keys of the map are the same term in Erlang. */
export function hasEqualKeys(map: ReadonlyMap<unknown, unknown>): boolean {
  if (map.size < 2 || !hasObjectKey(map)) return false;
  return new Set(Array.from(map.keys(), termKey)).size < map.size;
}

/**
 * Replaces a long key with its hash. Long keys would collide in a Map, and would be copied at each level of nesting.
 */
export function shortened(key: string): string {
  return key.length <= CHARACTERS_MAX ? key : `#${createHash('sha256').update(key, 'utf16le').digest('hex')}`;
}

/**
 * Whether a key is a bigint or an object other than an atom. Only bigints and objects other than atoms can be equal in
 * Erlang while they differ in JavaScript.
 */
function hasObjectKey(map: ReadonlyMap<unknown, unknown>): boolean {
  for (const key of map.keys()) {
    if (typeof key === 'bigint') return true;
    if (typeof key === 'object' && key !== null && !isAtom(key)) return true;
  }
  return false;
}

/**
 * Whether a Map needs the `$js` wrapper to decode as a Map again. A bare map decodes as a plain object if it is empty
 * or has only string keys, and as a struct if it has only atom keys.
 */
export function needsMark(map: ReadonlyMap<unknown, unknown>): boolean {
  let strings = 0;
  let atoms = 0;
  for (const key of map.keys()) {
    if (typeof key === 'string') strings++;
    else if (isAtomValue(key)) atoms++;
    else return false;
  }
  return strings === map.size || atoms === map.size;
}

function isAtomValue(key: unknown): boolean {
  return key === null || key === undefined || typeof key === 'boolean' || isAtom(key);
}

/**
 * Returns a string that is the same for equal terms. The value must be sendable, because the recursion does not detect
 * cycles.
 */
export function termKey(value: unknown): string {
  return shortened(wholeKey(value));
}

function wholeKey(value: unknown): string {
  switch (typeof value) {
    case 'number':
      return numberKey(value);
    case 'bigint':
      return bigintKey(value);
    case 'string':
      return textKey(value);
    case 'object':
      return value === null ? 'a3:nil' : objectKey(value);
    case 'boolean':
    case 'undefined':
      return atomKey(String(value));
    default:
      return `?${typeof value}`;
  }
}

/** Large integers use hexadecimal, because conversion to decimal takes quadratic time. */
function bigintKey(value: bigint): string {
  const isSafe = value <= Number.MAX_SAFE_INTEGER && value >= Number.MIN_SAFE_INTEGER;
  return isSafe ? `i${value}` : `i16#${value.toString(16)}`;
}

function numberKey(value: number): string {
  return Number.isSafeInteger(value) && !Object.is(value, -0) ? `i${value}` : floatKey(value);
}

function floatKey(value: number): string {
  return `f${Object.is(value, -0) ? '-0' : value};`;
}

function textKey(text: string): string {
  const bytes = Buffer.from(text, 'utf8');
  return bytes.toString('utf8') === text ? bytesKey(bytes) : `u${text.length}:${text}`;
}

function bytesKey(bytes: Uint8Array): string {
  return `b${bytes.length}:${Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('latin1')}`;
}

function atomKey(name: string): string {
  return `a${name.length}:${name}`;
}

/** Parts are joined in batches of this size. Appending each part would build a rope that takes ten times the memory. */
const PARTS_MAX = 4096;

function listKey(mark: string, items: Iterable<unknown>, tail = ''): string {
  let keys = mark;
  const parts: string[] = [];
  for (const item of items) if (parts.push(termKey(item)) === PARTS_MAX) keys += `${parts.splice(0).join()},`;
  return `${keys}${parts.join()}${tail})`;
}

function pairsKey(mark: string, pairs: Iterable<readonly [string, unknown]>): string {
  const keys: string[] = [];
  for (const [key, item] of pairs) keys.push(`${key}=${termKey(item)},`);
  return `${mark}${keys.sort().join('')})`;
}

function objectKey(value: object): string {
  const kind = kindOf(value);
  switch (kind) {
    case 'atom':
      return atomKey((value as Atom).name);
    case 'tuple':
      return listKey('t(', value as unknown[]);
    case 'list':
      return listKey('l(', value as unknown[]);
    case 'pid':
      return `P${atomKey((value as Pid).key)}`;
    case 'ref':
      return `R${atomKey((value as Ref).key)}`;
    case 'object':
      return pairsKey(
        'm(',
        Object.entries(value).map(([key, item]) => [termKey(key), item]),
      );
    case 'struct':
      return pairsKey(
        'm(',
        Object.entries(value).map(([key, item]) => [atomKey(key), item]),
      );
    case 'map':
      return mapKey(value as ReadonlyMap<unknown, unknown>);
    case 'bytes':
      return bytesKey(value as Uint8Array);
    default:
      return rareKey(value);
  }
}

function mapKey(map: ReadonlyMap<unknown, unknown>): string {
  return pairsKey(
    needsMark(map) ? 'j(map,m(' : 'm(',
    Array.from(map, ([key, item]) => [termKey(key), item]),
  );
}

function rareKey(value: object): string {
  const kind = kindOf(value);
  switch (kind) {
    case 'set':
      return `S(${Array.from(value as ReadonlySet<unknown>, termKey)
        .sort()
        .join()})`;
    case 'date':
      return `D${numberKey((value as Date).getTime())}`;
    case 'error':
      return listKey('E(', Object.values(errorFields(value as Error)));
    case 'regexp':
      return listKey('X(', [(value as RegExp).source, (value as RegExp).flags]);
    case 'typedArray':
      return `Y(${typedArrayName(value as TypedArray)},${bytesKey(bytesOf(value as TypedArray))})`;
    case 'float':
      return floatKey((value as Float).value);
    case 'bitString':
      return `B${(value as BitString).bits}${bytesKey(significantBytes(value as BitString))}`;
    case 'fun':
      return `F${bytesKey((value as Fun).bytes)}`;
    case 'exportFun':
      return listKey('G(', [
        (value as ExportFun).module.name,
        (value as ExportFun).fn.name,
        (value as ExportFun).arity,
      ]);
    case 'port':
      return listKey('O(', [(value as Port).node, (value as Port).id, (value as Port).creation]);
    case 'improperList':
      return improperKey(value as ImproperList);
    case 'nodeLocal':
      return `N(${termKey((value as NodeLocal).value)})`;
    default:
      return `?${kind}`;
  }
}

function bytesOf(array: TypedArray): Uint8Array {
  return new Uint8Array(array.buffer, array.byteOffset, array.byteLength);
}

/** A tail that is a proper or improper list is merged into the list. */
function improperKey({ elements, tail }: ImproperList): string {
  if (elements.length === 0) return termKey(tail);
  if (Array.isArray(tail) && kindOf(tail) === 'list') return listKey('l(', [...elements, ...tail]);
  if (tail instanceof ImproperList) return improperKey(new ImproperList([...elements, ...tail.elements], tail.tail));
  return listKey('l(', elements, `|${termKey(tail)}`);
}
