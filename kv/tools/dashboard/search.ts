/**
 * Pages through keys of any number. A search first lists the keys that begin with its term, which the store finds at
 * once. It then reads all keys in order for those that contain the term, a bounded number per request.
 */
import { nameOf } from '../../../runtime/internal.ts';
import type { Paged } from './api-types.ts';
import { isTooLong, keyId, keyOfId } from './key-ids.ts';

export interface Search {
  readonly find: string;
  /** The `next` of the previous page, or an empty string. */
  readonly cursor: string;
}

/** Yields keys in order, each with whatever was read with it. */
export type Source<T> = (range: {
  readonly prefix?: string;
  readonly after?: unknown;
}) => AsyncIterable<readonly [key: unknown, T]>;

export const PAGE_SIZE = 100;
const EXAMINED_MAX = 5000;
const [BY_PREFIX, BY_PART] = ['p', 'c'];

export function matcher(find: string): (name: string) => boolean {
  const wanted = find.toLowerCase();
  return (name) => name.toLowerCase().includes(wanted);
}

export async function searchPage<T>(
  { find, cursor }: Search,
  source: Source<T>,
): Promise<Paged<readonly [unknown, T]>> {
  const fits = matcher(find);
  const isNew = (key: unknown): boolean => !(find !== '' && typeof key === 'string' && key.startsWith(find));
  const shown: (readonly [unknown, T])[] = [];
  let [examined, after] = [0, cursor === '' ? undefined : keyOfId(cursor.slice(1))];
  for (const phase of find === '' || cursor.startsWith(BY_PART) ? [BY_PART] : [BY_PREFIX, BY_PART]) {
    let previous: unknown = null;
    for await (const item of source({
      ...(phase === BY_PREFIX && { prefix: find }),
      ...(after !== undefined && { after }),
    })) {
      // A page ends only before a further key, and only after a key that fits into a URL.
      const isFull = previous !== null && (shown.length >= PAGE_SIZE || examined >= EXAMINED_MAX);
      if (isFull && !isTooLong(keyId(previous))) return { shown, next: phase + keyId(previous) };
      [previous] = item;
      examined += 1;
      if (phase === BY_PREFIX || (isNew(previous) && fits(nameOf(previous)))) shown.push(item);
    }
    after = undefined;
  }
  return { shown, next: null };
}

/** Takes one page of an iteration. `cursorOf` returns the cursor that follows an item. */
export async function firstPage<T>(items: AsyncIterable<T>, cursorOf: (last: T) => string): Promise<Paged<T>> {
  const shown: T[] = [];
  for await (const item of items) {
    if (shown.length === PAGE_SIZE) return { shown, next: cursorOf(shown.at(-1) as T) };
    shown.push(item);
  }
  return { shown, next: null };
}
