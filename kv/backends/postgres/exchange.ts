/**
 * What an instance sends to the database in one round trip, and what it gets back. An exchange first commits a batch of
 * conditional writes, and then reads from one snapshot. sql.ts implements it in SQL.
 *
 * Each namespace has a counter that gives every write its version. A batch locks the counter, so versions become
 * visible in their order, and "all rows above a version" is a complete feed of changes. The counter also keeps up with
 * the database's clock in microseconds, so that versions continue above the lost ones after a restore.
 */
import type { RegisterKey } from '../registers.ts';

/** Tombstones and idle writers are deleted when the counter is this far ahead of them, which is about ten minutes. */
export const RETENTION: number = 600_000_000;
/** The most rows in a page or in the feed. */
export const ROWS_MAX = 500;

/** A register as it was read. Values are encoded terms, one character per byte. */
export interface Snapshot {
  /** Null if the register does not exist. */
  readonly value: string | null;
  /** The version of the value. If there is no value, this is the counter at the time of the read. */
  readonly version: number;
}

export interface Write {
  readonly key: RegisterKey;
  /** Null deletes the register. */
  readonly value: string | null;
  /** The write is rejected if the register has been written since this snapshot. */
  readonly expected: Snapshot;
}

/**
 * The database applies a batch only if it directly follows the writer's last one, and records its outcome. So after a
 * lost reply the writer sends the same number without writes. That either returns the outcome of the original batch,
 * or ensures that the original is never applied.
 */
export interface Batch {
  readonly number: number;
  /** At most one write for each key. */
  readonly writes: readonly Write[];
  /** The highest counter that the writer has seen. The batch is not applied if the counter is lower. */
  readonly counterMin: number;
  /** Wakes the instances that follow keys which overlap with this prefix. */
  readonly notifies: RegisterKey | null;
  readonly purges: boolean;
}

export interface Exchange {
  /** The random id of the instance's session. */
  readonly writer: string;
  /** Tells all instances that the database has lost writes, unless the generation has already changed. */
  readonly reset: { readonly generation: number; readonly counterMin: number } | null;
  readonly batch: Batch | null;
  readonly reads: readonly RegisterKey[];
  /** The cursor is that of the last row of the previous page, or empty. */
  readonly page: { readonly prefix: RegisterKey; readonly cursor: string } | null;
  readonly feed: { readonly prefixes: readonly RegisterKey[]; readonly afterVersion: number } | null;
}

export interface Row {
  readonly key: RegisterKey;
  readonly version: number;
  /** Null in a tombstone. Undefined if it was left out because the reply is large. */
  readonly value: string | null | undefined;
}

export interface Reply {
  /** This and `generation` are 0 before the first batch of the namespace. */
  readonly counter: number;
  readonly generation: number;
  /** The writer's last batch, or 0. `versions` has an element for each of its writes, which is 0 if it was rejected. */
  readonly lastBatch: number;
  readonly versions: readonly number[];
  /** The rows that exist for `reads` and for the rejected writes. */
  readonly rows: readonly Row[];
  /** The requested page, without tombstones. */
  readonly page: readonly (Row & { readonly cursor: string })[];
  /** The changed rows, in the order of their versions. */
  readonly feed: readonly Row[];
}

export interface Connection {
  /** Calls must not overlap. After a rejection, the connection must be replaced. */
  exchange(exchange: Exchange, timeoutMs: number): Promise<Reply>;
  close(): void;
}

/** `onNotify` gets the `notifies` of other writers, or some of them. Connecting is part of the first exchange. */
export type Connect = (onNotify: (prefix: RegisterKey) => void) => Connection;
