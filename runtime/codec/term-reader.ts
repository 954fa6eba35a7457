/**
 * Decodes Erlang's external term format into JavaScript values. A `TermReader` has a cursor and reads as many terms as
 * its caller asks for. The functions below it decode one kind of term each.
 */
import { isUtf8 } from 'node:buffer';
import { WireError } from '../errors.ts';
import { atom, Atom, ATOM_CHARACTERS_MAX, isAtom, isKnownAtom, nameAtom, type AtomValue } from '../term/atom.ts';
import { copyToBuffer } from '../term/copy.ts';
import { rebuildError } from '../term/error-fields.ts';
import { typedArrayClasses } from '../term/kind.ts';
import { hasEqualKeys, KEY_DEPTH_MAX, needsMark } from '../term/map-keys.ts';
import { NodeLocal } from '../term/node-local.ts';
import { BitString, emptyStruct, ExportFun, Float, Fun, ImproperList, Port, significantBytes } from '../term/opaque.ts';
import { isPid, Pid } from '../term/pid.ts';
import { Ref, REF_WORDS_MAX } from '../term/ref.ts';
import { setField } from '../term/set-field.ts';
import { Tuple } from '../term/tuple.ts';
import { ByteReader, ELEMENT_COST, KEY_COST } from './byte-reader.ts';
import { readLatin1 } from './latin1.ts';
import * as Tag from './tags.ts';

/** Estimated sizes in memory, which are charged to the reader's budget. */
const EMPTY_LIST_BYTES = 44;
const NUMBER_BYTES = 16;
const CONTAINER_BYTES = 128;

export class TermReader extends ByteReader {
  /** Decodes the next term. @throws `bad_frame` if the bytes are not a valid term. */
  term(): unknown {
    try {
      return this.value(this.depthMax);
    } catch (error) {
      if (error instanceof WireError) throw error;
      // Input that exceeds a V8 limit, such as stack depth or string length, must close the connection, not crash the
      // thread.
      throw new WireError(`a term is too large or too deep to read (${String(error)})`, this.position, {
        cause: error,
      });
    }
  }

  /** @internal */
  override value(left: number): unknown {
    const tag = this.u8();
    switch (tag) {
      case Tag.SMALL_INTEGER:
        return this.u8();
      case Tag.INTEGER:
        return this.i32();
      case Tag.SMALL_ATOM_UTF8:
      case Tag.ATOM_UTF8:
      case Tag.SMALL_ATOM_LATIN1:
      case Tag.ATOM_LATIN1:
        return readAtom(this, tag);
      case Tag.BINARY:
        return readBinary(this);
      case Tag.SMALL_TUPLE:
      case Tag.LARGE_TUPLE:
        if (left < 0) this.tooDeep();
        this.spend(CONTAINER_BYTES);
        return readTuple(this, tag, left - 1);
      case Tag.NIL:
        if (left <= 0) this.tooDeep();
        this.spend(EMPTY_LIST_BYTES);
        return [];
      case Tag.LIST:
        return readList(this, enter(this, left));
      case Tag.MAP:
        return readMap(this, enter(this, left), false);
      default:
        return readRare(this, tag, left);
    }
  }
}

function readRare(reader: TermReader, tag: number, left: number): unknown {
  reader.spend(tag === Tag.NEW_FLOAT || tag === Tag.SMALL_BIG ? NUMBER_BYTES : CONTAINER_BYTES);
  switch (tag) {
    case Tag.PID_V4:
    case Tag.PID:
      return readPid(reader, tag);
    case Tag.NEWER_REFERENCE:
    case Tag.NEW_REFERENCE:
    case Tag.REFERENCE:
      return readRef(reader, tag);
    case Tag.NEW_FLOAT:
      return readFloat(reader);
    case Tag.FLOAT_TEXT:
      return readFloatText(reader);
    case Tag.SMALL_BIG:
    case Tag.LARGE_BIG:
      return readBigint(reader, tag);
    case Tag.STRING:
      if (left <= 0) reader.tooDeep();
      return readStringList(reader);
    case Tag.BIT_BINARY:
      return readBits(reader);
    case Tag.NEW_PORT:
    case Tag.PORT:
    case Tag.V4_PORT:
      return readPort(reader, tag);
    case Tag.NEW_FUN:
      return readFun(reader, left);
    case Tag.EXPORT:
      return readExportFun(reader);
    default:
      reader.position--;
      return reader.fail(`unknown term tag ${tag}`);
  }
}

function enter(reader: TermReader, left: number): number {
  if (left <= 0) reader.tooDeep();
  reader.spend(CONTAINER_BYTES);
  return left - 1;
}

// Tuples and lists. Arrays grow as elements arrive, because nested lists that each announce all remaining bytes would
// otherwise multiply the memory used.

/** The estimated size in memory of a short list of bytes. */
const STRING_LIST_BYTES = 160;

