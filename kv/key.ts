/**
 * Validates and encodes keys and values. Both are stored as encoded terms in strings, with one character per byte. A
 * value is encoded once on the caller's thread, is sent and stored in that form, and is decoded by its reader.
 */
import { hasCode } from '../runtime/index.ts';
import {
  canBeName,
  canonicalKey,
  decodeCanonicalKey,
  hasTooManyPatterns,
  largestPath,
  stringOf,
  termToText,
  textToTerm,
  TOO_LARGE,
  type NotSendableError,
} from '../runtime/internal.ts';
import { StoreError } from './errors.ts';

/** The size limit for an encoded key or value. */
export const VALUE_BYTES_MAX: number = 1024 * 1024;
/**
 * Encoding is abandoned at this size, because a sparse array is small in memory but may encode to gigabytes. The limit
 * is higher than `VALUE_BYTES_MAX` because the encoder reserves three bytes per character of a string.
 */
const ENCODED_BYTES_MAX = 4 * VALUE_BYTES_MAX;

/** Describes an invalid key, value or option. */
export interface Invalid {
  readonly error: 'invalid_value';
  readonly outcome: 'not-applied';
  /** The location of the problem, such as `value.users[3]`. */
  readonly path: string;
  readonly message: string;
}

export type Checked<T> = { readonly ok: true; readonly value: T } | ({ readonly ok: false } & Invalid);

export function invalid(path: string, message: string): { readonly ok: false } & Invalid {
  return { ok: false, error: 'invalid_value', outcome: 'not-applied', path, message };
}

/**
 * Encodes a key canonically, so that equal keys are equal strings regardless of the order of their properties.
 *
 * 1 and 1n are the same key, as are 0 and -0. These pairs are different keys: 1 and `float(1)`, a string and an atom, a
 * string and its bytes, and an array and a tuple.
 */
export function encodeKey(key: unknown): Checked<string> {
  // An undefined key is almost always a bug, and all callers with that bug would share one key.
  if (key === undefined) return invalid('key', 'the key is undefined; pass a string, or other plain data');
  return checked('key', key, () => storable('key', key, canonicalKey(key, true, ENCODED_BYTES_MAX), decodeKey));
}

/** Decodes a key so that it encodes to the same string again. For example, `float(1)` does not become 1. */
export function decodeKey(key: string): unknown {
  return decodeCanonicalKey(key, { keepFloats: true });
}

/** Encodes a value and checks its size. `root` names the value in the path of an error. */
export function encodeValue(value: unknown, root = 'value'): Checked<string> {
  return checked(root, value, () => {
    let decode: typeof decodeValue | null = null;
    const encoded = termToText(value, root, ENCODED_BYTES_MAX, () => (decode = decodeValue));
    return storable(root, value, encoded, decode);
  });
}

/** Decodes the value of a cell into a new copy, which the caller may mutate. Returns null if the cell has no value. */
export function decodeValue(encoded: unknown): unknown {
  return typeof encoded === 'string' ? textToTerm(encoded) : null;
}

/** From this size on, a value is large enough that avoiding another transfer is worth extra work. */
export const LARGE_BYTES: number = 16 * 1024;

/** The encoded size of a cell's value, or 0 if there is none. */
export function valueBytes(cell: { readonly value: unknown } | null | undefined): number {
  return typeof cell?.value === 'string' ? cell.value.length : 0;
}

/** Whether the value is a valid atom name, which the names of nodes and buckets must be. */
export function isName(name: unknown): name is string {
  return typeof name === 'string' && name !== '' && canBeName(name);
}

function checked<T>(root: string, given: unknown, check: () => Checked<T>): Checked<T> {
  try {
    return check();
  } catch (error) {
    if (error === TOO_LARGE) return tooLarge(root, given, `more than ${VALUE_BYTES_MAX}`);
    if (!hasCode(error, 'not_sendable')) return invalid(root, `the ${root} cannot be read: ${stringOf(error)}`);
    const { path, message, details } = error as NotSendableError;
    const here = path.replace(/^(term|key|value|message)/, root);
    return invalid(here, message.replace(path, here) + remedyFor(String(details['found'])));
  }
}

function remedyFor(found: string): string {
  if (found === 'an instance of Promise') return ' Await it first.';
  return found.startsWith('an instance of')
    ? ' Store its data instead, such as { ...instance } or String(instance).'
    : '';
}

function tooLarge(root: string, given: unknown, bytes: number | string): Checked<never> {
  const path = largestPath(given, root);
  const where = path === root ? '' : `; most of it is at ${path}`;
  return invalid(
    path,
    `the ${root} is too large: it has ${bytes} bytes when encoded, and the limit is ${VALUE_BYTES_MAX}${where}`,
  );
}

/** A term up to this size cannot exceed the decoder's limits, so it needs no trial decoding. */
const ALWAYS_DECODABLE_BYTES = 16 * 1024;

/**
 * Checks that readers will be able to decode the term. It throws the decoder's error if they will not. Plain data needs
 * no `decode`.
 */
function storable(
  root: string,
  given: unknown,
  encoded: string,
  decode: ((encoded: string) => unknown) | null,
): Checked<string> {
  const bytes = encoded.length;
  if (bytes > VALUE_BYTES_MAX) return tooLarge(root, given, bytes);
  if (decode !== null && typeof given === 'object' && !ArrayBuffer.isView(given)) {
    if (bytes > ALWAYS_DECODABLE_BYTES) decode(encoded);
    if (hasTooManyPatterns(encoded))
      return invalid(
        root,
        `the ${root} exceeds the limit of 4,096 characters for regular expressions; store their sources as strings`,
      );
  }
  return { ok: true, value: encoded };
}

/** Returns the checked value. @throws `invalid_value`, which names the operation and the path of the fault */
export function unwrapChecked<T>(operation: string, result: Checked<T>): T {
  if (result.ok) return result.value;
  const { path, message } = result;
  throw new StoreError('invalid_value', 'not-applied', `${operation}: ${message}`, { details: { path } });
}
