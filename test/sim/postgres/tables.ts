/**
 * An in-memory model of the SQL in kv/backends/postgres/sql.ts, for one namespace. Unlike the SQL, it does not omit
 * large values. tables.int.test.ts compares the two.
 */
import {
  RETENTION,
  ROWS_MAX,
  type Batch,
  type Exchange,
  type Reply,
  type Write,
} from '../../../kv/backends/postgres/exchange.ts';

interface StoredRow {
  readonly key: string;
  readonly version: number;
  readonly value: string | null;
}

export class Tables {
  readonly registers: Map<string, StoredRow> = new Map();
  counter = 0;
  generation = 0;
  readonly #writers = new Map<string, { batch: number; counter: number; versions: number[] }>();

  /** Runs the transaction of an exchange. `clock` is in microseconds. */
  commit({ writer, reset, batch }: Exchange, clock: number): void {
    if (this.generation === 0 && (batch ?? reset) !== null) this.counter = this.generation = clock;
    if (reset !== null) this.counter = Math.max(this.counter, reset.counterMin, clock) + 1;
    if (reset?.generation === this.generation) this.generation = this.counter;
    if (batch?.purges === true) this.#purge();
    if (batch !== null) this.#apply(writer, batch, clock);
  }

  /** Runs the query that follows the transaction. */
  select({ writer, batch, reads, page, feed }: Exchange): Reply {
    const { batch: lastBatch = 0, versions = [] } = this.#writers.get(writer) ?? {};
    const rejected = (batch?.writes ?? []).filter((_, i) => !versions[i]).map(({ key }) => key);
    const all = [...this.registers.values()];
    const isOnPage = ({ key, value }: StoredRow): boolean =>
      page !== null && value !== null && key.startsWith(page.prefix) && key > page.cursor;
    const isInFeed = ({ key, version }: StoredRow): boolean =>
      feed !== null && version > feed.afterVersion && feed.prefixes.some((prefix) => key.startsWith(prefix));
    const listed = all.filter(isOnPage).sort((a, b) => (a.key < b.key ? -1 : 1));
    const changed = all.filter(isInFeed).sort((a, b) => a.version - b.version);
    return {
      counter: this.counter,
      generation: this.generation,
      lastBatch,
      versions,
      rows: [...rejected, ...reads].flatMap((key) => this.registers.get(key) ?? []),
      page: listed.slice(0, ROWS_MAX).map((row) => ({ ...row, cursor: row.key })),
      feed: changed.slice(0, ROWS_MAX),
    };
  }

  #purge(): void {
    const horizon = this.counter - RETENTION;
    for (const [id, { counter }] of this.#writers) if (counter < horizon) this.#writers.delete(id);
    for (const { key, value, version } of this.registers.values())
      if (value === null && version < horizon) this.registers.delete(key);
  }

  #apply(writer: string, { number, writes, counterMin }: Batch, clock: number): void {
    if (this.counter < counterMin || (this.#writers.get(writer)?.batch ?? 0) !== number - 1) return;
    const first = Math.max(this.counter, clock);
    const versions = writes.map((write, i) => (this.#isAsExpected(write) ? first + i + 1 : 0));
    for (const [i, { key, value }] of writes.entries())
      if (versions[i]) this.registers.set(key, { key, version: first + i + 1, value });
    this.counter = first + writes.length;
    this.#writers.set(writer, { batch: number, counter: first, versions });
  }

  #isAsExpected({ key, expected }: Write): boolean {
    const { value, version } = this.registers.get(key) ?? { value: null, version: this.counter - RETENTION };
    return expected.value === null ? value === null && version <= expected.version : version === expected.version;
  }
}
