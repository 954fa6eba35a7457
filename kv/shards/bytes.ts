/** Builds the keys and values of rows, which are strings with one byte per character. Both are stored. */

export const SORTABLE_BYTES = 8;

const DIGIT_ZERO = 48;
const HALF: number = 2 ** 24;
const NUMBER_MAX: number = HALF * HALF - 1;
const ASCII = /^[^\u0080-\uffff]*$/;
const LONE_SURROGATE = /(\p{Surrogate})/u;
const ENCODED_SURROGATE = /(\xed[\xa0-\xbf][\x80-\xbf])/;

const digit = (number: number, shift: number): number => DIGIT_ZERO + ((number >> shift) & 63);

/** Encodes a whole number, so that the results sort as the numbers do. From 2^48 - 1 on, all results are the same. */
export function sortable(given: number): string {
  const number = Math.min(given, NUMBER_MAX);
  const high = Math.floor(number / HALF);
  const low = number - high * HALF;
  // prettier-ignore
  return String.fromCharCode(
    digit(high, 18), digit(high, 12), digit(high, 6), digit(high, 0),
    digit(low, 18), digit(low, 12), digit(low, 6), digit(low, 0),
  );
}

export function numberAt(bytes: string, at: number): number {
  let number = 0;
  for (let i = at; i < at + SORTABLE_BYTES; i++) number = 64 * number + bytes.charCodeAt(i) - DIGIT_ZERO;
  return number;
}

/**
 * UTF-8, except that half of a surrogate pair is encoded like a character, so that no two texts have the same bytes.
 */
export function bytesOfText(text: string): string {
  if (ASCII.test(text)) return text;
  const encode = (part: string, i: number): string => {
    const code = part.charCodeAt(0);
    if (i % 2 === 0) return Buffer.from(part).toString('latin1');
    return String.fromCharCode(0xed, 0x80 | ((code >> 6) & 63), 0x80 | (code & 63));
  };
  return text.split(LONE_SURROGATE).map(encode).join('');
}

export function textOfBytes(bytes: string): string {
  if (ASCII.test(bytes)) return bytes;
  const decode = (part: string, i: number): string =>
    i % 2 === 0
      ? Buffer.from(part, 'latin1').toString()
      : String.fromCharCode(0xd000 | ((part.charCodeAt(1) & 63) << 6) | (part.charCodeAt(2) & 63));
  return bytes.split(ENCODED_SURROGATE).map(decode).join('');
}

/** Prefixes bytes with their size, so that `fieldsIn` can split a concatenation. */
export function field(bytes: string | null): string {
  if (bytes === null) return '\0\0\0';
  const size = bytes.length + 1;
  return String.fromCharCode(size >> 16, (size >> 8) & 255, size & 255) + bytes;
}

export function fieldsIn(bytes: string, from = 0): (string | null)[] {
  const fields: (string | null)[] = [];
  for (let at = from; at < bytes.length;) {
    const size = (bytes.charCodeAt(at) << 16) | (bytes.charCodeAt(at + 1) << 8) | bytes.charCodeAt(at + 2);
    at += 3;
    fields.push(size === 0 ? null : bytes.slice(at, (at += size - 1)));
  }
  return fields;
}
