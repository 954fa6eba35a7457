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

/** What containers take, about, with few elements. */
const EMPTY_LIST_BYTES = 44;
const NUMBER_BYTES = 16;
const CONTAINER_BYTES = 128;

export class TermReader extends ByteReader {
  /** @throws `bad_frame` (WireError) when the bytes are not a term. */
  term(): unknown {
    try {
      return this.value(this.depthMax);
    } catch (error) {
      if (error instanceof WireError) throw error;
      // whatever is too much for the engine, as for its stack or its strings, costs the connection and not the thread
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
      return reader.fail(`tag ${tag} is not one of a term`);
  }
}

function enter(reader: TermReader, left: number): number {
  if (left <= 0) reader.tooDeep();
  reader.spend(CONTAINER_BYTES);
  return left - 1;
}

// Tuples and lists. Arrays grow as elements arrive, because nested lists that each announce all remaining bytes would
// otherwise multiply the memory used.

/** What a short one takes. */
const STRING_LIST_BYTES = 160;

const jsAtom = nameAtom('$js');
const mapAtom = nameAtom('map');
const tupleAtom = nameAtom('tuple');
const localAtom = nameAtom('local');
const setAtom = nameAtom('set');
const regexpAtom = nameAtom('regexp');
const dateAtom = nameAtom('date');

/** `left` is -1 where one level too many begins: only a form that is no container may stand there. */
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
 * A tuple that begins with `$js`. What is none of our forms stays the tuple that it is; sent on, it goes in another
 * one: two levels are counted for it at once.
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
  // The list of a set is the second level itself.
  const isSet = kind === setAtom && size === 3 && (next === Tag.LIST || next === Tag.NIL || next === Tag.STRING);
  // A date is no level, and an invalid one has the form of NaN in it.
  const hasPair = kind === dateAtom && next === Tag.SMALL_TUPLE && reader.bytes[reader.position + 1] === 2;
  // Nor is a regular expression, whose source may have the form of a text that is not well-formed.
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

/** Of each element of a tail that came in another form: it is copied once more for each list around it. */
const TAIL_COST = 32;
const IMPROPER_BYTES = 80;

/** A list whose tail is a list goes on in it, without nesting: a chain of a million cells is one array. */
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

/** A list of bytes in its short form. It is counted as the long one, in which it is sent on. */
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

/** Of each byte of a key inside of a key: it is gone through once more for each map around it. */
const INNER_KEY_COST = 256;
/** Of each byte of a map inside of a key, values too: to compare such keys each map in them is sorted and copied. */
const INNER_MAP_COST = 8;
/** To compare a key of many parts takes so many times what it takes to read it. */
const LARGE_KEY_TIMES = 16;
const LARGE_KEY_BYTES = 256;

/** `asMap`: a Map whatever its keys are. */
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
  return asMap ? entries : plainIfAlike(entries);
}

/** Keys may be text or atoms whatever their tags say, as is text that is not well-formed Unicode. */
function plainIfAlike(entries: ReadonlyMap<unknown, unknown>): object {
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
 * Floats inside of a key that is a container stay floats, so that `{1}` and `{1.0}` stay two keys. Such keys are
 * compared with each other, hence a limit of their own on depth.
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
    // no more than its bytes can weigh: the keys inside of it have paid for being compared
    reader.spend(LARGE_KEY_TIMES * Math.min(memoryLeft - reader.memoryLeft, INNER_KEY_COST * bytes));
  }
  return key;
}

/** The first key is a binary: an object, unless a key turns up that is no text. */
function readObject(reader: ByteReader, size: number, left: number): object {
  const made: Record<string, unknown> = {};
  const order: string[] = [];
  for (let i = 0; i < size; i++) {
    const tag = reader.bytes[reader.position];
    const key = readKey(reader, left);
    if (typeof key !== 'string') return continueAsMap(reader, size, left, made, order, key, tag);
    if (Object.hasOwn(made, key)) reader.fail('a map has a key twice');
    order.push(key);
    setField(made, key, reader.value(left));
  }
  return made;
}

/** The first key is an atom: a struct, unless a key turns up that is none. */
function readStruct(reader: ByteReader, size: number, left: number): object {
  const made = emptyStruct();
  const order: unknown[] = [];
  for (let i = 0; i < size; i++) {
    const tag = reader.bytes[reader.position];
    const key = readKey(reader, left);
    if (!isAtomTag(tag)) return plainIfAlike(continueAsMap(reader, size, left, made, order, key, tag));
    const name = fieldName(key);
    if (Object.hasOwn(made, name)) reader.fail('a map has a key twice');
    order.push(key);
    setField(made, name, reader.value(left));
  }
  return made;
}

