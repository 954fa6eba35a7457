/**
 * The parts that terms are made of: atoms, identities, headers, and the containers that JavaScript shares with Erlang.
 */
import { NotSendableError } from '../errors.ts';
import { Atom, isAtomName, nameAtom } from '../term/atom.ts';
import type { Pid } from '../term/pid.ts';
import { REF_WORDS_MAX, type Ref } from '../term/ref.ts';
import { isWrittenAsJs, REFUSED, TOO_DEEP } from '../term/sendable.ts';
import { ByteWriter } from './byte-writer.ts';
import * as Tag from './tags.ts';
import { writeText } from './write-text.ts';

export abstract class ValueWriter extends ByteWriter {
  /** Write one form for all values that are equal at a BEAM node, with maps in key order. @internal */
  readonly canonical: boolean;
  /** Writes -0 as 0, and marks bytes although it is canonical. */
  asKey = false;

  constructor(size?: number, canonical = false) {
    super(size);
    this.canonical = canonical;
  }

  /** One value, with at most `left` levels of containers around and inside it. @internal */
  abstract value(value: unknown, left: number): void;
}

const jsAtom = nameAtom('$js');
const tupleAtom = nameAtom('tuple');

export function writeTuple(writer: ValueWriter, value: readonly unknown[], left: number): void {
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

export function writeList(writer: ValueWriter, value: readonly unknown[], left: number): void {
  const { length } = value;
  if (length === 0) return writer.u8(Tag.NIL);
  writeListHeader(writer, length);
  for (let i = 0; i < length; i++) writer.value(value[i], left - 1);
  writer.u8(Tag.NIL);
}

export function writeListHeader(writer: ByteWriter, length: number): void {
  writer.reserve(5);
  writer.buffer[writer.position] = Tag.LIST;
  writer.putU32(writer.position + 1, length);
  writer.position += 5;
}

export function writeMapHeader(writer: ByteWriter, size: number): void {
  writer.reserve(5);
  writer.buffer[writer.position] = Tag.MAP;
  writer.putU32(writer.position + 1, size);
  writer.position += 5;
}

/** The own enumerable string-keyed properties, as a map whose keys are binaries, or atoms for a struct. */
export function writeFields(writer: ValueWriter, value: object, left: number, asAtoms: boolean): void {
  if (left === 0) throw TOO_DEEP;
  const keys = Object.keys(value);
  const fields = value as Readonly<Record<string, unknown>>;
  writeMapHeader(writer, keys.length);
  const order = writer.canonical ? new PairOrder(writer) : null;
  for (let i = 0; i < keys.length; i++) {
    const key = keys[i] as string;
    order?.beginPair();
    if (asAtoms) writeAtomName(writer, key);
    else writeText(writer, key);
    order?.endKey();
    writer.value(fields[key], left - 1);
  }
  order?.sort();
}

/** Remembers where the pairs of a map were written, and puts them in the order of their keys' bytes. */
export class PairOrder {
  readonly #writer: ValueWriter;
  readonly #pairs: { start: number; keyEnd: number }[] = [];

  constructor(writer: ValueWriter) {
    this.#writer = writer;
  }

  beginPair(): void {
    this.#pairs.push({ start: this.#writer.position, keyEnd: 0 });
  }

  /** For elements of a set, which are all key, it need not be called. */
  endKey(): void {
    (this.#pairs.at(-1) as { keyEnd: number }).keyEnd = this.#writer.position;
  }

  /** In a key of the store it refuses keys that are written alike, as 1 and 1n are: they could not be read again. */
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

/** In that order, from `at` on. The largest is moved in place: it may be nested, and moved again at each level. */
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

/** Names of struct fields, encoded. They are fixed by program text; a program that makes them up loses only speed. */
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

export function encodeAtom(name: string): Uint8Array {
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
