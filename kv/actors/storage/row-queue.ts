/** A queue of rows in the order of their times. Only its first rows are in memory, and only after they were needed. */
import assert from 'node:assert/strict';
import { rangeOfPrefix } from '../../order.ts';
import { numberAt, sortable } from '../../shards/bytes.ts';
import type { OwnedRows } from '../../shards/owned-rows.ts';
import type { RowPage } from '../../shards/pages.ts';
import type { QueueSummary } from './head.ts';

export interface Queued {
  readonly key: string;
  /** A system time. */
  readonly atMs: number;
  value: string;
  /** The row is durable with this group. */
  readonly group: number;
}

const LOADED_BYTES_MAX = 256 * 1024;
const ROW_BYTES = 128;

const sizeOf = ({ value }: Queued): number => ROW_BYTES + value.length;

export class RowQueue {
  readonly prefix: string;
  count: number;
  /** No row has an earlier time. It means nothing while the queue is empty. */
  firstMs: number;
  /** The first rows, without a gap. */
  loaded: Queued[] = [];
  /** Roughly the memory that they take. */
  bytes = 0;
  readonly #rows: OwnedRows;
  readonly #loadedMax: number;
  /** A read in flight, with the changes since it began. */
  #loading: { readonly changes: Map<string, Queued | null>; readonly done: Promise<void> } | null = null;

  constructor(rows: OwnedRows, prefix: string, loadedMax: number, [count, firstMs]: QueueSummary = [0, 0]) {
    this.#rows = rows;
    this.prefix = prefix;
    this.#loadedMax = loadedMax;
    this.count = count;
    this.firstMs = firstMs;
  }

  get summary(): QueueSummary {
    return [this.count, this.count === 0 ? 0 : this.firstMs];
  }

  /** The time of the first row, or Infinity. It may be too early until `load` has been called. */
  get dueMs(): number {
    return this.count === 0 ? Infinity : this.firstMs;
  }

  get isLoaded(): boolean {
    return this.loaded.length === this.count;
  }

  get isLoading(): boolean {
    return this.#loading !== null;
  }

  /** `name` orders the rows of one time. */
  keyOf(atMs: number, name: string): string {
    return this.prefix + sortable(atMs) + name;
  }

  timeIn(key: string): number {
    return numberAt(key, this.prefix.length);
  }

  /** The row must not exist. */
  add(atMs: number, name: string, value: string): void {
    const { loaded } = this;
    const row: Queued = { key: this.keyOf(atMs, name), atMs, value, group: this.#rows.group };
    this.#rows.set(row.key, value, true);
    this.#loading?.changes.set(row.key, row);
    this.firstMs = Math.min(this.dueMs, atMs);
    const place = loaded.findLastIndex(({ key }) => key < row.key) + 1;
    const hasNoGap = this.isLoaded || place < loaded.length;
    this.count += 1;
    if (!hasNoGap) return;
    loaded.splice(place, 0, row);
    this.bytes += sizeOf(row);
    const isFull = loaded.length > this.#loadedMax || (loaded.length > 1 && this.bytes > LOADED_BYTES_MAX);
    if (isFull && this.#loading === null) this.bytes -= sizeOf(loaded.pop() as Queued);
  }

  /** The row must exist. */
  replace(key: string, value: string): void {
    const row = this.loaded.find((one) => one.key === key);
    this.#rows.set(key, value);
    this.#loading?.changes.set(key, { key, atMs: this.timeIn(key), value, group: this.#rows.group });
    if (row === undefined) return;
    this.bytes += value.length - row.value.length;
    row.value = value;
  }

  /** The row must exist. */
  remove(key: string): void {
    const { loaded } = this;
    const place = loaded.findIndex((row) => row.key === key);
    this.#rows.set(key, null);
    this.#loading?.changes.set(key, null);
    this.count -= 1;
    if (place !== -1) this.bytes -= sizeOf((place === 0 ? loaded.shift() : loaded.splice(place, 1)[0]) as Queued);
    this.firstMs = loaded[0]?.atMs ?? this.firstMs;
  }

  /** Reads the rows that follow those in memory. It may find none although there are more. */
  load(): Promise<void> {
    if (this.#loading !== null) return this.#loading.done;
    const changes = new Map<string, Queued | null>();
    return (this.#loading = { changes, done: this.#read(changes) }).done;
  }

  async #read(changes: ReadonlyMap<string, Queued | null>): Promise<void> {
    const [group, before] = [this.#rows.latest, this.loaded.at(-1)?.key];
    const readFrom = (from: string): Promise<RowPage> =>
      this.#rows.page({ range: { from, to: rangeOfPrefix(this.prefix).to }, limit: this.#loadedMax });
    let page = await readFrom(before === undefined ? this.keyOf(this.firstMs, '') : `${before}\0`);
    while (page.rows.length === 0 && page.last !== null) page = await readFrom(`${page.last}\0`);
    const found = page.rows.map(([key, value]) => ({ key, atMs: this.timeIn(key), value, group }));
    const all = new Map<string, Queued | null>([...this.loaded, ...found].map((row) => [row.key, row]));
    for (const [key, row] of changes) all.set(key, row);
    const { last } = page;
    this.loaded = [...all.values()]
      .filter((row): row is Queued => row !== null && (last === null || row.key <= last))
      .sort((a, b) => (a.key < b.key ? -1 : 1));
    this.bytes = this.loaded.reduce((sum, row) => sum + sizeOf(row), 0);
    this.firstMs = this.loaded[0]?.atMs ?? this.firstMs;
    this.#loading = null;
    if (last === null) assert(this.isLoaded, 'The count of a queue differs from its rows.');
  }
}
