/**
 * What an instance sends to the database in one round trip, and what it gets back. An exchange commits a batch of
 * conditional writes, tells their followers, and then reads. procedure.ts implements it.
 *
 * Batches of different instances commit in parallel, and these rules keep that safe:
 *
 * 1. A batch locks its rows in the order of their ids, so two batches cannot deadlock.
 * 2. A condition is checked again when its row is locked.
 * 3. A write takes its version from the sequence after it has locked the row. A deleted register keeps its row for
 *    longer than a batch can run, so a version that was taken for a missing row is not overtaken either.
 *    A batch is rolled back if a reset has raised the versions while it ran.
 * 4. A batch commits only if it directly follows the last batch of its writer.
 * 5. Other tools may drop or reset the sequence at any moment. So a version is also above that of its row and of the
 *    last deletion, and a batch that finds the sequence behind raises the base.
 */
import type { KeyRange, SortKey } from '../../order.ts';
import type { RegisterKey } from '../registers.ts';
import type { Topic } from '../subscriptions.ts';

/** Times of the database are in microseconds. Tombstones, hints and silent followers are purged at this age. */
export const RETENTION: number = 60_000_000;
export const WRITER_RETENTION: number = 600_000_000;
/** After a change of the server, versions jump this far ahead of its clock, which may be behind the old server's. */
export const CLOCK_SKEW: number = 60_000_000;
/** The most writes, the most reads, and the most rows of one page in an exchange. */
export const ROWS_MAX = 500;
/** The most batches whose hints one exchange fetches. */
export const HINTED_BATCHES_MAX = 50;

export interface Write {
  readonly id: SortKey;
  readonly key: RegisterKey;
  /** Null deletes the register. */
  readonly bytes: string | null;
  /** The version of a swap. An overwrite has `-1 - tagMax`. */
  readonly expected: number;
  /** The time from which a page with `dueByMs` has the register. Without it, no such page has it. */
  readonly dueMs?: number | undefined;
}

/** A writer has a random id, and numbers its batches from 1. */
export interface WriterPosition {
  readonly id: string;
  readonly batch: number;
}

/**
 * The database records the outcome of a writer's last batch. So after a lost reply the writer sends the same number as
 * a resolution. That either returns the outcome of the original, or ensures that the original is never applied.
 */
export interface Batch {
  readonly writer: WriterPosition;
  /** In the order of their ids, which differ. The first batch of a writer has none. */
  readonly writes: readonly Write[];
  /** The writes are not applied, but their outcome is reported. */
  readonly isResolution: boolean;
  /** The epoch in which the writes were computed. In another epoch, they are all rejected. */
  readonly epoch: number;
  readonly notifies: boolean;
  /** The number of versions to leave unused before the writes. */
  readonly skipped: number;
  /** Purges what has expired, beginning with the deletions after this version. */
  readonly purgeAfter: number | null;
}

export interface PageRequest {
  readonly range: KeyRange;
  readonly limit: number;
  readonly valueBytes: number;
  readonly isReverse: boolean;
  readonly dueByMs?: number | undefined;
}

export interface FollowChange {
  /** Whether the database does not know the follower yet. */
  readonly isNew: boolean;
  readonly added: readonly Topic[];
  readonly removed: readonly Topic[];
}

/** Datagrams for the follower of a key. */
export interface Post {
  readonly to: SortKey;
  readonly datagrams: readonly string[];
}

export interface Exchange {
  /** The random id under which the instance follows registers. */
  readonly follower: string;
  /** The last confirmed batch of each writer of the instance. */
  readonly writers: readonly WriterPosition[];
  /** Tells all instances that the database has lost writes, unless the generation has already changed. */
  readonly reset: { readonly generation: number; readonly versionMin: number } | null;
  readonly batch: Batch | null;
  /** It commits before the reads. A later write is then either read or hinted. */
  readonly follows: FollowChange | null;
  readonly reads: readonly SortKey[];
  readonly pages: readonly PageRequest[];
  /** Takes the hints that were left for the follower after this time. */
  readonly hintsAfter: number | null;
  readonly posts?: readonly Post[];
}

export interface Row {
  readonly key: RegisterKey;
  readonly version: number;
  /** The version of the bytes that this row has replaced. It is 0 if there were none. */
  readonly previous: number;
  /** Null in a tombstone. Undefined if it was left out because the reply is large. */
  readonly bytes: string | null | undefined;
}

/** The latest restart, failover or restore of the server. It is recorded before the first write that follows it. */
export interface ServerChange {
  /** All versions since the change are higher. The epoch before the first change is 0. */
  readonly epoch: number;
  readonly sinceChangeMs: number;
  /** The time since the latest change that was not a clean restart. */
  readonly sinceRecoveryMs: number;
}

/** It is read after the rows of a reply. */
export interface StoreState {
  readonly clock: number;
  /** It is 0 if the namespace does not exist. */
  readonly generation: number;
  /** Null if the server has changed, and no write has recorded that yet. */
  readonly change: ServerChange | null;
  /** The highest version that the server had at its latest change. */
  readonly versionBefore: number;
  /** The last batch of each of `Exchange.writers`, or 0 if it has none from that position on. */
  readonly batches: readonly number[];
}

export interface Outcome {
  /** For each write its version, or 0 if it was rejected. */
  readonly versions: readonly number[];
  readonly previous: readonly number[];
  /** The rows of the rejected writes. */
  readonly conflicts: readonly Row[];
}

export interface Hints {
  /** False if the database has forgotten what the follower follows. */
  readonly isFollowing: boolean;
  readonly hasMore: boolean;
  /** The current rows of the hinted registers. */
  readonly rows: readonly Row[];
  readonly datagrams: readonly string[];
}

export interface Reply {
  readonly state: StoreState;
  /** Null if the database has not recorded the batch. */
  readonly outcome: Outcome | null;
  readonly purged: { readonly after: number; readonly hasMore: boolean } | null;
  /** The rows that exist for `reads`. */
  readonly rows: readonly Row[];
  /** Each in key order, and without tombstones. */
  readonly pages: readonly (readonly Row[])[];
  readonly hints: Hints | null;
}

/**
 * The part of an exchange that the server has refused. After `batch`, the batch has been rolled back.
 * `background` is what follows the commit and can be left out: hints, follows, datagrams and the purge.
 */
export type Part = 'batch' | 'background' | 'other';

/** The server has answered with an error that an immediate retry would get again. */
export class Refused extends Error {
  readonly part: Part;
  readonly reason: Error;

  constructor(part: Part, reason: Error) {
    super(reason.message);
    this.part = part;
    this.reason = reason;
  }
}

export interface Connection {
  /** Calls must not overlap. After a rejection other than `Refused`, the connection must be replaced. */
  exchange(exchange: Exchange): Promise<Reply>;
  /** Whether the server is known to have ended the connection since the last exchange. */
  isBroken?(): boolean;
  close(): void;
}

/** `onHinted` is called when a hint has been left for the follower, unless a pooler is in between. */
export type Connect = (listener: { readonly follower: string; onHinted(): void } | null) => Connection;
