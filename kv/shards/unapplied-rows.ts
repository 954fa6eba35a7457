/** The rows of a host whose latest values are not in their registers yet. */
import { isInRange, type Changes, type Query, type Row } from './pages.ts';

export interface UnappliedRow {
  readonly key: string;
  /** The latest value. It may not be durable. */
  value: string | null;
  /** The latest value in the log. It is undefined if the register has that value. */
  committed: string | null | undefined;
  /** The first entry of the commit that has `committed`. */
  entry: number;
  /** The `entry` of the latest value that this owner has written to the register, or -1. */
  written: number;
  /** The group that has `value`. */
  group: number;
  /** The register is known not to exist, so a deletion needs no write. */
  isNew: boolean;
}

const PAGE_BYTES = 1 << 20;
/** With more keys than this outside the sorted ones, a query sorts again. */
const UNSORTED_MAX = 256;
/** The order is no longer maintained after this many keys without a query. */
const UNUSED_MAX = 4096;

export class UnappliedRows {
  readonly #rows = new Map<string, UnappliedRow>();
  /** It exists only while there are queries, and may contain keys that have been removed or added again. */
  #order: { sorted: string[]; added: string[] } | null = null;

  get(key: string): UnappliedRow | undefined {
    return this.#rows.get(key);
  }

  add(key: string, isNew: boolean): UnappliedRow {
    const row: UnappliedRow = { key, value: null, committed: undefined, entry: 0, written: -1, group: 0, isNew };
    this.#rows.set(key, row);
    if (this.#order !== null && this.#order.added.push(key) > UNUSED_MAX) this.#order = null;
    return row;
  }

  remove({ key }: UnappliedRow): void {
    this.#rows.delete(key);
    if (this.#rows.size === 0) this.#order = null;
  }

  page({ range, limit, isReverse, valueBytes }: Query, which: 'value' | 'committed'): Changes {
    const { sorted, added } = this.#ordered();
    const [from, to] = [indexOf(sorted, range.from), indexOf(sorted, range.to)];
    const keys = sorted.slice(from, to).concat(added.filter((key) => isInRange(key, range)));
    if (keys.length > to - from) keys.sort();
    if (isReverse === true) keys.reverse();
    const rows: Row<string | null>[] = [];
    let [count, bytes] = [0, 0];
    for (const [i, key] of keys.entries()) {
      const value = this.#rows.get(key)?.[which];
      if (value === undefined || key === keys[i - 1]) continue;
      const wanted = value === null ? null : value.slice(0, valueBytes);
      rows.push([key, wanted]);
      bytes += key.length + (wanted?.length ?? 0);
      if ((value !== null && ++count >= limit) || bytes > PAGE_BYTES) return { rows, last: key };
    }
    return { rows, last: null };
  }

  #ordered(): { sorted: string[]; added: string[] } {
    const order = this.#order;
    if (order !== null && order.added.length <= UNSORTED_MAX) return order;
    const keys = order === null ? [...this.#rows.keys()] : order.sorted.concat(order.added);
    const sorted = keys.sort().filter((key, i) => key !== keys[i - 1] && this.#rows.has(key));
    return (this.#order = { sorted, added: [] });
  }
}

/** The index of the first key that is at least `key`. */
export function indexOf(sorted: readonly string[], key: string): number {
  let [low, high] = [0, sorted.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if ((sorted[middle] as string) < key) low = middle + 1;
    else high = middle;
  }
  return low;
}
