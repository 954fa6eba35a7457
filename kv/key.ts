/**
 * Keys and values as the store holds them: both as encoded terms, one character per byte. A value is encoded once, by
 * its caller's thread, travels and lies as that, and is decoded by who reads it.
 */
import { hasCode } from '../runtime/index.ts';
import {
  canBeName,
  canonicalKey,
  decodeCanonicalKey,
  hasTooManyPatterns,
  stringOf,
  termToText,
  textToTerm,
  TOO_LARGE,
  type NotSendableError,
} from '../runtime/internal.ts';
import { StoreError } from './errors.ts';

/** Largest encoded value. */
export const VALUE_BYTES_MAX: number = 1024 * 1024;
/** Encoding is given up here: a sparse array is small in memory, and may be gigabytes. Texts ask for triple room. */
const ENCODED_BYTES_MAX = 4 * VALUE_BYTES_MAX;

/** What is wrong with a key, a value or an option, and where in it. */
export interface Invalid {
  readonly error: 'invalid_value';
  readonly outcome: 'not-applied';
  /** As in `value.users[3]`. */
  readonly path: string;
  readonly message: string;
}

export type Checked<T> = { readonly ok: true; readonly value: T } | ({ readonly ok: false } & Invalid);

export function invalid(path: string, message: string): { readonly ok: false } & Invalid {
  return { ok: false, error: 'invalid_value', outcome: 'not-applied', path, message };
}

/**
 * One string per key, however a map in it was built. 1 and 1n are one key, and 0 and -0; 1 and `float(1)`, 'a' and the
 * atom a, a string and its bytes, an array and a tuple are two.
 */
export function encodeKey(key: unknown): Checked<string> {
  // whatever was left out by mistake would be one and the same
  if (key === undefined) return invalid('key', 'the key is undefined');
  return checked('key', () => storable('key', key, canonicalKey(key, true, ENCODED_BYTES_MAX), decodeKey));
}

/** The term that is encoded to this key again: `float(1)` stays one. */
export function decodeKey(key: string): unknown {
  return decodeCanonicalKey(key, { keepFloats: true });
}

/** The value as it is stored, within the size limit. `root` names the value in the path of an error. */
export function encodeValue(value: unknown, root = 'value'): Checked<string> {
  return checked(root, () => storable(root, value, termToText(value, root, ENCODED_BYTES_MAX), decodeValue));
}

/** The value of a cell: a new one each time, so that callers may change it. Null when nothing is there. */
export function decodeValue(encoded: unknown): unknown {
  return typeof encoded === 'string' ? textToTerm(encoded) : null;
}

/** From this size on it is worth some trouble not to send a value again. */
export const LARGE_BYTES: number = 16 * 1024;

/** Of the value as it is stored; 0 where there is none. */
export function valueBytes(cell: { readonly value: unknown } | null | undefined): number {
  return typeof cell?.value === 'string' ? cell.value.length : 0;
}

/** Can there be an atom, and so a node or a bucket, of that name? */
export function isName(name: unknown): name is string {
  return typeof name === 'string' && name !== '' && canBeName(name);
}

function checked<T>(root: string, check: () => Checked<T>): Checked<T> {
  try {
    return check();
  } catch (error) {
    if (error === TOO_LARGE) return tooLarge(root, 'far too many');
    if (!hasCode(error, 'not_sendable')) return invalid(root, `the ${root} cannot be read: ${stringOf(error)}`);
    const { path, message } = error as NotSendableError;
    const here = path.replace(/^(term|key|value|message)/, root);
    return invalid(here, message.replace(path, here));
  }
}

function tooLarge(root: string, bytes: number | string): Checked<never> {
  return invalid(root, `the ${root} has ${bytes} bytes when encoded, at most ${VALUE_BYTES_MAX} are stored`);
}

/** No smaller term can be more than readers take on. */
const SURELY_READ_BYTES = 16 * 1024;

/** Throws what its readers would. */
function storable(
  root: string,
  given: unknown,
  encoded: string,
  decode: (encoded: string) => unknown,
): Checked<string> {
  const bytes = encoded.length;
  if (bytes > VALUE_BYTES_MAX) return tooLarge(root, bytes);
  if (typeof given === 'object' && !ArrayBuffer.isView(given)) {
    if (bytes > SURELY_READ_BYTES) decode(encoded);
    if (hasTooManyPatterns(encoded))
      return invalid(
        root,
        `the ${root} has regular expressions that count for over 4,096 characters: store their sources as strings`,
      );
  }
  return { ok: true, value: encoded };
}

/** Returns the checked value. @throws `invalid_value`, which names the operation and the path of the fault */
export function accepted<T>(operation: string, result: Checked<T>): T {
  if (result.ok) return result.value;
  const { path, message } = result;
  throw new StoreError('invalid_value', 'not-applied', `${operation}: ${message}`, { details: { path } });
}