/** The property that stands for a key which is a string or an atom. */
function fieldName(key: unknown): string {
  if (isAtom(key)) return key.name;
  return key === null ? 'nil' : String(key);
}

/** What was read so far, in the order in which it came, and `key`, whose value comes next; then the others. */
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

/** `1` and `1.0` are two keys to the BEAM and one number here: when both are there, the float is kept as Float. */
class MapBuilder {
  readonly #reader: ByteReader;
  readonly #entries = new Map<unknown, unknown>();
  #wholeFloats: Set<number> | null = null;
  #hasObjects = false;
  /** One of them may be the integer that a whole float would be taken for. */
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
      if (this.#entries.has(key)) this.#reader.fail('a map has a key twice');
      this.#entries.set(key, value);
    }
  }

  finish(): Map<unknown, unknown> {
    if (!this.#hasObjects) return this.#entries;
    if (this.#hasBigints)
      for (const key of this.#wholeFloats ?? []) if (Number.isSafeInteger(key)) this.#markFloat(key);
    if (hasEqualKeys(this.#entries)) this.#reader.fail('a map has a key twice');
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
      if (this.#wholeFloats?.delete(key) !== true) this.#reader.fail('a map has a key twice');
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

/** Of an error that the engine makes, as if it were bytes. */
const THROWING_COST = 4096;

/** `elements` is the whole tuple, `lastTag` what the last of them began with. */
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
 * On its way through an Erlang node bytes that happen to be UTF-8 have become a string. Only what came as a binary
 * counts: the text that another form has made would be gone through again, and grow by half, for each form around it.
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
 * One character of a pattern may cost the engine a third of a millisecond: more of them than a message needs stay what
 * they are on the wire.
 */
function buildRegExp(reader: ByteReader, source: unknown, flags: unknown): unknown {
  if (typeof source !== 'string' || typeof flags !== 'string') return NOT_A_FORM;
  if (reader.skims) return Object.defineProperties(/(?!)/, { source: { value: source }, flags: { value: flags } });
  reader.patternsLeft -= source.length;
  // there a property may stand for thousands of strings, which takes a hundred times as long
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

/** A map with keys that are strings. */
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
  if (arity < 0 || arity > 255) return reader.fail('the arity of a fun is not 0 to 255');
  return new ExportFun(module, fn, arity);
}

/** Levels of what a closure has captured. */
const FUN_DEPTH_MAX = 256;

/**
 * A closure: kept as bytes, but looked through first, since a malformed one that we handed on would cost the
 * connection to whoever gets it. Size (of all, itself included), arity, 16 bytes of identity, index, number of free
 * variables, then terms: module, old index, old identity, pid, the variables.
 *
 * Who writes it cannot know what is in it. So what was read once is read wherever it is put: its levels are counted for
 * themselves, and from another thread it is not looked through again.
 */
function readFun(reader: ByteReader, left: number): Fun {
  const start = reader.position - 1;
  const size = reader.u32();
  const end = start + 1 + size;
  if (end > reader.end || (size < 29 && !reader.isOwnNode)) reader.fail(`a fun of ${size} bytes does not fit`);
  if (reader.isOwnNode) reader.position = end;
  else if (reader.isInFun) lookThrough(reader, end, left > 0 ? left - 1 : reader.tooDeep());
  else {
    reader.isInFun = true;
    try {
      lookThrough(reader, end, FUN_DEPTH_MAX);
    } finally {
      reader.isInFun = false;
    }
  }
  reader.spend(size); // once more for each fun around it
  return new Fun(new Uint8Array(reader.bytes.subarray(start, end)));
}

function lookThrough(reader: ByteReader, end: number, left: number): void {
  reader.position += 1 + 16 + 4;
  const variables = reader.u32();
  readName(reader, true);
  readInteger(reader, 'index');
  readInteger(reader, 'identity');
  if (!isPid(reader.value(0))) reader.fail('the process of a fun is not a pid');
  for (let i = 0; i < variables && reader.position < end; i++) reader.value(left);
  if (reader.position !== end) reader.fail('a fun is not as long as it says');
}

/** By its tag: a float may look the same here, and does not to who gets the fun next. */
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

/** The old form: 31 characters, as `sprintf("%.20e")` writes them, padded with zero bytes. */
function readFloatText(reader: ByteReader): number | Float {
  reader.need(31);
  const start = reader.position;
  const text = readLatin1(reader.bytes, start, start + 31).replace(/\0.*$/s, '');
  if (!/^\s*[+-]?\d+\.\d+(?:e[+-]?\d+)?$/i.test(text)) reader.fail('a float is not a number in decimal');
  reader.position = start + 31;
  return finite(reader, Number(text));
}

function finite(reader: ByteReader, value: number): number | Float {
  if (!Number.isFinite(value)) reader.fail('a float is not finite');
  return reader.keepFloats && Number.isSafeInteger(value) && !Object.is(value, -0) ? new Float(value) : value;
}

/** A top digit of zero is our mark of a bigint in the range of safe integers. */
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
/** Longer names are rare and not worth keeping. */
const CACHED_BYTES_MAX = 64;

class CacheEntry<T> {
  readonly bytes: Uint8Array;
  readonly value: T;
  constructor(bytes: Uint8Array, value: T) {
    this.bytes = bytes;
    this.value = value;
  }
}

/** The slot of `length` bytes at `start`. */
function slotOf(source: Uint8Array, start: number, length: number): number {
  let hash = length;
  for (let i = start; i < start + length; i++) hash = (Math.imul(hash, 31) + (source[i] as number)) | 0;
  return (hash ^ (hash >>> 12)) & (SLOTS - 1);
}

/**
 * A direct-mapped cache from raw bytes to what they decode to: atoms, keys of maps. Every hit is verified byte by byte.
 * A newcomer replaces who has its place, so a flood of names costs speed and never memory.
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

/** The atom whose tag was read. */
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
  if (made === null) return reader.fail(`more than ${reader.atoms.atomsMax} new atoms`);
  reader.position += length;
  return made.value;
}

/** An interned atom stays until the turn is over, and one turn may check the keys of a whole message. */
function skim(reader: ByteReader, name: string): AtomValue {
  const skimmed = (reader.skimmed ??= new Map<string, AtomValue>());
  if (!skimmed.has(name)) skimmed.set(name, isKnownAtom(name) ? atom(name) : new Atom(name));
  return skimmed.get(name);
}

/**
 * An atom that is not one of the four JavaScript values. `isOfCode`: a module or a function may be called so too, as is
 * `erl_syntax:nil/0`; that name is only handed on. @internal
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
  return reader.fail('a name is not an atom that can be one');
}

// A binary that is valid UTF-8 becomes a string. Other binaries, and bitstrings of whole bytes, become bytes.

/**
 * Up to this many bytes a string is built by hand, which is quicker than a call into the runtime. A longer one would
 * stay a chain of its pieces, ten times as large.
 */
const BY_HAND_MAX = 12;
/** Up to this many it is decoded at once, and looked at closer only if a character may have been replaced. */
const TRIED_MAX = 256;
const REPLACEMENT = '\uFFFD';
const KEY_BYTES_MAX = 32;
/** What an array of bytes takes besides them, about. */
const BYTES_OBJECT_BYTES = 200;

const keys = new ByteCache<string>();
const fromCharCode = String.fromCharCode;

function readBinary(reader: ByteReader): string | Uint8Array {
  const length = reader.size();
  const start = reader.position;
  reader.position = start + length;
  return readUtf8(reader.bytes, start, length) ?? takeBytes(reader, start, length);
}

/** A binary as the key of a map: short ones come from a cache, already internalised. */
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

/** The text of these bytes, or null when they are not UTF-8. A byte-order mark is kept. */
function readUtf8(bytes: Uint8Array, start: number, length: number): string | null {
  if (length <= BY_HAND_MAX) {
    const text = readShortAscii(bytes, start, length);
    if (text !== null) return text;
  }
  if (length <= TRIED_MAX) {
    const text = Buffer.prototype.utf8Slice.call(bytes, start, start + length) as string;
    if (!text.includes(REPLACEMENT)) return text;
  }
  if (!isUtf8(bytes.subarray(start, start + length))) return null;
  return Buffer.prototype.utf8Slice.call(bytes, start, start + length);
}

/** Four characters at a time: the calls with fixed arguments are compiled to almost nothing. */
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

/** The bitstring form: bytes when all bits count, as we send them. */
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
