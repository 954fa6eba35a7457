/** Pages of ordered rows, and how changes are laid over them. */
import { rangeAfter, type KeyRange } from '../order.ts';

export type Row<Value = string> = readonly [key: string, value: Value];
/** Null deletes the row. */
export type Changes = RowPage<string | null>;

export interface Query {
  readonly range: KeyRange;
  /** A page may have more or fewer rows. */
  readonly limit: number;
  readonly isReverse?: boolean | undefined;
  /** Only this many bytes of each value are needed. */
  readonly valueBytes?: number | undefined;
}

export interface RowPage<Value = string> {
  /** In the order of the query. */
  readonly rows: readonly Row<Value>[];
  /** The page has all rows up to this key. It is null if the page has all rows of the range. */
  readonly last: string | null;
}

export type ReadPage = (query: Query) => Promise<RowPage>;

/** Ordered rows. The methods reject with a `StoreError`. */
export interface RowSource {
  get(key: string): string | null | Promise<string | null>;
  readonly page: ReadPage;
}

export const NO_ROWS: RowPage<never> = { rows: [], last: null };

const ROWS_PER_PAGE = 256;

export function isInRange(key: string, { from, to }: KeyRange): boolean {
  return key >= from && key < to;
}

export function inOrder<Value>(rows: Row<Value>[], { isReverse }: Query): Row<Value>[] {
  const sign = isReverse === true ? -1 : 1;
  return rows.sort((a, b) => (a[0] < b[0] ? -sign : sign));
}

export function pageOfMap<Value>(map: ReadonlyMap<string, Value>, query: Query): RowPage<Value> {
  const rows = [...map].filter(([key]) => isInRange(key, query.range));
  return { rows: inOrder(rows, query), last: null };
}

/** The part of the query's range that ends with a key. */
function upTo({ range, isReverse }: Query, last: string | null): KeyRange {
  if (last === null) return range;
  if (isReverse === true) return last > range.from ? { from: last, to: range.to } : range;
  return last < range.to ? { from: range.from, to: `${last}\0` } : range;
}

export function beyond({ range, isReverse }: Query, last: string): KeyRange {
  return isReverse === true ? { from: range.from, to: last } : rangeAfter(range, last);
}

/** Reads a page and applies changes to it. It calls `read` at once, so the page and the changes are of one moment. */
export async function withChanges(query: Query, layers: readonly Changes[], read: ReadPage): Promise<RowPage> {
  let [range, last]: [KeyRange, string | null] = [query.range, null];
  const endWith = (key: string | null): void => {
    if (key !== null && isInRange(key, range)) [range, last] = [upTo(query, key), key];
  };
  for (const changes of layers) endWith(changes.last);
  const page = await read({ ...query, range });
  endWith(page.last);
  if (layers.every(({ rows }) => rows.length === 0)) return { rows: page.rows, last };
  const merged = new Map(page.rows);
  for (const [key, value] of layers.flatMap(({ rows }) => rows)) {
    if (value === null) merged.delete(key);
    else if (isInRange(key, range)) merged.set(key, value);
  }
  return { rows: inOrder([...merged], query), last };
}

/** The first `limit` rows. */
export async function listRows(read: ReadPage, query: Query): Promise<Row[]> {
  let rows: Row[] = [];
  for (let { range } = query; ;) {
    const page = await read({ ...query, range, limit: query.limit - rows.length });
    rows = rows.concat(page.rows);
    if (page.last === null || rows.length >= query.limit) return rows.slice(0, query.limit);
    range = beyond({ ...query, range }, page.last);
  }
}

/** Yields all rows of a range, with one page in memory. */
export async function* scanRows(read: ReadPage, range: KeyRange, valueBytes?: number): AsyncGenerator<Row, void> {
  for (let rest: KeyRange | null = range; rest !== null;) {
    const page: RowPage = await read({ range: rest, limit: ROWS_PER_PAGE, valueBytes });
    yield* page.rows;
    rest = page.last === null ? null : rangeAfter(rest, page.last);
  }
}
