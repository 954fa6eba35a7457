/**
 * One string per term, for use as a key of Maps and for comparing bytes: terms that are equal at a BEAM node (`=:=`)
 * have the same.
 */
import type { DecodeOptions } from './byte-reader.ts';
import { readLatin1 } from './latin1.ts';
import { TermReader } from './term-reader.ts';
import { TermWriter } from './term-writer.ts';

const BYTES_KEPT_MAX = 64 * 1024;
let scratch: TermWriter | null = null;

/**
 * The canonical encoding without the version byte, one character (U+0000 to U+00FF) per byte: maps and sets in the
 * order of their encoded keys, bigints as integers, bytes as binaries. `decodeCanonicalKey` gives an equal term. Most
 * keys are short strings: theirs are ASCII, which is quicker to send than other text.
 *
 * `asKey` is for keys that people of JavaScript choose: 0 and -0, which are `===`, have one encoding, and bytes have
 * another one than the string that they would be.
 *
 * @throws `not_sendable`; `TOO_LARGE` at about `bytesMax`
 */
export function canonicalKey(value: unknown, asKey = false, bytesMax: number = Infinity): string {
  const writer = scratch ?? new TermWriter(256, true);
  // A getter in the value may ask for a key itself.
  scratch = null;
  writer.position = 0;
  writer.asKey = asKey;
  writer.bytesMax = bytesMax;
  writer.term(value, 'key');
  const key = readLatin1(writer.buffer, 0, writer.position);
  if (writer.buffer.length <= BYTES_KEPT_MAX) scratch = writer;
  return key;
}

/** The term that a canonical key stands for. */
export function decodeCanonicalKey(key: string, options?: DecodeOptions): unknown {
  const bytes = Buffer.from(key, 'latin1');
  const reader = new TermReader(bytes, 0, bytes.length, options);
  return reader.term();
}
