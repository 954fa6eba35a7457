/**
 * Selects keys for watches and listings: either one key, or all keys with a prefix.
 *
 * - A string prefix selects the string keys that begin with it. It never selects binary keys.
 * - A tuple selects the tuples that begin with its elements. The empty tuple selects all tuples.
 * - An array selects the arrays that begin with its elements. The empty array selects all arrays.
 *
 * Matching works on the canonical encoding. Elements are self-delimiting, so the first elements of a tuple or list are
 * a byte prefix of what follows its header.
 */
import { addTo, canonicalKey, nameAtom, removeFrom } from '../runtime/internal.ts';
import { decodeKey, encodeKey, invalid, type Checked } from './key.ts';
import { isString, union, type Shape } from './servers/shape.ts';

/** Both `key` and `prefix` are in the canonical encoding. */
export type Selector =
  { readonly kind: 'key'; readonly key: string } | { readonly kind: 'prefix'; readonly prefix: string };

export const isSelector: Shape = union({ key: { key: isString }, prefix: { prefix: isString } });

export type Selects = (key: string) => boolean;

const BINARY = 'm';
const SMALL_TUPLE = 'h';
const LARGE_TUPLE = 'i';
const LIST = 'l';
const NIL = 'j';
/** The tag of the tuples that encode JavaScript-only values, such as a Date. A tuple prefix must not select those. */
const JS_TAG: string = canonicalKey(nameAtom('$js'));
const ILL_FORMED: string = `${SMALL_TUPLE}\x03${JS_TAG}${canonicalKey(nameAtom('utf16'))}`;

/** Validates and encodes a prefix. `path` names the prefix in errors. */
export function createPrefix(prefix: unknown, path: string): Checked<Selector> {
  const encoded = encodeKey(prefix);
  if (!encoded.ok) return invalid(encoded.path.replace('key', path), encoded.message);
  const key = encoded.value;
  const isJsValue = headerSize(key) > 0 && key.startsWith(JS_TAG, headerSize(key));
  if (isJsValue || ![BINARY, SMALL_TUPLE, LARGE_TUPLE, LIST, NIL].includes(key.charAt(0)))
    return invalid(path, 'a prefix must be a string, or an array or tuple with the first elements of the keys');
  return { ok: true, value: { kind: 'prefix', prefix: key } };
}

/** A string that every selected key contains. For a prefix, it is the beginning of the key's `bodyOf`. */
export function commonPart(selector: Selector): string {
  if (selector.kind === 'key') return selector.key;
  const { prefix } = selector;
  if (prefix === NIL) return '';
  return prefix.slice(headerSize(prefix), prefix.charAt(0) === LIST ? -NIL.length : undefined);
}

export function selectsOf(selector: Selector): Selects {
  if (selector.kind === 'key') return (key) => key === selector.key;
  const elements = commonPart(selector);
  switch (selector.prefix.charAt(0)) {
    case BINARY: {
      const selects = beginsWith(BINARY, elements);
      return (key) => selects(asWellFormed(key));
    }
    case NIL:
      return (key) => key === NIL || key.charAt(0) === LIST;
    case LIST:
      return beginsWith(LIST, elements);
    default: {
      const [small, large] = [beginsWith(SMALL_TUPLE, elements), beginsWith(LARGE_TUPLE, elements)];
      return (key) => (small(key) || large(key)) && !key.startsWith(JS_TAG, headerSize(key));
    }
  }
}

/** An encoded key without its header. */
export function bodyOf(key: string): string {
  return key.slice(headerSize(key));
}

/** Only this many characters of a prefix are indexed. Prefixes that differ later are tested one by one. */
const INDEXED_MAX = 256;

/** An index of items by prefix. Among thousands of prefixes, it finds the few that may select a key. */
export class PrefixIndex<T> {
  /** The items by the length of their indexed prefix, and then by that prefix. */
  readonly #lengths: Map<number, Map<string, Set<T>>> = new Map();

  add(selector: Selector, item: T): void {
    const start = commonPart(selector).slice(0, INDEXED_MAX);
    const starts = this.#lengths.get(start.length) ?? new Map<string, Set<T>>();
    addTo(starts, start, item);
    this.#lengths.set(start.length, starts);
  }

  delete(selector: Selector, item: T): void {
    const start = commonPart(selector).slice(0, INDEXED_MAX);
    const starts = this.#lengths.get(start.length);
    if (starts !== undefined) removeFrom(starts, start, item);
    if (starts?.size === 0) this.#lengths.delete(start.length);
  }

  candidates(encoded: string): T[] {
    const [key, found] = [asWellFormed(encoded), [] as T[]];
    const from = headerSize(key);
    for (const [length, starts] of this.#lengths)
      starts.get(key.slice(from, from + length))?.forEach((item) => found.push(item));
    return found;
  }
}

/** A string with a lone surrogate is not encoded as a binary. It is matched as if it had a replacement character. */
function asWellFormed(key: string): string {
  return key.startsWith(ILL_FORMED) ? canonicalKey(Buffer.from(decodeKey(key) as string).toString()) : key;
}

function beginsWith(tag: string, elements: string): Selects {
  return (key) => key.startsWith(tag) && key.startsWith(elements, headerSize(key));
}

/** The length of the header of a binary, tuple or list: its tag and its size field. */
function headerSize(key: string): number {
  return key.charAt(0) === SMALL_TUPLE ? 2 : 5;
}
