/**
 * The rows that have been applied. Each is a register with the stamp of the batch that wrote it (PROTOCOL.md, 11.5).
 */
import { HEAP_BYTES_MAX } from '../../runtime/internal.ts';
import type { Registers, RegisterState, Swapped } from '../backends/registers.ts';
import { sortable } from './bytes.ts';
import type { Query, Row, RowPage } from './pages.ts';
import { Table } from './table.ts';

export const ROWS = '$row';

const LOG_BYTES = 3;
export const STAMP_BYTES = 11;
/**
 * The versions of recent rows are remembered, so that their next writes do not conflict. With short keys, this size has
 * room for the heads of all actors that fit into memory.
 */
const VERSIONS_BYTES: number = HEAP_BYTES_MAX / 256;
const VERSION_BYTES = 96;

export function stampOf(log: number, batch: number): string {
  return sortable(log).slice(-LOG_BYTES) + sortable(batch);
}

/** A row with one of the `voided` stamps counts as missing. All operations reject with a `StoreError`. */
export class StoredRows {
  readonly #table: Table;
  #recent = new Map<string, number>();
  #older = new Map<string, number>();
  #recentBytes = 0;

  constructor(registers: Registers, type: string) {
    this.#table = new Table(registers, ROWS, type);
  }

  /** The version that the row had when this thread last saw it, or 0. */
  versionOf(key: string): number {
    return this.#recent.get(key) ?? this.#older.get(key) ?? 0;
  }

  async get(key: string, voided: readonly string[]): Promise<string | null> {
    return valueIn(await this.read(key), voided);
  }

  async read(key: string): Promise<RegisterState> {
    const state = await this.#table.registers.read(this.#table.registerOf(key));
    this.#remember(key, state);
    return state;
  }

  async page(query: Query, voided: readonly string[]): Promise<RowPage> {
    const page = await this.#table.page({ ...query, valueBytes: STAMP_BYTES + (query.valueBytes ?? Infinity) });
    const rows: Row[] = [];
    for (const [key, state] of page.rows) {
      const value = valueIn(state, voided);
      this.#remember(key, state);
      if (value !== null) rows.push([key, value]);
    }
    return { rows, last: page.last };
  }

  async swap(key: string, version: number, stamp: string, value: string | null): Promise<Swapped> {
    const bytes = value === null ? null : stamp + value;
    const swapped = await this.#table.registers.swap(this.#table.registerOf(key), version, bytes);
    this.#remember(key, swapped.current);
    return swapped;
  }

  #remember(key: string, { bytes, version }: RegisterState): void {
    if (bytes === null) return void (this.#recent.delete(key), this.#older.delete(key));
    if (this.#recentBytes > VERSIONS_BYTES)
      [this.#older, this.#recent, this.#recentBytes] = [this.#recent, new Map(), 0];
    const { size } = this.#recent;
    if (this.#recent.set(key, version).size > size) this.#recentBytes += VERSION_BYTES + key.length;
  }
}

function valueIn({ bytes }: RegisterState, voided: readonly string[]): string | null {
  return bytes === null || voided.includes(bytes.slice(0, STAMP_BYTES)) ? null : bytes.slice(STAMP_BYTES);
}