const jsAtom = nameAtom('$js');
const mapAtom = nameAtom('map');
const tupleAtom = nameAtom('tuple');
const localAtom = nameAtom('local');
const setAtom = nameAtom('set');
const regexpAtom = nameAtom('regexp');
const dateAtom = nameAtom('date');

/**
 * Reads a tuple. `left` is -1 at the depth limit. A tuple is allowed there only if it is the `$js` form of a value that
 * is not a container.
 */
function readTuple(reader: ByteReader, tag: number, left: number): unknown {
  const size = tupleSize(reader, tag);
  const first = size === 0 ? undefined : reader.value(left);
  if (first === jsAtom && size > 1) return readJs(reader, size, left);
  if (left < (first === jsAtom ? 1 : 0)) reader.tooDeep();
  return size === 0 ? new Tuple() : readElements(reader, first, size, left);
}

function tupleSize(reader: ByteReader, tag: number): number {
  const size = tag === Tag.SMALL_TUPLE ? reader.u8() : reader.count(1);
  reader.need(size);
  reader.spend(ELEMENT_COST * size);
  return size;
}

function readElements(reader: ByteReader, first: unknown, size: number, left: number): Tuple {
  const elements = new Tuple();
  elements[0] = first;
  for (let i = 1; i < size; i++) elements[i] = reader.value(left);
  return elements;
}

/**
 * Decodes a tuple that starts with `$js`. If it is not a known form, it stays a tuple. The encoder would wrap that
 * tuple in another one, so it counts as two levels of nesting.
 */
function readJs(reader: ByteReader, size: number, left: number): unknown {
  const deeper = Math.max(left - 1, -1);
  const kind = reader.value(deeper);
  const next = reader.bytes[reader.position];
  if (size === 3 && left > 0 && reader.position < reader.end) {
    if (kind === mapAtom && next === Tag.MAP) {
      reader.position++;
      return readMap(reader, left - 1, true);
    }
    if (kind === tupleAtom && (next === Tag.SMALL_TUPLE || next === Tag.LARGE_TUPLE)) {
      reader.position++;
      const inner = tupleSize(reader, next);
      return inner === 0 ? new Tuple() : readElements(reader, reader.value(left - 1), inner, left - 1);
    }
  }
  const elements = new Tuple();
  elements[0] = jsAtom;
  elements[1] = kind;
  // The list inside a set is already the second level, so it does not count again.
  const isSet = kind === setAtom && size === 3 && (next === Tag.LIST || next === Tag.NIL || next === Tag.STRING);
  // A date does not count as a level, although an invalid date contains the tuple for NaN.
  const hasPair = kind === dateAtom && next === Tag.SMALL_TUPLE && reader.bytes[reader.position + 1] === 2;
  // A regular expression does not count either, although its source may be the tuple for a UTF-16 string.
  const hasTriple = kind === regexpAtom && next === Tag.SMALL_TUPLE && reader.bytes[reader.position + 1] === 3;
  const inner = isSet ? left : deeper;
  const ofFirst = (hasPair && size === 3) || (hasTriple && size === 4) ? Math.max(deeper, 0) : inner;
  let lastTag = next;
  for (let i = 2; i < size; i++) {
    lastTag = reader.bytes[reader.position];
    elements[i] = reader.value(i === 2 ? ofFirst : inner);
  }
  if (kind === localAtom && size === 3) return reader.isOwnNode ? new NodeLocal(elements[2]) : elements[2];
  const value = isAtom(kind) ? buildJsValue(reader, kind.name, elements, lastTag) : NOT_A_FORM;
  if (isSet && value === NOT_A_FORM) reader.fail('the list of a set is improper');
  if (left < 1 && (value === NOT_A_FORM || value instanceof Set || value instanceof Error)) reader.tooDeep();
  return value === NOT_A_FORM ? elements : value;
}

/** The budget charged for each element of a separately decoded tail, which is copied once per enclosing list. */
const TAIL_COST = 32;
const IMPROPER_BYTES = 80;

/**
 * Reads a list. A tail that is itself a list is appended without recursion, so a chain of a million cells becomes one
 * array.
 */
function readList(reader: ByteReader, left: number): unknown {
  const elements: unknown[] = [];
  for (;;) {
    const length = reader.count(1);
    reader.spend(ELEMENT_COST * length);
    for (let i = 0; i < length; i++) elements.push(reader.value(left));
    const tag = reader.u8();
    if (tag === Tag.NIL) return elements;
    if (tag === Tag.LIST) continue;
    reader.position--;
    const tail = reader.value(left);
    if (Array.isArray(tail) && !(tail instanceof Tuple)) {
      reader.spend(TAIL_COST * tail.length);
      for (const item of tail) elements.push(item);
      return elements;
    }
    reader.spend(IMPROPER_BYTES);
    if (!(tail instanceof ImproperList)) return elements.length === 0 ? tail : new ImproperList(elements, tail);
    reader.spend(TAIL_COST * tail.elements.length);
    return new ImproperList(elements.concat(tail.elements), tail.tail);
  }
}

