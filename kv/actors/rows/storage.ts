/** The rows of one actor's collections, and snapshots of them for read-only methods. */
import {
  NO_ROWS,
  pageOfMap,
  withChanges,
  type Query,
  type Row,
  type RowPage,
  type RowSource,
} from '../../shards/pages.ts';
import type { ActorRecord } from '../storage/record.ts';
import { storagePrefix } from '../storage/row-keys.ts';

/** The rows of a source whose keys begin with a prefix, without that prefix. */
export function rowsBelow(source: RowSource, prefix: string): RowSource {
  return {
    get: (key) => source.get(prefix + key),
    async page(query) {
      const range = { from: prefix + query.range.from, to: prefix + query.range.to };
      const { rows, last } = await source.page({ ...query, range });
      return {
        rows: rows.map(([key, value]) => [key.slice(prefix.length), value]),
        last: last?.slice(prefix.length) ?? null,
      };
    },
  };
}

const EMPTY: RowSource = { get: () => null, page: () => Promise.resolve(NO_ROWS) };

/** The rows as they were at one moment: the present ones, with the former values of those that have changed since. */
export class RowSnapshot implements RowSource {
  readonly generation: number;
  readonly #present: RowSource;
  readonly #former = new Map<string, string | null | Promise<string | null>>();

  constructor(present: RowSource, generation: number) {
    this.#present = present;
    this.generation = generation;
  }

  get(key: string): string | null | Promise<string | null> {
    const former = this.#former.get(key);
    return former === undefined ? this.#present.get(key) : former;
  }

  readonly page = async (query: Query): Promise<RowPage> => {
    const former = pageOfMap(this.#former, query).rows.map(async ([key, value]): Promise<Row<string | null>> => [
      key,
      await value,
    ]);
    const [page, rows] = await Promise.all([this.#present.page(query), Promise.all(former)]);
    return withChanges(query, [{ rows, last: null }], () => Promise.resolve(page));
  };

  /** Must be called before a row changes. */
  keep(key: string, read: () => string | null | Promise<string | null>): void {
    if (this.#present !== EMPTY && !this.#former.has(key)) this.#former.set(key, read());
  }
}

export class Storage {
  readonly snapshots: Set<RowSnapshot> = new Set();
  readonly #record: ActorRecord;

  constructor(record: ActorRecord) {
    this.#record = record;
  }

  get present(): RowSource {
    return this.#record.notes.rowWrites === undefined ? EMPTY : rowsBelow(this.#record.rows, this.#prefix);
  }

  /** Whether a read-only method still sees rows that `destroy` has dropped. */
  get hasOldSnapshots(): boolean {
    return [...this.snapshots].some(({ generation }) => generation < this.#generation);
  }

  /** The snapshot must be deleted from `snapshots` when it is no longer used. */
  snapshot(): RowSnapshot {
    const snapshot = new RowSnapshot(this.present, this.#generation);
    this.snapshots.add(snapshot);
    return snapshot;
  }

  /** Applies the changes of one call. `touch` must follow. */
  write(changes: ReadonlyMap<string, string | null>): void {
    const [{ rows, notes }, prefix] = [this.#record, this.#prefix];
    const snapshots = [...this.snapshots].filter(({ generation }) => generation === this.#generation);
    for (const [key, value] of changes) {
      let former: string | null | Promise<string | null> | undefined;
      for (const snapshot of snapshots) snapshot.keep(key, () => (former ??= rows.get(prefix + key)));
      rows.set(prefix + key, value, notes.rowWrites === undefined);
    }
    notes.rowWrites = (notes.rowWrites ?? 0) + 1;
  }

  get #generation(): number {
    return this.#record.notes.generation ?? 0;
  }

  get #prefix(): string {
    return storagePrefix(this.#record.tag, this.#generation);
  }
}
