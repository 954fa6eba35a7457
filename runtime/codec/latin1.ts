/**
 * Converts between bytes and strings with one character (U+0000 to U+00FF) per byte. Short inputs use a loop, which is
 * faster than a call into Node.js's native code.
 */

const READ_LOOP_MAX = 12;
const WRITE_LOOP_MAX = 24;

const { latin1Slice, latin1Write } = Buffer.prototype;
const codesOfLength = Array.from({ length: READ_LOOP_MAX + 1 }, (_, length) => Array.from({ length }, () => 0));

export function readLatin1(bytes: Uint8Array, start: number, end: number): string {
  if (end - start > READ_LOOP_MAX) return latin1Slice.call(bytes, start, end);
  const codes = codesOfLength[end - start] as number[];
  for (let i = 0; i < codes.length; i++) codes[i] = bytes[start + i] as number;
  return String.fromCharCode.apply(null, codes);
}

/** The caller must ensure that `bytes` has enough space. */
export function writeLatin1(bytes: Uint8Array, start: number, text: string): void {
  const { length } = text;
  if (length > WRITE_LOOP_MAX) latin1Write.call(bytes, text, start, length);
  else for (let i = 0; i < length; i++) bytes[start + i] = text.charCodeAt(i);
}
