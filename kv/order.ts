/**
 * The order of keys, which is the same in every mode. A sort key is a string of bytes that compares as its key does.
 *
 * Numbers come first, followed by dates, strings, arrays, tuples and all other terms. Strings compare by their UTF-8
 * bytes, and arrays and tuples element by element. Backends store sort keys, so this encoding must never change.
 */
import { createHash } from 'node:crypto';
import { isAtom, isTuple } from '../runtime/index.ts';
import { canonicalKey } from '../runtime/internal.ts';
import { decodeKey } from './key.ts';
import type { Selector } from './selector.ts';

export type SortKey = string;

/** The keys whose sort key is at least `from` and less than `to`. */
export interface KeyRange {
  readonly from: SortKey;
  readonly to: SortKey;
}

/** A range, and the direction in which it is listed. */
export interface DirectedRange extends KeyRange {
  readonly isReverse?: boolean | undefined;
}

/** An index entry has a size limit, so a longer sort key is cut here and continues with its hash. */
export const ORDERED_BYTES_MAX = 1024;

const END = '\0';
const NUMBER = '\x10';
const DATE = '\x18';
const STRING = '\x20';
const ARRAY = '\x30';
const TUPLE = '\x40';
const OTHER = '\x50';
/** The tag and the header size of a string in the canonical encoding. */
const BINARY = 'm';
const BINARY_HEADER = 5;
/** The characters of such a string are its bytes, and need no escape. */
const UNESCAPED = /^[ -~]*$/;
/** Half of an emoji, as `slice` can leave it. It has no UTF-8 bytes. */
const LONE_SURROGATE = /(\p{Surrogate})/u;
/** The end of a number that a double holds exactly: a rounding error of 0. */
const NOT_ROUNDED = `\x80${'\0'.repeat(7)}${END}`;

/** Every register begins with two atoms. */
const ofAtoms: WeakMap<object, SortKey> = new WeakMap();

export const ALL_KEYS: KeyRange = { from: '', to: '\xff' };

/** The sort key of an encoded key. Different keys have different sort keys, and none is a prefix of another. */
export function sortKeyOf(key: string): SortKey {
  const whole = key.startsWith(BINARY) ? ofBinary(key) : ofTerm(decodeKey(key));
  if (whole.length <= ORDERED_BYTES_MAX) return whole;
  return whole.slice(0, ORDERED_BYTES_MAX) + createHash('sha256').update(whole, 'latin1').digest('binary');
}

/** What the sort keys of the selected keys begin with. For a very long prefix, those of other keys do too. */
export function sortPrefixOf(selector: Selector | null): SortKey {
  if (selector === null) return '';
  if (selector.kind === 'key') return sortKeyOf(selector.key);
  return ofTerm(decodeKey(selector.prefix)).slice(0, -END.length).slice(0, ORDERED_BYTES_MAX);
}

/** Whether a string has no lone surrogate. A prefix must not have one, or it could end inside a character. */
export function isWellFormed(text: string): boolean {
  return !LONE_SURROGATE.test(text);
}

export function rangeOfPrefix(prefix: SortKey): KeyRange {
  const stem = prefix.replace(/\xff+$/, '');
  if (stem === '') return ALL_KEYS;
  return { from: prefix, to: stem.slice(0, -1) + String.fromCharCode(stem.charCodeAt(stem.length - 1) + 1) };
}

/** The part of a range that follows a sort key in the order of a listing. */
export function rangeAfter({ from, to }: KeyRange, last: SortKey, isReverse = false): KeyRange {
  return isReverse ? { from, to: last < to ? last : to } : { from: last < from ? from : last + END, to };
}

/** Splits a range at a bound. The part that a listing visits first comes first. */
export function splitRange({ from, to, isReverse }: DirectedRange, bound: SortKey): readonly [KeyRange, KeyRange] {
  const lower = { from, to: bound };
  const upper = { from: bound, to };
  return isReverse ? [upper, lower] : [lower, upper];
}

/** The bound at which a listing stands when the sort key is the next one that it visits. */
export function boundBefore(sortKey: SortKey, isReverse = false): SortKey {
  return isReverse ? sortKey + END : sortKey;
}

/** Compares sort keys in the order of a listing. */
export function listingOrder(isReverse = false): (a: SortKey, b: SortKey) => number {
  return (a, b) => (a === b ? 0 : a < b === isReverse ? 1 : -1);
}

function ofTerm(term: unknown): SortKey {
  if (typeof term === 'string' && UNESCAPED.test(term)) return STRING + term + END;
  if (typeof term === 'string' && !isWellFormed(term)) return ofIllFormed(term);
  if (typeof term === 'number' && Number.isFinite(term)) return NUMBER + ofDouble(term) + NOT_ROUNDED;
  if (term instanceof Date && Number.isFinite(term.getTime())) return DATE + ofDouble(term.getTime());
  if (Array.isArray(term)) {
    let sortKey = isTuple(term) ? TUPLE : ARRAY;
    for (const element of term) sortKey += ofTerm(element);
    return sortKey + END;
  }
  if (!isAtom(term)) return ofOther(term);
  if (!ofAtoms.has(term)) ofAtoms.set(term, ofOther(term));
  return ofAtoms.get(term) as SortKey;
}

function ofOther(term: unknown): SortKey {
  const encoded = canonicalKey(term, true);
  if (typeof term === 'bigint' && Number.isFinite(Number(term))) {
    const roundingError = Number(term - BigInt(Number(term)));
    return NUMBER + ofDouble(Number(term)) + ofDouble(roundingError) + terminated(encoded);
  }
  return encoded.startsWith(BINARY) ? ofBinary(encoded) : OTHER + terminated(encoded);
}

/** A lone surrogate gets an escape that no byte has, so that the string stays among those with its prefix. */
function ofIllFormed(text: string): SortKey {
  const ofPart = (part: string, i: number): string =>
    i % 2 === 1
      ? `\x01\x03${part.charCodeAt(0).toString(16)}`
      : terminated(Buffer.from(part).toString('latin1')).slice(0, -END.length);
  return STRING + text.split(LONE_SURROGATE).map(ofPart).join('') + END;
}

function ofBinary(encoded: string): SortKey {
  return STRING + terminated(encoded.slice(BINARY_HEADER));
}

/** Escapes the two lowest bytes, so that the terminator sorts before any content. */
export function terminated(bytes: string): string {
  let [escaped, from] = ['', 0];
  for (let at = 0; at < bytes.length; at++) {
    const byte = bytes.charCodeAt(at);
    if (byte > 1) continue;
    escaped += bytes.slice(from, at) + (byte === 0 ? '\x01\x01' : '\x01\x02');
    from = at + 1;
  }
  return escaped + bytes.slice(from) + END;
}

/** The string that a sort key begins with. */
export function firstStringOf(sortKey: SortKey): string {
  const escaped = sortKey.slice(STRING.length, sortKey.indexOf(END));
  return Buffer.from(
    // oxlint-disable-next-line no-control-regex
    escaped.replace(/\x01(.)/gs, (_, code: string) => (code === '\x01' ? END : '\x01')),
    'latin1',
  ).toString();
}

const double = Buffer.alloc(8);

/** The bytes of a double compare as the number does once the sign is inverted, and all bits of a negative number. */
function ofDouble(value: number): string {
  double.writeDoubleBE(value + 0);
  for (let i = 0; i < (value < 0 ? 8 : 1); i++) double[i] = (double[i] as number) ^ (value < 0 ? 0xff : 0x80);
  return double.toString('latin1');
}
