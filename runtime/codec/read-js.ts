/**
 * `{'$js', Kind, ...}` back to the JavaScript value. The elements were decoded like any others; a tuple that has not
 * the shape of its kind is nobody's form and stays a tuple.
 */
import { isAtom } from '../term/atom.ts';
import { rebuildError } from '../term/error-fields.ts';
import { KEY_COST, type ByteReader } from './byte-reader.ts';
import * as Tag from './tags.ts';
import { typedArrayClasses } from '../term/kind.ts';

/** @internal */
export const NOT_A_FORM: unique symbol = Symbol('not a form');

/** Of an error that the engine makes, as if it were bytes. */
const THROWING_COST = 4096;

/** `elements` is the whole tuple, `lastTag` what the last of them began with. */
export function buildJsValue(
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
