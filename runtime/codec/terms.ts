/**
 * Encodes and decodes complete terms in Erlang's external term format, like `term_to_binary` and `binary_to_term`.
 *
 * Invariants of this directory:
 *
 * - Input is untrusted. Decoding uses bounded memory, depth and atoms, and fails only with a `WireError`.
 * - A term that was decoded can be encoded again.
 * - The encoder refuses the same values as a send within one thread (term/copy.ts).
 */
import { inflateSync } from 'node:zlib';
import { WireError } from '../errors.ts';
import { readLatin1, writeLatin1 } from './latin1.ts';
import * as Tag from './tags.ts';
import type { DecodeOptions } from './byte-reader.ts';
import { TermReader } from './term-reader.ts';
import { OWN_ATOMS } from './atom-budget.ts';
import { TermWriter } from './term-writer.ts';

/** The maximum inflated size of a compressed term. It keeps a small input from allocating a lot of memory. */
export const INFLATED_BYTES_MAX: number = 64 * 1024 * 1024;

/**
 * Encodes a term, with the version byte, into a new buffer.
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

const TEXT_BYTES_KEPT_MAX = 512 * 1024;
let writing: TermWriter | null = null;
let reading: Buffer = Buffer.allocUnsafeSlow(4096);

/**
 * Encodes a term, without the version byte, as a string with one character (U+0000 to U+00FF) per byte. Such a string
 * is as compact as bytes, is immutable, and is a single object for the garbage collector. `check` is called unless the
 * term is plain data, of which a few megabytes cannot exceed the limits of the decoder.
 *
 * @throws `not_sendable`, or `TOO_LARGE` if the encoding exceeds roughly `bytesMax`.
 */
export function termToText(
  value: unknown,
  root = 'term',
  bytesMax: number = Infinity,
  check?: (text: string) => void,
): string {
  const writer = writing ?? new TermWriter(512);
  writing = null; // A getter in the value may call this function again.
  writer.position = 0;
  writer.bytesMax = bytesMax;
  writer.isPlain = true;
  writer.term(value, root);
  const text = readLatin1(writer.buffer, 0, writer.position);
  if (writer.buffer.length <= TEXT_BYTES_KEPT_MAX) writing = writer;
  if (!writer.isPlain) check?.(text);
  return text;
}

/**
 * Decodes the result of `termToText`.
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

/** Whether the encoded term exceeds the budget for regular expressions, so that some would decode as tuples. */
export function hasTooManyPatterns(text: string): boolean {
  if (!text.includes('regexp')) return false;
  const reader = new TermReader(Buffer.from(text, 'latin1'));
  reader.term();
  return reader.patternsLeft < 0;
}

/**
 * Decodes one term, which may be compressed. Trailing bytes are an error.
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

/** The layout of a compressed term is `131, 80, Size:32, zlib data`. */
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
