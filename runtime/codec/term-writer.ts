/**
 * Encodes JavaScript values in Erlang's external term format. The documentation of terms has the mapping. A value that
 * has no Erlang type is written as `{'$js', Kind, ...}`.
 *
 * For speed, the encoder tracks neither its path nor the ancestors of a value. When it meets an unsendable, deep or
 * large value, `assertSendable` traverses the value again to find the location, the cycle or the size.
 */
import { NotSendableError } from '../errors.ts';
import { Atom, isAtom, isAtomName, nameAtom } from '../term/atom.ts';
import { errorFields } from '../term/error-fields.ts';
import { kindOf, typedArrayName, type TypedArray } from '../term/kind.ts';
import { hasEqualKeys, KEY_DEPTH_MAX, needsMark } from '../term/map-keys.ts';
import type { NodeLocal } from '../term/node-local.ts';
import {
  isStruct,
  significantBytes,
  type BitString,
  type ExportFun,
  type Float,
  type Fun,
  type ImproperList,
  type Port,
} from '../term/opaque.ts';
import { isPid, type Pid } from '../term/pid.ts';
import { isRef, REF_WORDS_MAX, type Ref } from '../term/ref.ts';
import {
  assertSendable,
  DEPTH_BEFORE_CHECK,
  DEPTH_MAX,
  isWrittenAsJs,
  REFUSED,
  NEEDS_CHECK,
  unstable,
} from '../term/sendable.ts';
import {
  bigintBytes,
  BYTES_BEFORE_CHECK,
  ELEMENT_BYTES,
  FIELD_BYTES,
  OBJECT_BYTES,
  primitiveBytes,
  shallowBytes,
  TERM_BYTES_MAX,
} from '../term/size.ts';
import { Tuple } from '../term/tuple.ts';
import { ByteWriter, TOO_LARGE } from './byte-writer.ts';
import * as Tag from './tags.ts';

const encodedTrue = encodeAtom('true');
const encodedFalse = encodeAtom('false');
const encodedUndefined = encodeAtom('undefined');
const encodedNil = encodeAtom('nil');

export class TermWriter extends ByteWriter {
  /** Whether values that are equal in Erlang get the same encoding, with maps sorted by key. @internal */
  readonly canonical: boolean;
  /** Writes -0 as 0, and keeps bytes distinct from strings even in canonical mode. */
  asKey = false;
  /** Cleared by a deep or huge term, and by every value other than a primitive, an array or a plain object. */
  isPlain = true;
  /** How much more memory the current term may take once it is decoded. Only `term` sets a limit. */
  #memoryLeft = Infinity;

  constructor(size?: number, canonical = false) {
    super(size);
    this.canonical = canonical;
  }

  /**
   * Writes a term, without a version byte. `root` names the value in the error's path.
   *
   * @throws `not_sendable`, or `TOO_LARGE` beyond `bytesMax`. In both cases `position` is unchanged.
   */
  term(value: unknown, root = 'message'): void {
    const start = this.position;
    try {
      this.#memoryLeft = BYTES_BEFORE_CHECK;
      this.value(value, DEPTH_BEFORE_CHECK);
    } catch (error) {
      this.position = start;
      if (error !== REFUSED && error !== NEEDS_CHECK) throw error;
      this.#check(value, root);
      this.#checkedTerm(value, root, start);
    } finally {
      this.#memoryLeft = Infinity;
    }
  }

