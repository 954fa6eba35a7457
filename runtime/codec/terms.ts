/** Whole terms with the version byte, as `term_to_binary` makes and `binary_to_term` takes them. */
import { inflateSync } from 'node:zlib';
import { WireError } from '../errors.ts';
import { readLatin1, writeLatin1 } from './latin1.ts';
import * as Tag from './tags.ts';
import type { DecodeOptions } from './byte-reader.ts';
import { TermReader } from './term-reader.ts';
import { OWN_ATOMS } from './atom-budget.ts';
import { TermWriter } from './term-writer.ts';

/** A compressed term larger than this, when inflated, is refused: a small input must not cost much memory. */
export const INFLATED_BYTES_MAX: number = 64 * 1024 * 1024;

/**
 * A term as bytes of its own.
 *
 * @throws `not_sendable`
 */
export function encodeTerm(value: unknown): Uint8Array {
  const writer = new TermWriter(512);
  writer.u8(Tag.VERSION);
  writer.term(value, 'term');
  return writer.copy();
}

/** Decodes bytes from another thread of this node. */
export function decodeOwn(bytes: Uint8Array): unknown {
  return decodeTerm(bytes, { isOwnNode: true, atoms: OWN_ATOMS, keepFloats: true });
}

const TEXT_BYTES_KEPT_MAX = 64 * 1024;
let writing: TermWriter | null = null;
let reading: Buffer = Buffer.allocUnsafeSlow(4096);

/**
 * A term, without the version byte, as a string with one character (U+0000 to U+00FF) per byte. So it lies in memory as
 * compactly as bytes, nobody can change it, and the garbage collector has one thing to look at.
 *
 * @throws `not_sendable`; `TOO_LARGE` at about `bytesMax`
 */
export function termToText(value: unknown, root = 'term', bytesMax: number = Infinity): string {
  const writer = writing ?? new TermWriter(512);
  writing = null; // a getter in the value may come here again
  writer.position = 0;
  writer.bytesMax = bytesMax;
  writer.term(value, root);
  const text = readLatin1(writer.buffer, 0, writer.position);
  if (writer.buffer.length <= TEXT_BYTES_KEPT_MAX) writing = writer;
  return text;
}

/**
 * The term that `termToText` made the text of.
 *
 * @throws `bad_frame` (WireError)
 */
export function textToTerm(text: string): unknown {
  const { length } = text;
  const bytes = length <= reading.length ? reading : Buffer.allocUnsafeSlow(length);
  writeLatin1(bytes, 0, text);
  if (length <= TEXT_BYTES_KEPT_MAX) reading = bytes;
  const reader = new TermReader(bytes, 0, length);
  const value = reader.term();
  if (reader.position < length) reader.fail(`${length - reader.position} bytes follow the term`);
  return value;
}

/** Whether a reader of that text would leave some of its regular expressions as they are on the wire. */
export function hasTooManyPatterns(text: string): boolean {
  if (!text.includes('regexp')) return false;
  const reader = new TermReader(Buffer.from(text, 'latin1'));
  reader.term();
  return reader.patternsLeft < 0;
}

/**
 * The term that the bytes are, exactly. Takes the compressed form too.
 *
 * @throws `bad_frame` (WireError)
 */
export function decodeTerm(bytes: Uint8Array, options?: DecodeOptions): unknown {
  if (bytes[0] !== Tag.VERSION) {
    throw new WireError(`a term must begin with ${Tag.VERSION}, not ${bytes[0]}`, 0);
  }
  if (bytes[1] === Tag.COMPRESSED) return decodeWhole(inflate(bytes), 0, options);
  return decodeWhole(bytes, 1, options);
}

function decodeWhole(bytes: Uint8Array, start: number, options: DecodeOptions | undefined): unknown {
  const reader = new TermReader(bytes, start, bytes.length, options);
  const value = reader.term();
  if (reader.position < bytes.length) reader.fail(`${bytes.length - reader.position} bytes follow the term`);
  return value;
}

/** `131, 80, Size:32, zlib data` */
function inflate(bytes: Uint8Array): Uint8Array {
  if (bytes.length < 6) throw new WireError('a compressed term is truncated', bytes.length);
  const size = new DataView(bytes.buffer, bytes.byteOffset).getUint32(2);
  if (size > INFLATED_BYTES_MAX) throw new WireError(`a compressed term of ${size} bytes is too large`, 2);
  const inflated = tryInflate(bytes.subarray(6), size);
  if (inflated.length !== size) {
    throw new WireError(`a compressed term has ${inflated.length} bytes instead of the declared ${size}`, 2);
  }
  return inflated;
}

function tryInflate(data: Uint8Array, size: number): Uint8Array {
  try {
    return inflateSync(data, { maxOutputLength: Math.max(size, 1) });
  } catch (cause) {
    throw new WireError('a compressed term cannot be inflated', 6, { cause });
  }
}
