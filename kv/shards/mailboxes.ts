/**
 * The mailboxes of a type's shards, into which any thread can write while no host runs. An entry is a register that is
 * created once and deleted once (PROTOCOL.md, 11.17).
 */
import type { ListedRegister, RegisterKey, Registers } from '../backends/registers.ts';
import { ALL_KEYS, rangeOfPrefix } from '../order.ts';
import { numberAt, sortable } from './bytes.ts';
import type { Row } from './pages.ts';
import { Table } from './table.ts';

export const MAILBOXES = '$mailbox';

const ENTRIES_PER_PAGE = 256;

export type Entry = Row<ListedRegister>;

/** All operations reject with a `StoreError`. */
export class Mailboxes {
  readonly #table: Table;

  constructor(registers: Registers, type: string) {
    this.#table = new Table(registers, MAILBOXES, type);
  }

  /** The entries of a shard are taken in the order of their names. */
  registerOf(shard: number, name: string): RegisterKey {
    return this.#table.registerOf(sortable(shard) + name);
  }

  async add(shard: number, name: string, bytes: string): Promise<void> {
    await this.#table.registers.swap(this.registerOf(shard, name), 0, bytes);
  }

  async remove([, { key, version }]: Entry): Promise<void> {
    await this.#table.registers.swap(key, version, null);
  }

  async shardsWithEntries(): Promise<number[]> {
    const shards = new Set<number>();
    for (let range = ALL_KEYS; ;) {
      const { rows, last } = await this.#table.page({ range, limit: ENTRIES_PER_PAGE, valueBytes: 0 });
      for (const [key] of rows) shards.add(numberAt(key, 0));
      if (last === null) return [...shards];
      range = { from: sortable(numberAt(last, 0) + 1), to: range.to };
    }
  }

  /** Null stands for all shards. */
  async *entriesOf(shard: number | null): AsyncGenerator<Entry, void> {
    for (let range = shard === null ? ALL_KEYS : rangeOfPrefix(sortable(shard)); ;) {
      const { rows, last } = await this.#table.page({ range, limit: ENTRIES_PER_PAGE });
      yield* rows;
      if (last === null) return;
      range = { from: `${last}\0`, to: range.to };
    }
  }

  /**
   * The first entries of a shard, and whether they are all that existed at the call. A listing is not a snapshot, so it
   * can miss an entry and contain a later one of the same sender. An entry is therefore taken only from a listing that
   * began after the entry was known to exist.
   */
  async next(shard: number): Promise<{ entries: readonly Entry[]; isAll: boolean }> {
    const query = { range: rangeOfPrefix(sortable(shard)), limit: ENTRIES_PER_PAGE };
    const first = await this.#table.page({ ...query, valueBytes: 0 });
    if (first.rows.length === 0) return { entries: [], isAll: true };
    const known = new Set(first.rows.map(([key]) => key));
    const { rows } = await this.#table.page(query);
    const unknown = rows.findIndex(([key]) => !known.has(key));
    const entries = unknown === -1 ? rows : rows.slice(0, unknown);
    return { entries, isAll: first.last === null && entries.length === known.size };
  }
}
