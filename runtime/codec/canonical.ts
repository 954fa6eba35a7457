/**
 * A canonical encoding of terms as strings, for use as Map keys and for comparison. Terms that are equal in Erlang
 * (`=:=`) have the same encoding.
 */
import type { DecodeOptions } from './byte-reader.ts';
import { readLatin1 } from './latin1.ts';
import { TermReader } from './term-reader.ts';
import { TermWriter } from './term-writer.ts';

const BYTES_KEPT_MAX = 64 * 1024;
let scratch: TermWriter | null = null;

/**
 * Returns the canonical encoding without the version byte, with one character (U+0000 to U+00FF) per byte. Maps and
 * sets are sorted by their encoded keys, bigints are plain integers, and byte arrays are plain binaries. Most keys are
 * short strings, whose encoding is ASCII and therefore cheap to send.
 *
 * `asKey` follows JavaScript's expectations for keys that applications choose: 0 and -0 are the same key, and a byte
 * array differs from the string with the same bytes.
 *
 * @throws `not_sendable`, or `TOO_LARGE` if the encoding exceeds roughly `bytesMax`.
 */
export function canonicalKey(value: unknown, asKey = false, bytesMax: number = Infinity): string {
  const writer = scratch ?? new TermWriter(256, true);
  // A getter in the value may call this function again, and must not get the same writer.
  scratch = null;
  writer.position = 0;
  writer.asKey = asKey;
  writer.bytesMax = bytesMax;
  writer.term(value, 'key');
  const key = readLatin1(writer.buffer, 0, writer.position);
  if (writer.buffer.length <= BYTES_KEPT_MAX) scratch = writer;
  return key;
}

/** Decodes a canonical key. The result equals the term that was encoded. */
export function decodeCanonicalKey(key: string, options?: DecodeOptions): unknown {
  const bytes = Buffer.from(key, 'latin1');
  const reader = new TermReader(bytes, 0, bytes.length, options);
  return reader.term();
}