/** Decodes the compact form of a list of bytes. It is charged like the long form, in which it would be forwarded. */
function readStringList(reader: ByteReader): number[] {
  const length = reader.u16();
  reader.need(length);
  reader.spend(STRING_LIST_BYTES + ELEMENT_COST * length);
  const elements: number[] = [];
  for (let i = 0; i < length; i++) elements.push(reader.bytes[reader.position++] as number);
  return elements;
}

// A map becomes an object if all keys are strings, a struct if all keys are atoms, and a Map otherwise. Properties are
// defined, never assigned through a setter. As on the BEAM, a duplicate key is an error.

/** The budget charged for each byte of a key within a key, which is traversed again for each enclosing map. */
const INNER_KEY_COST = 256;
/** The budget charged for each byte of a map within a key. Comparing such keys sorts and copies the map. */
const INNER_MAP_COST = 8;
/** Comparing a large compound key costs this many times as much as decoding it. */
const LARGE_KEY_TIMES = 16;
const LARGE_KEY_BYTES = 256;

/** Reads a map. With `asMap`, the result is a Map regardless of its keys. */
function readMap(reader: ByteReader, left: number, asMap: boolean): object {
  const { position } = reader;
  const size = reader.count(2);
  reader.spend(KEY_COST * size);
  const map = readPairs(reader, size, left, asMap);
  if (reader.isInKey && size > 1) reader.spend(INNER_MAP_COST * (reader.position - position));
  return map;
}

function readPairs(reader: ByteReader, size: number, left: number, asMap: boolean): object {
  if (size === 0) return asMap ? new Map() : {};
  const tag = reader.bytes[reader.position];
  if (!asMap && tag === Tag.BINARY) return readObject(reader, size, left);
  if (!asMap && isAtomTag(tag)) return readStruct(reader, size, left);
  const entries = readEntries(reader, size, left, new MapBuilder(reader));
  return asMap ? entries : toObjectIfUniform(entries);
}

/**
 * Converts a Map to an object or struct if all its keys are strings or all are atoms. Tags alone cannot decide this: a
 * string that is not well-formed Unicode arrives as a tuple.
 */
function toObjectIfUniform(entries: ReadonlyMap<unknown, unknown>): object {
  if (!needsMark(entries)) return entries;
  const [first] = entries.keys();
  const made = typeof first === 'string' ? {} : emptyStruct();
  for (const [key, value] of entries) setField(made, fieldName(key), value);
  return made;
}

function isAtomTag(tag: number | undefined): boolean {
  return (
    tag === Tag.SMALL_ATOM_UTF8 || tag === Tag.ATOM_UTF8 || tag === Tag.SMALL_ATOM_LATIN1 || tag === Tag.ATOM_LATIN1
  );
}

/**
 * Decodes a map key. Floats inside a compound key stay floats, so that `{1}` and `{1.0}` remain distinct. Compound keys
 * have a lower depth limit because they must be compared with each other.
 */
function readKey(reader: ByteReader, left: number): unknown {
  const tag = reader.bytes[reader.position];
  if (tag === Tag.BINARY && reader.position < reader.end) {
    reader.position++;
    return readKeyBinary(reader);
  }
  if (tag === Tag.NEW_FLOAT || tag === Tag.FLOAT_TEXT || isAtomTag(tag)) return reader.value(left);
  const { keepFloats, isInKey, position, memoryLeft } = reader;
  reader.keepFloats = true;
  reader.isInKey = true;
  const key = reader.value(Math.min(left, KEY_DEPTH_MAX));
  reader.keepFloats = keepFloats;
  reader.isInKey = isInKey;
  const bytes = reader.position - position;
  if (isInKey) {
    if (typeof key === 'object') reader.spend(INNER_KEY_COST * bytes);
  } else if (!reader.isOwnNode && bytes > LARGE_KEY_BYTES) {
    // The charge is capped by the key's size, because nested keys have already been charged for their comparison.
    reader.spend(LARGE_KEY_TIMES * Math.min(memoryLeft - reader.memoryLeft, INNER_KEY_COST * bytes));
  }
  return key;
}

/** Decodes a map whose first key is a binary. It falls back to a Map at the first key that is not a string. */
function readObject(reader: ByteReader, size: number, left: number): object {
  const made: Record<string, unknown> = {};
  const order: string[] = [];
  for (let i = 0; i < size; i++) {
    const tag = reader.bytes[reader.position];
    const key = readKey(reader, left);
    if (typeof key !== 'string') return continueAsMap(reader, size, left, made, order, key, tag);
    if (Object.hasOwn(made, key)) reader.fail('a map has a duplicate key');
    order.push(key);
    setField(made, key, reader.value(left));
  }
  return made;
}