  /** A writer with a limit of its own reports every oversized value in the same way. */
  #check(value: unknown, root: string): void {
    try {
      assertSendable(value, root);
    } catch (error) {
      const isTooLarge = error instanceof NotSendableError && error.details['condition'] === 'too_large_to_send';
      throw isTooLarge && this.bytesMax !== Infinity ? TOO_LARGE : error;
    }
  }

  /** Writes a deep or large value that has passed `assertSendable`. */
  #checkedTerm(value: unknown, root: string, start: number): void {
    try {
      this.#memoryLeft = 2 * TERM_BYTES_MAX;
      this.isPlain = false;
      this.value(value, DEPTH_MAX);
    } catch (error) {
      this.position = start;
      throw error === REFUSED || error === NEEDS_CHECK ? unstable(root) : error;
    }
  }

  /** Charges the memory that a part will take in its receiver, before the part is read. @internal */
  spend(bytes: number): void {
    this.#memoryLeft -= bytes;
    if (this.#memoryLeft < 0) throw NEEDS_CHECK;
  }

  /** Writes one value with at most `left` levels of nested containers. @internal */
  value(value: unknown, left: number): void {
    switch (typeof value) {
      case 'number':
        // Adding 0 turns -0 into 0.
        return writeNumber(this, this.asKey ? value + 0 : value);
      case 'string':
        return writeString(this, value);
      case 'object':
        return value === null ? this.bytes(encodedNil) : writeObject(this, value, left);
      case 'undefined':
        return this.bytes(encodedUndefined);
      case 'boolean':
        return this.bytes(value ? encodedTrue : encodedFalse);
      case 'bigint':
        this.assertRoom(bigintBytes(value));
        this.spend(primitiveBytes(value));
        return writeBigint(this, value, this.canonical);
      default:
        throw REFUSED;
    }
  }
}

function writeObject(writer: TermWriter, value: object, left: number): void {
  if (isAtom(value)) return ((writer.isPlain = false), writeAtom(writer, value));
  if (Array.isArray(value)) {
    if (left === 0) throw NEEDS_CHECK;
    writer.assertRoom(value.length);
    writer.spend(OBJECT_BYTES + ELEMENT_BYTES * value.length);
    if (!(value instanceof Tuple)) return writeList(writer, value, left);
    writer.isPlain = false;
    return writeTuple(writer, value, left);
  }
  if (Object.getPrototypeOf(value) === Object.prototype) return writeFields(writer, value, left, false);
  writer.isPlain = false;
  if (isPid(value)) return writePid(writer, value);
  if (isRef(value)) return writeRef(writer, value);
  if (isStruct(value)) return writeFields(writer, value, left, true);
  writeKind(writer, value, left);
}

const jsAtom = nameAtom('$js');
const tupleAtom = nameAtom('tuple');

function writeTuple(writer: TermWriter, value: readonly unknown[], left: number): void {
  if (isWrittenAsJs(value[0])) {
    writeTupleHeader(writer, 3);
    writeAtom(writer, jsAtom);
    writeAtom(writer, tupleAtom);
  }
  const { length } = value;
  writeTupleHeader(writer, length);
  for (let i = 0; i < length; i++) writer.value(value[i], left - 1);
}

export function writeTupleHeader(writer: ByteWriter, length: number): void {
  if (length < 256) {
    writer.reserve(2);
    writer.buffer[writer.position] = Tag.SMALL_TUPLE;
    writer.buffer[writer.position + 1] = length;
    writer.position += 2;
  } else {
    writer.u8(Tag.LARGE_TUPLE);
    writer.u32(length);
  }
}

function writeList(writer: TermWriter, value: readonly unknown[], left: number): void {
  const { length } = value;
  if (length === 0) return writer.u8(Tag.NIL);
  writeListHeader(writer, length);
  for (let i = 0; i < length; i++) writer.value(value[i], left - 1);
  writer.u8(Tag.NIL);
}

function writeListHeader(writer: ByteWriter, length: number): void {
  writer.reserve(5);
  writer.buffer[writer.position] = Tag.LIST;
  writer.putU32(writer.position + 1, length);
  writer.position += 5;
}

function writeMapHeader(writer: ByteWriter, size: number): void {
  writer.reserve(5);
  writer.buffer[writer.position] = Tag.MAP;
  writer.putU32(writer.position + 1, size);
  writer.position += 5;
}

