/**
 * Which keys somebody watches: one, or all that begin with a prefix. Decided on the canonical encoding, in which the
 * first elements of a tuple or list are the first bytes after its head: every element says where it ends.
 *
 * - a string: the keys that are strings and begin with it; not bytes, nor strings with half a surrogate pair;
 * - a tuple: the tuples whose first elements are those of the prefix; a tuple of nothing: all tuples;
 * - an array: the arrays whose first elements are those of the prefix; an empty one: all arrays.
 */
import { addTo, canonicalKey, nameAtom, removeFrom } from '../../runtime/internal.ts';
import { encodeKey, invalid, type Checked } from '../key.ts';
import { isText, union, type Shape } from './shape.ts';

/** The encoding of the key, or of the prefix. */
export type Selector =
  { readonly kind: 'key'; readonly key: string } | { readonly kind: 'prefix'; readonly prefix: string };

export const isSelector: Shape = union({ key: { key: isText }, prefix: { prefix: isText } });

export type Selects = (key: string) => boolean;

const BINARY = 'm';
const SMALL_TUPLE = 'h';
const LARGE_TUPLE = 'i';
const LIST = 'l';
const NIL = 'j';
/** Values that Erlang has not are tuples with this mark: a Date is no tuple for its owner. */
const MARK: string = canonicalKey(nameAtom('$js'));

/** `path` names the prefix in what is refused. */
export function createPrefix(prefix: unknown, path: string): Checked<Selector> {
  const encoded = encodeKey(prefix);
  if (!encoded.ok) return invalid(encoded.path.replace('key', path), encoded.message);
  const key = encoded.value;
  const isMarked = headSize(key) > 0 && key.startsWith(MARK, headSize(key));
  if (isMarked || ![BINARY, SMALL_TUPLE, LARGE_TUPLE, LIST, NIL].includes(key.charAt(0)))
    return invalid(path, 'a prefix is a string, or an array or tuple of the first elements');
  return { ok: true, value: { kind: 'prefix', prefix: key } };
}

/** What every key has in it that is selected. */
export function commonPart(selector: Selector): string {
  if (selector.kind === 'key') return selector.key;
  const { prefix } = selector;
  if (prefix === NIL) return '';
  return prefix.slice(headSize(prefix), prefix.charAt(0) === LIST ? -NIL.length : undefined);
}

export function selectsOf(selector: Selector): Selects {
  if (selector.kind === 'key') return (key) => key === selector.key;
  const elements = commonPart(selector);
  switch (selector.prefix.charAt(0)) {
    case BINARY:
      return beginsWith(BINARY, elements);
    case NIL:
      return (key) => key === NIL || key.charAt(0) === LIST;
    case LIST:
      return beginsWith(LIST, elements);
    default: {
      const [small, large] = [beginsWith(SMALL_TUPLE, elements), beginsWith(LARGE_TUPLE, elements)];
      return (key) => (small(key) || large(key)) && !key.startsWith(MARK, headSize(key));
    }
  }
}

/** What a key is compared by: those that a prefix selects begin with its `commonPart` here. */
export function bodyOf(key: string): string {
  return key.slice(headSize(key));
}

/** Prefixes that differ only behind so many characters are tried one by one. */
const INDEXED_MAX = 256;

/** Of thousands who each have a prefix, finds the few that may mean a key. */
export class Prefixes<T> {
  /** By the length of what they begin with, and by that. */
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

  candidates(key: string): T[] {
    const found: T[] = [];
    const from = headSize(key);
    for (const [length, starts] of this.#lengths)
      starts.get(key.slice(from, from + length))?.forEach((item) => found.push(item));
    return found;
  }
}

function beginsWith(tag: string, elements: string): Selects {
  return (key) => key.startsWith(tag) && key.startsWith(elements, headSize(key));
}

/** How long the tag and the size of a binary, tuple or list are. */
function headSize(key: string): number {
  return key.charAt(0) === SMALL_TUPLE ? 2 : 5;
}