/** Decodes a map whose first key is an atom. It falls back to a Map at the first key that is not an atom. */
function readStruct(reader: ByteReader, size: number, left: number): object {
  const made = emptyStruct();
  const order: unknown[] = [];
  for (let i = 0; i < size; i++) {
    const tag = reader.bytes[reader.position];
    const key = readKey(reader, left);
    if (!isAtomTag(tag)) return toObjectIfUniform(continueAsMap(reader, size, left, made, order, key, tag));
    const name = fieldName(key);
    if (Object.hasOwn(made, name)) reader.fail('a map has a duplicate key');
    order.push(key);
    setField(made, name, reader.value(left));
  }
  return made;
}

/** Returns the property name for a key that is a string or an atom. */
function fieldName(key: unknown): string {
  if (isAtom(key)) return key.name;
  return key === null ? 'nil' : String(key);
}

/** Moves the entries decoded so far to a Map in their original order, then decodes the value of `key` and the rest. */
function continueAsMap(
  reader: ByteReader,
  size: number,
  left: number,
  made: Readonly<Record<string, unknown>>,
  order: readonly unknown[],
  key: unknown,
  keyTag: number | undefined,
): Map<unknown, unknown> {
  const builder = new MapBuilder(reader);
  for (const known of order) builder.add(known, 0, made[fieldName(known)]);
  builder.add(key, keyTag, reader.value(left));
  return readEntries(reader, size - order.length - 1, left, builder);
}

function readEntries(reader: ByteReader, size: number, left: number, builder: MapBuilder): Map<unknown, unknown> {
  for (let i = 0; i < size; i++) {
    const tag = reader.bytes[reader.position];
    const key = readKey(reader, left);
    builder.add(key, tag, reader.value(left));
  }
  return builder.finish();
}

/**
 * `1` and `1.0` are different keys in Erlang but the same number in JavaScript. If a map has both, the float key
 * becomes a `Float`.
 */
class MapBuilder {
  readonly #reader: ByteReader;
  readonly #entries = new Map<unknown, unknown>();
  #wholeFloats: Set<number> | null = null;
  #hasObjects = false;
  /** Whether a bigint key is a safe integer, and so could collide with a whole-number float key. */
  #hasBigints = false;

  constructor(reader: ByteReader) {
    this.#reader = reader;
  }

