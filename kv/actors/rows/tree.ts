/**
 * A B+ tree of immutable pages. A change writes new pages up to the root, so the tree of every committed root stays
 * whole, whatever a former owner still writes. A page is dropped when it is empty, and pages are never merged.
 */
import type { KeyRange, SortKey } from '../../order.ts';
import type { Serial } from '../addresses.ts';

/** A leaf has values, and a branch has the ids of its children. The key of a child is the lowest key below it. */
export type TreePage = readonly [keys: readonly SortKey[], items: readonly string[] | readonly Serial[]];

/** A leaf has height 0. */
export type Subtree = readonly [id: Serial, height: number];

export type Row = readonly [key: SortKey, value: string];
/** Null deletes the row. */
export type RowChange = readonly [key: SortKey, value: string | null];

/** Returns the page itself if it is in memory. */
export type ReadPage = (id: Serial) => TreePage | Promise<TreePage>;

export interface Rewritten {
  readonly root: Subtree | null;
  readonly created: readonly (readonly [Serial, TreePage])[];
  /** The pages of the former tree that the new one does not use. */
  readonly replaced: readonly Serial[];
}

type Item = readonly [key: SortKey, item: string | Serial];

const PAGE_BYTES = 4096;
/** The stored size of an item without its key and its value. */
const ITEM_BYTES = 16;

/** The index of the last key that is at most `key`, or 0. */
function indexIn(keys: readonly SortKey[], key: SortKey): number {
  let [low, high] = [0, keys.length - 1];
  while (low < high) {
    const middle = (low + high + 1) >> 1;
    if ((keys[middle] as SortKey) <= key) low = middle;
    else high = middle - 1;
  }
  return low;
}

/** The result is a promise only if a page has to be read. */
export function findRow(read: ReadPage, [id, height]: Subtree, key: SortKey): string | null | Promise<string | null> {
  const findIn = ([keys, items]: TreePage): string | null | Promise<string | null> => {
    const i = indexIn(keys, key);
    if (height > 0) return findRow(read, [items[i] as Serial, height - 1], key);
    return keys[i] === key ? (items[i] as string) : null;
  };
  const page = read(id);
  return page instanceof Promise ? page.then(findIn) : findIn(page);
}

/** Yields the rows of a range, one leaf at a time. */
export async function* walk(
  read: ReadPage,
  [id, height]: Subtree,
  range: KeyRange,
  isReverse: boolean,
): AsyncGenerator<Row[], void> {
  const [keys, items] = await read(id);
  const first = indexIn(keys, range.from);
  const found = keys.slice(first, indexIn(keys, range.to) + 1).map((key, i): Item => [key, items[first + i] as string]);
  if (isReverse) found.reverse();
  if (height === 0) yield found.filter(([key]) => key >= range.from && key < range.to) as Row[];
  else for (const [, child] of found) yield* walk(read, [child as Serial, height - 1], range, isReverse);
}

/** Computes the tree that has the changes, which are in the order of their keys. It writes nothing. */
export async function rewrite(
  read: ReadPage,
  root: Subtree | null,
  changes: readonly RowChange[],
  nextId: () => Serial,
): Promise<Rewritten> {
  const created = new Map<Serial, TreePage>();
  const replaced: Serial[] = [];
  const paginate = (items: readonly Item[], height: number): Item[] =>
    split(items, height === 0 ? 1 : 2).map((part) => {
      const id = nextId();
      created.set(id, [part.map(([key]) => key), part.map(([, item]) => item) as string[]]);
      return [(part[0] as Item)[0], id];
    });
  /** Resolves to the items that take the place of those in a page, or to null if nothing changes. */
  const change = async ([id, height]: Subtree, own: readonly RowChange[]): Promise<Item[] | null> => {
    const [keys, items] = await read(id);
    const before = keys.map((key, i): Item => [key, items[i] as string]);
    const after = height === 0 ? mergeRows(before as Row[], own) : await changeChildren(before, keys, height, own);
    if (after.length === before.length && after.every((item, i) => item === before[i])) return null;
    replaced.push(id);
    return after;
  };
  const changeChildren = async (
    children: readonly Item[],
    keys: readonly SortKey[],
    height: number,
    own: readonly RowChange[],
  ): Promise<Item[]> => {
    const groups = children.map((): RowChange[] => []);
    for (const one of own) groups[indexIn(keys, one[0])]?.push(one);
    const changed = children.map(async (child, i) => {
      const group = groups[i] as RowChange[];
      const items = group.length === 0 ? null : await change([child[1] as Serial, height - 1], group);
      return items === null ? [child] : paginate(items, height - 1);
    });
    return (await Promise.all(changed)).flat();
  };

  let items = root === null ? mergeRows([], changes) : await change(root, changes);
  if (items === null) return { root, created: [], replaced };
  let height = root?.[1] ?? 0;
  // A root with one child is replaced by that child.
  if (height === 0 || items.length > 1) items = paginate(items, height);
  else height -= 1;
  while (items.length > 1) items = paginate(items, ++height);
  return { root: items[0] === undefined ? null : [items[0][1] as Serial, height], created: [...created], replaced };
}

/** Both lists are in the same order. A row that does not change stays the same object. */
export function mergeRows(rows: readonly Row[], changes: readonly RowChange[], isReverse = false): Item[] & Row[] {
  const merged: Row[] = [];
  let i = 0;
  for (const [key, value] of changes) {
    for (let row; (row = rows[i]) !== undefined && (isReverse ? row[0] > key : row[0] < key); i++) merged.push(row);
    const old = rows[i]?.[0] === key ? rows[i++] : undefined;
    if (value !== null) merged.push(old?.[1] === value ? old : [key, value]);
  }
  return merged.concat(rows.slice(i));
}

/** Divides items into pages of about the same size. */
function split(items: readonly Item[], itemsMin: number): Item[][] {
  const sizeOf = ([key, item]: Item): number => ITEM_BYTES + key.length + item.length;
  const total = items.reduce((sum, item) => sum + sizeOf(item), 0);
  const share = total / Math.ceil(total / PAGE_BYTES);
  const parts: Item[][] = [];
  let [part, bytes]: [Item[], number] = [[], Infinity];
  for (const item of items) {
    if (parts.length === 0 || (bytes >= share && part.length >= itemsMin)) {
      parts.push((part = []));
      bytes = 0;
    }
    part.push(item);
    bytes += sizeOf(item);
  }
  return parts;
}