/** Writes the own enumerable properties as a map. The keys are binaries, or atoms for a struct. */
function writeFields(writer: TermWriter, value: object, left: number, asAtoms: boolean): void {
  if (left === 0) throw NEEDS_CHECK;
  const keys = Object.keys(value);
  const fields = value as Readonly<Record<string, unknown>>;
  writer.spend(OBJECT_BYTES + FIELD_BYTES * keys.length);
  writeMapHeader(writer, keys.length);
  const order = writer.canonical ? new PairOrder(writer) : null;
  for (let i = 0; i < keys.length; i++) {
    const key = keys[i] as string;
    order?.beginPair();
    if (asAtoms) writeAtomName(writer, key);
    else writeString(writer, key);
    order?.endKey();
    writer.value(fields[key], left - 1);
  }
  order?.sort();
}

/** Records where the entries of a map were written, and then sorts them by their encoded keys. */
class PairOrder {
  readonly #writer: TermWriter;
  readonly #pairs: { start: number; keyEnd: number }[] = [];

  constructor(writer: TermWriter) {
    this.#writer = writer;
  }

  beginPair(): void {
    this.#pairs.push({ start: this.#writer.position, keyEnd: 0 });
  }

  /** Not needed for a set, where the whole element is the key. */
  endKey(): void {
    (this.#pairs.at(-1) as { keyEnd: number }).keyEnd = this.#writer.position;
  }

  /**
   * Sorts the written entries by their encoded keys. In `asKey` mode, entries with the same encoding (such as 1 and 1n)
   * are refused, because they could not be decoded.
   */
  sort(): void {
    if (this.#pairs.length < 2) return;
    const { buffer, position } = this.#writer;
    const pieces = this.#pairs.map(({ start, keyEnd }, i): Piece => {
      const end = this.#pairs[i + 1]?.start ?? position;
      return { start, end, key: buffer.subarray(start, keyEnd === 0 ? end : keyEnd) };
    });
    const { start } = pieces[0] as Piece;
    pieces.sort(byKey);
    if (this.#writer.asKey && pieces.some((piece, i) => i > 0 && byKey(pieces[i - 1] as Piece, piece) === 0))
      throw new NotSendableError('a Set or Map that has the same term twice', 'key');
    arrange(buffer, start, pieces);
  }
}

interface Piece {
  readonly start: number;
  readonly end: number;
  readonly key: Uint8Array;
}

const byKey = (a: Piece, b: Piece): number => Buffer.compare(a.key, b.key);

/**
 * Rewrites the pieces in the given order, starting at `at`. The largest piece is moved in place rather than copied,
 * because a nested piece is moved again at each level.
 */
function arrange(buffer: Uint8Array, at: number, pieces: readonly Piece[]): void {
  const largest = pieces.reduce((a, b) => (b.end - b.start > a.end - a.start ? b : a));
  const copyOf = (some: readonly Piece[]): Uint8Array =>
    Buffer.concat(some.map(({ start, end }) => buffer.subarray(start, end)));
  const index = pieces.indexOf(largest);
  const [before, after] = [copyOf(pieces.slice(0, index)), copyOf(pieces.slice(index + 1))];
  buffer.copyWithin(at + before.length, largest.start, largest.end);
  buffer.set(before, at);
  buffer.set(after, at + before.length + largest.end - largest.start);
}

export function writeAtom(writer: ByteWriter, atom: Atom): void {
  writer.bytes(Atom.encoded(atom, encodeAtom));
}

/** A cache of encoded struct field names. They are normally literals, so the cache rarely fills up. */
const fieldNames = new Map<string, Uint8Array>();
const FIELD_NAMES_MAX = 4096;

function writeAtomName(writer: ByteWriter, name: string): void {
  let bytes = fieldNames.get(name);
  if (bytes === undefined) {
    if (!isAtomName(name)) throw REFUSED;
    bytes = encodeAtom(name);
    if (fieldNames.size < FIELD_NAMES_MAX) fieldNames.set(name, bytes);
  }
  writer.bytes(bytes);
}

function encodeAtom(name: string): Uint8Array {
  const text = Buffer.from(name, 'utf8');
  const header =
    text.length < 256 ? [Tag.SMALL_ATOM_UTF8, text.length] : [Tag.ATOM_UTF8, text.length >>> 8, text.length & 255];
  return new Uint8Array([...header, ...text]);
}

export function writePid(writer: ByteWriter, pid: Pid): void {
  writer.u8(Tag.PID_V4);
  writeAtom(writer, pid.nodeAtom);
  writer.reserve(12);
  const at = writer.position;
  writer.putU32(at, pid.id);
  writer.putU32(at + 4, pid.serial);
  writer.putU32(at + 8, pid.creation);
  writer.position = at + 12;
}

export function writeRef(writer: ByteWriter, ref: Ref): void {
  const { size } = ref;
  // as many words as are announced, whatever was written into its fields: more would be read as the next terms
  if (!Number.isInteger(size) || size < 1 || size > REF_WORDS_MAX) throw REFUSED;
  writer.reserve(3);
  writer.u8(Tag.NEWER_REFERENCE);
  writer.u16(size);
  writeAtom(writer, ref.nodeAtom);
  writer.reserve(24);
  let at = writer.position;
  writer.putU32(at, ref.creation);
  writer.putU32((at += 4), ref.word0);
  if (size > 1) writer.putU32((at += 4), ref.word1);
  if (size > 2) writer.putU32((at += 4), ref.word2);
  for (let i = 3; i < size; i++) writer.putU32((at += 4), ref.more?.[i - 3] ?? 0);
  writer.position = at + 4;
}

// A safe integer is written as an integer, and any other number as a float. A bigint in the safe range gets one extra
// zero digit so that it decodes as a bigint again. Erlang has no float for NaN or the infinities.

const floatBytes = new DataView(new ArrayBuffer(8));
const TWO_32 = 0x1_0000_0000;

function writeNumber(writer: ByteWriter, value: number): void {
  if ((value | 0) === value && (value !== 0 || !Object.is(value, -0))) return writeSmall(writer, value);
  if (Number.isSafeInteger(value) && value !== 0) return writeSafeInteger(writer, value);
  writeFloat(writer, value);
}

function writeSmall(writer: ByteWriter, value: number): void {
  writer.reserve(5);
  const { buffer, position } = writer;
  if (value >= 0 && value < 256) {
    buffer[position] = Tag.SMALL_INTEGER;
    buffer[position + 1] = value;
    writer.position = position + 2;
  } else {
    buffer[position] = Tag.INTEGER;
    writer.putU32(position + 1, value);
    writer.position = position + 5;
  }
}

/** Writes a safe integer that does not fit in 32 bits. */
function writeSafeInteger(writer: ByteWriter, value: number): void {
  writer.reserve(10);
  const { buffer, position } = writer;
  const magnitude = Math.abs(value);
  let low = magnitude >>> 0;
  let high = (magnitude - low) / TWO_32;
  buffer[position] = Tag.SMALL_BIG;
  buffer[position + 2] = value < 0 ? 1 : 0;
  let at = position + 3;
  for (let i = 0; i < 4; i++, low >>>= 8) buffer[at++] = low;
  for (; high > 0; high >>>= 8) buffer[at++] = high;
  buffer[position + 1] = at - position - 3;
  writer.position = at;
}

function writeFloat(writer: ByteWriter, value: number): void {
  if (!Number.isFinite(value)) return writeTagged(writer, Number.isNaN(value) ? 'nan' : value > 0 ? 'inf' : '-inf', 2);
  floatBytes.setFloat64(0, value);
  writer.reserve(9);
  const { buffer, position } = writer;
  buffer[position] = Tag.NEW_FLOAT;
  for (let i = 0; i < 8; i++) buffer[position + 1 + i] = floatBytes.getUint8(i);
  writer.position = position + 9;
}

/** Writes a bigint. With `plain`, the value is not marked as a bigint, so a safe integer decodes as a number. */
export function writeBigint(writer: ByteWriter, value: bigint, plain: boolean): void {
  const isSafe = value <= Number.MAX_SAFE_INTEGER && value >= Number.MIN_SAFE_INTEGER;
  if (isSafe && plain) return writeNumber(writer, Number(value));
  const magnitude = value < 0n ? -value : value;
  const digits = littleEndian(magnitude, isSafe ? 1 : 0);
  if (digits.length < 256) {
    writer.u8(Tag.SMALL_BIG);
    writer.u8(digits.length);
  } else {
    writer.u8(Tag.LARGE_BIG);
    writer.u32(digits.length);
  }
  writer.u8(value < 0n ? 1 : 0);
  writer.bytes(digits);
}

/** Returns the base-256 digits, least significant first, followed by `zeros` padding digits. */
function littleEndian(magnitude: bigint, zeros: number): Uint8Array {
  if (magnitude === 0n) return new Uint8Array(zeros);
  const hex = magnitude.toString(16);
  const digits = Buffer.from(hex.length % 2 === 0 ? hex : `0${hex}`, 'hex').reverse();
  return zeros === 0 ? digits : Buffer.concat([digits, new Uint8Array(zeros)]);
}

// Strings are written as UTF-8 binaries, and bytes as bitstrings. Erlang sees one type, but our decoder can tell them
// apart. A string that is not well-formed Unicode is written as UTF-16, because converting it to UTF-8 would make
// different strings equal.

/** Up to this many characters, a loop is faster than a native call. */
const LOOP_CHARACTERS_MAX = 32;
/** Above this many characters, the encoded size is computed rather than estimated. */
const GUESS_MAX = 0x10000;

type Utf8Write = (this: Uint8Array, text: string, offset: number, length: number) => number;
const utf8Write = (Buffer.prototype as unknown as { utf8Write: Utf8Write }).utf8Write;
const isWellFormed = (String.prototype as unknown as { isWellFormed: (this: string) => boolean }).isWellFormed;

/** Checks the length first, because reading a string that was built by concatenation allocates all of it. */
function writeString(writer: TermWriter, text: string): void {
  if (text.length > LOOP_CHARACTERS_MAX) {
    writer.assertRoom(text.length);
    writer.spend(text.length);
  }
  writeText(writer, text);
}

function writeText(writer: ByteWriter, text: string): void {
  const { length } = text;
  if (length > LOOP_CHARACTERS_MAX) return writeLongText(writer, text);
  writer.reserve(5 + length);
  const { buffer, position } = writer;
  let at = position + 5;
  for (let i = 0; i < length; i++) {
    const unit = text.charCodeAt(i);
    if (unit > 127) return writeLongText(writer, text);
    buffer[at++] = unit;
  }
  buffer[position] = Tag.BINARY;
  buffer[position + 1] = 0;
  buffer[position + 2] = 0;
  buffer[position + 3] = 0;
  buffer[position + 4] = length;
  writer.position = at;
}

function writeLongText(writer: ByteWriter, text: string): void {
  if (!isWellFormed.call(text)) return writeUtf16(writer, text);
  const capacity = text.length > GUESS_MAX ? Buffer.byteLength(text, 'utf8') : text.length * 3;
  writer.reserve(5 + capacity);
  const start = writer.position;
  const size = utf8Write.call(writer.buffer, text, start + 5, capacity);
  writer.buffer[start] = Tag.BINARY;
  writer.putU32(start + 1, size);
  writer.position = start + 5 + size;
}

function writeUtf16(writer: ByteWriter, text: string): void {
  writeTagged(writer, 'utf16', 3);
  writeBytes(writer, Buffer.from(text, 'utf16le'), false);
}

/**
 * Writes a byte array. With `plain`, the bytes are written as an ordinary binary, which decodes as a string if it is
 * valid UTF-8.
 */
function writeBytes(writer: ByteWriter, bytes: Uint8Array, plain: boolean): void {
  writer.reserve(6);
  writer.buffer[writer.position] = plain ? Tag.BINARY : Tag.BIT_BINARY;
  writer.putU32(writer.position + 1, bytes.length);
  writer.position += 5;
  // An empty bitstring must declare 0 bits, or the receiver closes the connection.
  if (!plain) writer.u8(bytes.length === 0 ? 0 : 8);
  writer.bytes(bytes);
}

const JS_KINDS = [
  'map',
  'nan',
  'inf',
  '-inf',
  'set',
  'date',
  'error',
  'regexp',
  'array',
  'utf16',
  'tuple',
  'local',
] as const;

type JsKind = (typeof JS_KINDS)[number];

const heads: ReadonlyMap<JsKind, Uint8Array> = new Map(JS_KINDS.map((kind) => [kind, encodeHead(kind)]));

/** Starts a `{'$js', Kind, ...}` tuple of `size` elements. The caller writes all elements after the first two. */
function writeTagged(writer: ByteWriter, kind: JsKind, size: number): void {
  writer.reserve(2);
  writer.u8(Tag.SMALL_TUPLE);
  writer.u8(size);
  writer.bytes(heads.get(kind) as Uint8Array);
}

function encodeHead(kind: JsKind): Uint8Array {
  const name = Buffer.from(kind, 'latin1');
  const mark = Buffer.from('$js', 'latin1');
  return new Uint8Array([Tag.SMALL_ATOM_UTF8, mark.length, ...mark, Tag.SMALL_ATOM_UTF8, name.length, ...name]);
}

/** OTP uses the short encoding for port ids up to this value. */
const SHORT_PORT_MAX = 0x0fff_ffffn;

function writeKind(writer: TermWriter, value: object, left: number): void {
  const kind = kindOf(value);
  if (kind !== 'object') writer.spend(shallowBytes(kind, value));
  switch (kind) {
    case 'object':
      return writeFields(writer, value, left, false);
    case 'map':
      return writeMap(writer, value as Map<unknown, unknown>, left);
    case 'set':
      return writeSet(writer, value as Set<unknown>, left);
    case 'bytes':
      return writeBytes(writer, value as Uint8Array, writer.canonical && !writer.asKey);
    case 'typedArray':
      return writeTypedArray(writer, value as TypedArray);
    case 'date':
      writeTagged(writer, 'date', 3);
      return writeNumber(writer, (value as Date).getTime());
    case 'error':
      return writeError(writer, value as Error, left);
    case 'regexp':
      writeTagged(writer, 'regexp', 4);
      writeText(writer, (value as RegExp).source);
      return writeText(writer, (value as RegExp).flags);
    case 'float':
      return writeFloat(writer, (value as Float).value + (writer.asKey ? 0 : -0));
    case 'improperList':
      return writeImproperList(writer, value as ImproperList, left);
    case 'nodeLocal':
      return writeNodeLocal(writer, value as NodeLocal, left);
    default:
      return writeOpaque(writer, value);
  }
}

function writeOpaque(writer: TermWriter, value: object): void {
  switch (kindOf(value)) {
    // Clones of atoms, such as lodash creates, fail `isAtom` and arrive here.
    case 'atom':
      return writeAtom(writer, value as Atom);
    case 'pid':
      return writePid(writer, value as Pid);
    case 'ref':
      return writeRef(writer, value as Ref);
    case 'port':
      return writePort(writer, value as Port);
    case 'fun':
      return writer.bytes((value as Fun).bytes);
    case 'exportFun':
      return writeExportFun(writer, value as ExportFun);
    case 'bitString':
      return writeBitString(writer, value as BitString);
    default:
      throw REFUSED;
  }
}

function writeMap(writer: TermWriter, map: ReadonlyMap<unknown, unknown>, left: number): void {
  if (left === 0) throw NEEDS_CHECK;
  if (needsMark(map)) writeTagged(writer, 'map', 3);
  writeMapHeader(writer, map.size);
  const order = writer.canonical ? new PairOrder(writer) : null;
  for (const [key, item] of map) {
    order?.beginPair();
    writer.value(key, Math.min(left - 1, KEY_DEPTH_MAX));
    order?.endKey();
    writer.value(item, left - 1);
  }
  order?.sort();
  // This check comes last because it requires keys that are free of cycles.
  if (hasEqualKeys(map)) throw REFUSED;
}

function writeSet(writer: TermWriter, set: ReadonlySet<unknown>, left: number): void {
  if (left === 0) throw NEEDS_CHECK;
  writeTagged(writer, 'set', 3);
  if (set.size === 0) return writer.u8(Tag.NIL);
  writeListHeader(writer, set.size);
  const order = writer.canonical ? new PairOrder(writer) : null;
  for (const item of set) {
    order?.beginPair();
    writer.value(item, left - 1);
  }
  order?.sort();
  writer.u8(Tag.NIL);
}

/** An error's own fields, if it has any, are written as a map in a seventh element. */
function writeError(writer: TermWriter, error: Error, left: number): void {
  if (left === 0) throw NEEDS_CHECK;
  const { name, message, stack, cause, own } = errorFields(error);
  writeTagged(writer, 'error', own === undefined ? 6 : 7);
  writeString(writer, name);
  writeString(writer, message);
  writer.value(stack, 0);
  writer.value(cause, left - 1);
  if (own !== undefined) writeFields(writer, own, left - 1, false);
}

function writeTypedArray(writer: TermWriter, array: TypedArray): void {
  writeTagged(writer, 'array', 4);
  writeAtom(writer, nameAtom(typedArrayName(array)));
  writeBytes(writer, new Uint8Array(array.buffer, array.byteOffset, array.byteLength), writer.canonical);
}

function writeImproperList(writer: TermWriter, list: ImproperList, left: number): void {
  if (left === 0) throw NEEDS_CHECK;
  if (list.elements.length === 0) return writer.value(list.tail, left - 1);
  if (Array.isArray(list.tail) && !isTupleArray(list.tail))
    return writeList(writer, [...list.elements, ...list.tail], left);
  writeListHeader(writer, list.elements.length);
  for (const element of list.elements) writer.value(element, left - 1);
  writer.value(list.tail, left - 1);
}

/** A value that is or contains a function is written as `undefined`, because functions cannot leave their thread. */
function writeNodeLocal(writer: TermWriter, local: NodeLocal, left: number): void {
  if (left === 0) throw NEEDS_CHECK;
  writeTagged(writer, 'local', 3);
  const { position } = writer;
  try {
    writer.value(local.value, left - 1);
  } catch (error) {
    if (error !== REFUSED) throw error;
    writer.position = position;
    writer.value(undefined, left);
  }
}

function isTupleArray(value: object): boolean {
  return kindOf(value) === 'tuple';
}

function writePort(writer: TermWriter, port: Port): void {
  const isShort = port.id <= SHORT_PORT_MAX;
  writer.u8(isShort ? Tag.NEW_PORT : Tag.V4_PORT);
  writeAtom(writer, port.nodeAtom);
  if (!isShort) writer.u32(Number(port.id >> 32n));
  writer.u32(Number(port.id & 0xffff_ffffn));
  writer.u32(port.creation);
}

function writeExportFun(writer: TermWriter, fun: ExportFun): void {
  writer.u8(Tag.EXPORT);
  writeAtom(writer, fun.module);
  writeAtom(writer, fun.fn);
  writeNumber(writer, fun.arity);
}

function writeBitString(writer: TermWriter, value: BitString): void {
  writer.u8(Tag.BIT_BINARY);
  writer.u32(value.bytes.length);
  writer.u8(value.bits);
  writer.bytes(significantBytes(value));
}