  add(key: unknown, tag: number | undefined, value: unknown): void {
    if ((typeof key === 'object' && key !== null) || typeof key === 'bigint') this.#hasObjects = true;
    if (typeof key === 'bigint' && Number.isSafeInteger(Number(key))) this.#hasBigints = true;
    if (typeof key === 'number' && Number.isInteger(key)) {
      this.#addWhole(key, tag === Tag.NEW_FLOAT || tag === Tag.FLOAT_TEXT, value);
    } else {
      if (this.#entries.has(key)) this.#reader.fail('a map has a duplicate key');
      this.#entries.set(key, value);
    }
  }

  finish(): Map<unknown, unknown> {
    if (!this.#hasObjects) return this.#entries;
    if (this.#hasBigints)
      for (const key of this.#wholeFloats ?? []) if (Number.isSafeInteger(key)) this.#markFloat(key);
    if (hasEqualKeys(this.#entries)) this.#reader.fail('a map has a duplicate key');
    return this.#entries;
  }

  #addWhole(key: number, isFloat: boolean, value: unknown): void {
    const entries = this.#entries;
    if (Object.is(key, -0)) {
      this.#hasObjects = true;
      entries.set(new Float(-0), value);
    } else if (!entries.has(key)) {
      if (isFloat) (this.#wholeFloats ??= new Set()).add(key);
      entries.set(key, value);
    } else if (isFloat) {
      this.#hasObjects = true;
      entries.set(new Float(key), value);
    } else {
      if (this.#wholeFloats?.delete(key) !== true) this.#reader.fail('a map has a duplicate key');
      this.#hasObjects = true;
      this.#markFloat(key);
      entries.set(key, value);
    }
  }

  #markFloat(key: number): void {
    this.#entries.set(new Float(key), this.#entries.get(key)).delete(key);
  }
}

// Converts `{'$js', Kind, ...}` back to the JavaScript value. A tuple that does not have the shape of its kind stays a
// tuple.

/** @internal */
const NOT_A_FORM: unique symbol = Symbol('not a form');

/** The budget charged for an exception thrown by V8, expressed in bytes. */
const THROWING_COST = 4096;

/**
 * Converts a `$js` tuple to the JavaScript value that it stands for. `elements` is the whole tuple, and `lastTag` is
 * the wire tag of its last element.
 */
function buildJsValue(
  reader: ByteReader,
  kind: string,
  elements: readonly unknown[],
  lastTag: number | undefined,
): unknown {
  const size = elements.length;
  const [, , first, second] = elements;
  switch (kind) {
    case 'nan':
      return size === 2 ? NaN : NOT_A_FORM;
    case 'inf':
      return size === 2 ? Infinity : NOT_A_FORM;
    case '-inf':
      return size === 2 ? -Infinity : NOT_A_FORM;
    case 'set':
      return size === 3 && isList(first) ? buildSet(reader, first) : NOT_A_FORM;
    case 'date':
      return size === 3 && typeof first === 'number' ? new Date(first) : NOT_A_FORM;
    case 'utf16':
      return size === 3 ? buildUtf16(asBytes(first, lastTag)) : NOT_A_FORM;
    case 'regexp':
      return size === 4 ? buildRegExp(reader, first, second) : NOT_A_FORM;
    case 'array':
      return size === 4 ? buildTypedArray(reader, first, asBytes(second, lastTag)) : NOT_A_FORM;
    case 'error':
      return size === 6 || size === 7 ? buildError(elements) : NOT_A_FORM;
    default:
      return NOT_A_FORM;
  }
}

function isList(value: unknown): value is readonly unknown[] {
  return Array.isArray(value) && Object.getPrototypeOf(value) === Array.prototype;
}

/**
 * Returns the bytes of a binary. Bytes that are valid UTF-8 decode to a string after passing through an Erlang node, so
 * strings are converted back. Strings produced by another `$js` form are rejected, because nested forms would otherwise
 * convert the data again, and grow it by half, at each level.
 */
function asBytes(value: unknown, tag: number | undefined): Uint8Array | null {
  if (tag !== Tag.BINARY && tag !== Tag.BIT_BINARY) return null;
  if (typeof value === 'string') return Buffer.from(value, 'utf8');
  return value instanceof Uint8Array ? value : null;
}

function buildUtf16(bytes: Uint8Array | null): unknown {
  if (bytes === null || bytes.length % 2 !== 0) return NOT_A_FORM;
  return Buffer.prototype.ucs2Slice.call(bytes, 0, bytes.length);
}

function buildSet(reader: ByteReader, items: readonly unknown[]): unknown {
  reader.spend(KEY_COST * items.length);
  return new Set(items);
}

/**
 * Compiling a pattern can take a third of a millisecond per character. Patterns that exceed the budget of a message
 * therefore stay tuples.
 */
function buildRegExp(reader: ByteReader, source: unknown, flags: unknown): unknown {
  if (typeof source !== 'string' || typeof flags !== 'string') return NOT_A_FORM;
  if (reader.skims) return Object.defineProperties(/(?!)/, { source: { value: source }, flags: { value: flags } });
  reader.patternsLeft -= source.length;
  // With the `v` flag, a Unicode property can match thousands of strings and compiles a hundred times more slowly.
  if (reader.patternsLeft >= 0 && flags.includes('v')) reader.patternsLeft -= 500 * (source.split('\\p').length - 1);
  if (reader.patternsLeft < 0) return NOT_A_FORM;
  try {
    return new RegExp(source, flags);
  } catch {
    reader.spend(THROWING_COST);
    return NOT_A_FORM;
  }
}

function buildTypedArray(reader: ByteReader, kind: unknown, bytes: Uint8Array | null): unknown {
  const Class = isAtom(kind) ? typedArrayClasses.get(kind.name) : undefined;
  if (bytes === null || Class === undefined) return NOT_A_FORM;
  const copy = new Uint8Array(bytes).buffer;
  try {
    return new Class(copy);
  } catch {
    reader.spend(THROWING_COST);
    return NOT_A_FORM;
  }
}

/** Whether the value is a plain object, which is how a map with string keys decodes. */
function isFields(value: unknown): boolean {
  return typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype;
}

function buildError(elements: readonly unknown[]): unknown {
  const [, , name, message, stack, cause, own] = elements;
  if (typeof name !== 'string' || typeof message !== 'string') return NOT_A_FORM;
  if (stack !== undefined && typeof stack !== 'string') return NOT_A_FORM;
  if (elements.length === 7 && !isFields(own)) return NOT_A_FORM;
  return rebuildError({ name, message, stack, cause, own: own as Record<string, unknown> | undefined });
}

// Pids, references, ports and funs, in both their current and their legacy encodings.

function readPid(reader: ByteReader, tag: number): Pid {
  const node = readName(reader);
  const id = reader.u32();
  const serial = reader.u32();
  const pid = new Pid(node, id, serial, tag === Tag.PID ? reader.u8() : reader.u32());
  return reader.pid === undefined ? pid : reader.pid(pid);
}

function readRef(reader: ByteReader, tag: number): Ref {
  if (tag === Tag.REFERENCE) {
    const node = readName(reader);
    const word = reader.u32();
    return new Ref(node, reader.u8(), [word]);
  }
  const size = reader.u16();
  if (size < 1 || size > REF_WORDS_MAX) reader.fail(`a reference has ${size} words, not 1 to ${REF_WORDS_MAX}`);
  const node = readName(reader);
  const creation = tag === Tag.NEW_REFERENCE ? reader.u8() : reader.u32();
  if (size === 3) return new Ref(node, creation, reader.u32(), reader.u32(), reader.u32());
  const words: number[] = [];
  for (let i = 0; i < size; i++) words.push(reader.u32());
  return new Ref(node, creation, words);
}

function readPort(reader: ByteReader, tag: number): Port {
  const node = readName(reader);
  const high = tag === Tag.V4_PORT ? reader.u32() : 0;
  const id = (BigInt(high) << 32n) | BigInt(reader.u32());
  return new Port(node, id, tag === Tag.PORT ? reader.u8() : reader.u32());
}

function readExportFun(reader: ByteReader): ExportFun {
  const module = readName(reader, true);
  const fn = readName(reader, true);
  const arity = readInteger(reader, 'arity');
  if (arity < 0 || arity > 255) return reader.fail('the arity of a fun is not between 0 and 255');
  return new ExportFun(module, fn, arity);
}

/** The maximum nesting depth of the values that a closure has captured. */
const FUN_DEPTH_MAX = 256;

/**
 * Reads a closure as opaque bytes. It is validated first, because forwarding a malformed closure would make the
 * receiver close its connection. The layout is: size (including the size field), arity, a 16-byte hash, index, the
 * number of free variables, and then the terms module, old index, old hash, pid and the variables.
 *
 * The encoder cannot see inside a closure, so a closure that was accepted once must be accepted at any depth. It
 * therefore has its own depth limit, and is not validated again when it comes from another thread.
 */
function readFun(reader: ByteReader, left: number): Fun {
  const start = reader.position - 1;
  const size = reader.u32();
  const end = start + 1 + size;
  if (end > reader.end || (size < 29 && !reader.isOwnNode))
    reader.fail(`a fun declares an invalid size of ${size} bytes`);
  if (reader.isOwnNode) reader.position = end;
  else if (reader.isInFun) validateFun(reader, end, left > 0 ? left - 1 : reader.tooDeep());
  else {
    reader.isInFun = true;
    try {
      validateFun(reader, end, FUN_DEPTH_MAX);
    } finally {
      reader.isInFun = false;
    }
  }
  reader.spend(size); // The bytes are copied again for each enclosing fun.
  return new Fun(new Uint8Array(reader.bytes.subarray(start, end)));
}

function validateFun(reader: ByteReader, end: number, left: number): void {
  reader.position += 1 + 16 + 4;
  const variables = reader.u32();
  readName(reader, true);
  readInteger(reader, 'index');
  readInteger(reader, 'identity');
  if (!isPid(reader.value(0))) reader.fail('the process of a fun is not a pid');
  for (let i = 0; i < variables && reader.position < end; i++) reader.value(left);
  if (reader.position !== end) reader.fail('a fun does not have its declared size');
}

/**
 * Checks the tag rather than the value. A float can decode to the same number, but the next receiver would reject it.
 */
function readInteger(reader: ByteReader, what: string): number {
  const tag = reader.u8();
  if (tag === Tag.SMALL_INTEGER) return reader.u8();
  return tag === Tag.INTEGER ? reader.i32() : reader.fail(`the ${what} of a fun is not an integer`);
}

// Floats, and integers that do not fit in 32 bits.

const floatBytes = new DataView(new ArrayBuffer(8));
const TWO_32 = 0x1_0000_0000;

function readFloat(reader: ByteReader): number | Float {
  reader.need(8);
  floatBytes.setInt32(0, reader.i32());
  floatBytes.setInt32(4, reader.i32());
  return finite(reader, floatBytes.getFloat64(0));
}

/** Decodes the legacy float format: the output of `sprintf("%.20e")`, padded with zeros to 31 bytes. */
function readFloatText(reader: ByteReader): number | Float {
  reader.need(31);
  const start = reader.position;
  const text = readLatin1(reader.bytes, start, start + 31).replace(/\0.*$/s, '');
  if (!/^\s*[+-]?\d+\.\d+(?:e[+-]?\d+)?$/i.test(text)) reader.fail('a float is not a decimal number');
  reader.position = start + 31;
  return finite(reader, Number(text));
}

function finite(reader: ByteReader, value: number): number | Float {
  if (!Number.isFinite(value)) reader.fail('a float is not finite');
  return reader.keepFloats && Number.isSafeInteger(value) && !Object.is(value, -0) ? new Float(value) : value;
}

/** A leading zero digit is how quorate marks a bigint that is within the range of safe integers. */
function readBigint(reader: ByteReader, tag: number): number | bigint {
  const size = tag === Tag.SMALL_BIG ? reader.u8() : reader.u32();
  const sign = reader.u8();
  reader.need(size);
  const start = reader.position;
  reader.position = start + size;
  const isMarked = size > 0 && reader.bytes[start + size - 1] === 0;
  if (size <= 8 && !isMarked) return readEight(reader.bytes, start, size, sign !== 0);
  const value = readDigits(reader, start, size);
  return sign === 0 ? value : -value;
}

function readEight(bytes: Uint8Array, start: number, size: number, isNegative: boolean): number | bigint {
  let low = 0;
  let high = 0;
  for (let i = Math.min(size, 4) - 1; i >= 0; i--) low = low * 256 + (bytes[start + i] as number);
  for (let i = size - 1; i >= 4; i--) high = high * 256 + (bytes[start + i] as number);
  const magnitude = high * TWO_32 + low;
  if (magnitude <= Number.MAX_SAFE_INTEGER) return isNegative && magnitude !== 0 ? -magnitude : magnitude;
  const exact = (BigInt(high) << 32n) | BigInt(low);
  return isNegative ? -exact : exact;
}

function readDigits(reader: ByteReader, start: number, size: number): bigint {
  const digits = Buffer.from(reader.bytes.subarray(start, start + size)).reverse();
  try {
    return BigInt(`0x${digits.toString('hex')}`);
  } catch {
    return reader.fail(`an integer of ${size} bytes is too large`);
  }
}

const SLOTS = 4096;
/** Longer names are too rare to be worth caching. */
const CACHED_BYTES_MAX = 64;

class CacheEntry<T> {
  readonly bytes: Uint8Array;
  readonly value: T;
  constructor(bytes: Uint8Array, value: T) {
    this.bytes = bytes;
    this.value = value;
  }
}

/** Hashes `length` bytes at `start` to a cache slot. */
function slotOf(source: Uint8Array, start: number, length: number): number {
  let hash = length;
  for (let i = start; i < start + length; i++) hash = (Math.imul(hash, 31) + (source[i] as number)) | 0;
  return (hash ^ (hash >>> 12)) & (SLOTS - 1);
}

/**
 * A direct-mapped cache from raw bytes to decoded atoms or map keys. Every hit is verified byte by byte. A new entry
 * replaces the entry in its slot, so a flood of names costs time but no memory.
 */
class ByteCache<T> {
  readonly #entries: (CacheEntry<T> | undefined)[] = new Array<CacheEntry<T> | undefined>(SLOTS).fill(undefined);

  find(slot: number, source: Uint8Array, start: number, length: number): CacheEntry<T> | undefined {
    const entry = this.#entries[slot];
    if (entry === undefined) return undefined;
    const { bytes } = entry;
    if (bytes.length !== length) return undefined;
    for (let i = 0; i < length; i++) if (bytes[i] !== source[start + i]) return undefined;
    return entry;
  }

  keep(slot: number, source: Uint8Array, start: number, length: number, value: T): void {
    this.#entries[slot] = new CacheEntry(Uint8Array.prototype.slice.call(source, start, start + length), value);
  }
}

// Atoms are cached by their raw bytes, because a few names make up nearly all traffic.

const CODE_NAMES: ReadonlyMap<AtomValue, Atom> = new Map(
  [true, false, undefined, null].map((value) => [value, new Atom(value === null ? 'nil' : String(value))]),
);

const cache = new ByteCache<AtomValue>();
const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** Decodes an atom. The caller has already read its tag. */
function readAtom(reader: ByteReader, tag: number): AtomValue {
  const length = tag === Tag.SMALL_ATOM_UTF8 || tag === Tag.SMALL_ATOM_LATIN1 ? reader.u8() : reader.u16();
  reader.need(length);
  const start = reader.position;
  if (tag === Tag.SMALL_ATOM_LATIN1 || tag === Tag.ATOM_LATIN1) {
    return intern(reader, readLatin1(reader.bytes, start, start + length), length);
  }
  if (length > CACHED_BYTES_MAX) return intern(reader, nameText(reader, start, length), length);
  const slot = slotOf(reader.bytes, start, length);
  const known = cache.find(slot, reader.bytes, start, length);
  if (known !== undefined) {
    reader.position = start + length;
    return known.value;
  }
  const value = intern(reader, nameText(reader, start, length), length);
  if (!reader.skims) cache.keep(slot, reader.bytes, start, length, value);
  return value;
}

function nameText(reader: ByteReader, start: number, length: number): string {
  try {
    return utf8.decode(reader.bytes.subarray(start, start + length));
  } catch {
    return reader.fail('the name of an atom is not UTF-8');
  }
}

function intern(reader: ByteReader, name: string, length: number): AtomValue {
  if (name.length > ATOM_CHARACTERS_MAX && [...name].length > ATOM_CHARACTERS_MAX) {
    reader.fail(`an atom has more than ${ATOM_CHARACTERS_MAX} characters`);
  }
  const made = reader.skims ? { value: skim(reader, name) } : reader.atoms.intern(name);
  if (made === null) return reader.fail(`the input creates more than ${reader.atoms.atomsMax} new atoms`);
  reader.position += length;
  return made.value;
}

/**
 * Creates an atom without interning it. An interned atom cannot be collected before the end of the event loop turn, and
 * one turn may validate all the keys of a large message.
 */
function skim(reader: ByteReader, name: string): AtomValue {
  const skimmed = (reader.skimmed ??= new Map<string, AtomValue>());
  if (!skimmed.has(name)) skimmed.set(name, isKnownAtom(name) ? atom(name) : new Atom(name));
  return skimmed.get(name);
}

/**
 * Decodes an atom that is used as a name. The four atoms that map to JavaScript values are rejected unless `isOfCode`
 * is set, because a module or function may have such a name, as `erl_syntax:nil/0` does. @internal
 */
function readName(reader: ByteReader, isOfCode = false): Atom {
  const at = reader.position;
  const tag = reader.u8();
  const isAtomTag =
    tag === Tag.SMALL_ATOM_UTF8 || tag === Tag.ATOM_UTF8 || tag === Tag.SMALL_ATOM_LATIN1 || tag === Tag.ATOM_LATIN1;
  const value = isAtomTag ? readAtom(reader, tag) : null;
  if (typeof value === 'object' && value !== null) return value;
  if (isAtomTag && isOfCode) return CODE_NAMES.get(value) as Atom;
  reader.position = at;
  return reader.fail('a name must be an atom other than true, false, undefined or nil');
}

// A binary that is valid UTF-8 becomes a string. Other binaries, and bitstrings of whole bytes, become bytes.

/**
 * Strings of up to this many bytes are built in JavaScript, which is faster than a native call. V8 would store a longer
 * concatenation as a rope, which takes ten times the memory.
 */
const LOOP_BYTES_MAX = 12;
/**
 * Binaries of up to this many bytes are decoded first, and validated only if the result has a replacement character.
 */
const DECODE_FIRST_MAX = 256;
const REPLACEMENT = '\uFFFD';
const KEY_BYTES_MAX = 32;
/** The estimated memory overhead of a Uint8Array. */
const BYTES_OBJECT_BYTES = 200;

const keys = new ByteCache<string>();
const fromCharCode = String.fromCharCode;

function readBinary(reader: ByteReader): string | Uint8Array {
  const length = reader.size();
  const start = reader.position;
  reader.position = start + length;
  return readUtf8(reader.bytes, start, length) ?? takeBytes(reader, start, length);
}

/** Decodes a binary map key. Short keys come from a cache, so V8 has already internalized them. */
function readKeyBinary(reader: ByteReader): string | Uint8Array {
  const length = reader.size();
  const start = reader.position;
  const { bytes } = reader;
  reader.position = start + length;
  if (length > KEY_BYTES_MAX) return readUtf8(bytes, start, length) ?? takeBytes(reader, start, length);
  const slot = slotOf(bytes, start, length);
  const known = keys.find(slot, bytes, start, length);
  if (known !== undefined) return known.value;
  const text = readUtf8(bytes, start, length);
  if (text === null) return takeBytes(reader, start, length);
  keys.keep(slot, bytes, start, length, text);
  return text;
}

/** Decodes UTF-8, or returns null if the bytes are not valid UTF-8. A byte order mark is preserved. */
function readUtf8(bytes: Uint8Array, start: number, length: number): string | null {
  if (length <= LOOP_BYTES_MAX) {
    const text = readShortAscii(bytes, start, length);
    if (text !== null) return text;
  }
  if (length <= DECODE_FIRST_MAX) {
    const text = Buffer.prototype.utf8Slice.call(bytes, start, start + length) as string;
    if (!text.includes(REPLACEMENT)) return text;
  }
  if (!isUtf8(bytes.subarray(start, start + length))) return null;
  return Buffer.prototype.utf8Slice.call(bytes, start, start + length);
}

/** Decodes four characters at a time, because V8 optimizes calls with a fixed number of arguments well. */
function readShortAscii(bytes: Uint8Array, start: number, length: number): string | null {
  const end = start + length;
  let text = '';
  let at = start;
  for (; at + 4 <= end; at += 4) {
    const a = bytes[at] as number;
    const b = bytes[at + 1] as number;
    const c = bytes[at + 2] as number;
    const d = bytes[at + 3] as number;
    if ((a | b | c | d) > 127) return null;
    text += fromCharCode(a, b, c, d);
  }
  for (; at < end; at++) {
    const a = bytes[at] as number;
    if (a > 127) return null;
    text += fromCharCode(a);
  }
  return text;
}

function takeBytes(reader: ByteReader, start: number, length: number): Uint8Array {
  reader.spend(BYTES_OBJECT_BYTES);
  return copyToBuffer(reader.bytes.subarray(start, start + length));
}

/** Decodes a bitstring. One that consists of whole bytes becomes a byte array, which is how quorate sends bytes. */
function readBits(reader: ByteReader): Uint8Array | BitString {
  const length = reader.u32();
  const bits = reader.u8();
  reader.need(length);
  if (bits > 8 || (bits === 0) !== (length === 0)) reader.fail(`a bitstring of ${length} bytes claims ${bits} bits`);
  const start = reader.position;
  reader.position = start + length;
  const bytes = takeBytes(reader, start, length);
  return bits === 0 || bits === 8 ? bytes : new BitString(significantBytes(new BitString(bytes, bits)), bits);
}
