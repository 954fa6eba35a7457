/**
 * Writes the rows of a log's older entries to their registers, so that the log can use their slots again. A row that
 * keeps changing moves on to newer entries, and is not written (PROTOCOL.md, 11.4).
 */
import { SLOTS } from './log-format.ts';
import type { LogStore, RedoLog } from './redo-log.ts';
import type { StoredRows } from './stored-rows.ts';
import type { UnappliedRow } from './unapplied-rows.ts';

/** The entries of one commit. */
export interface Commit {
  readonly entry: number;
  readonly next: number;
  readonly bytes: number;
  rows: readonly UnappliedRow[];
}

export interface ApplierHost {
  /** The number of committed rows that are not in their registers. */
  readonly unappliedCount: number;
  /** Resolves when the reads that have begun are over. A read must see the rows as they were when it began. */
  whenRead(): Promise<unknown>;
  /** The register of the row has its committed value. */
  onApplied(row: UnappliedRow): void;
  onError(error: unknown): void;
}

interface Write {
  readonly row: UnappliedRow;
  readonly entry: number;
  readonly value: string | null;
  readonly version: number;
}

/** A log with more entries or bytes than this is applied until it has only `KEPT` of them. */
const ENTRIES_DUE: number = (3 * SLOTS) / 4;
const BYTES_DUE: number = 4 << 20;
const KEPT = 0.7;
/** Commits wait while the log is larger. This bounds the time of a takeover, and the memory of a host. */
const BYTES_MAX: number = 8 << 20;
const ROWS_MAX = 8000;
const ROWS_PER_BATCH = 1000;
const BYTES_PER_BATCH: number = 2 << 20;
/** The store queues operations beyond its own limit, and a commit would wait behind all of them. */
const WRITES_AT_ONCE = 128;

export class Applier {
  readonly #store: LogStore;
  readonly #log: RedoLog;
  readonly #stored: StoredRows;
  readonly #host: ApplierHost;
  /** The commits that may have unapplied rows, oldest first. */
  readonly #commits: Commit[] = [];
  #bytes = 0;
  /** The entry that follows the last whole commit. */
  #end = 0;
  /** The rows of the commits before this entry are to be applied. */
  #until = 0;
  /** The rows of the commits before this entry are written even if they have changed again. */
  #overwriteUntil = 0;
  #isRunning = false;
  #waiting: (() => void)[] = [];

  constructor(store: LogStore, log: RedoLog, stored: StoredRows, host: ApplierHost) {
    this.#store = store;
    this.#log = log;
    this.#stored = stored;
    this.#host = host;
  }

  /** Whether a commit of this many entries may begin. */
  hasRoom(entries: number): boolean {
    return this.#log.freeSlots >= entries && this.#bytes <= BYTES_MAX && this.#host.unappliedCount <= ROWS_MAX;
  }

  add(commit: Commit): void {
    this.#commits.push(commit);
    this.#bytes += commit.bytes;
    this.#end = commit.next;
    const first = (this.#commits[0] as Commit).entry;
    const isDue =
      commit.next - first > ENTRIES_DUE || this.#bytes > BYTES_DUE || this.#host.unappliedCount > ROWS_MAX / 2;
    if (isDue && !this.#isRunning) void this.applyOlder();
  }

  /** Resolves when the header has been written next. */
  applyOlder(): Promise<void> {
    let bytes = 0;
    const isOlder = (commit: Commit): boolean =>
      (bytes += commit.bytes) > KEPT * BYTES_DUE || this.#end - commit.entry > KEPT * ENTRIES_DUE;
    const older = this.#commits.findLast(isOlder) ?? this.#commits[Math.floor((1 - KEPT) * this.#commits.length)];
    return this.#applyUntil(older?.next ?? this.#end);
  }

  /** Resolves when all commits so far have been applied, and the header says so. */
  async applyAll(): Promise<void> {
    for (const end = this.#end; this.#log.header.from < end;) await this.#applyUntil(end);
  }

  /**
   * Like `applyAll`, but no register then has a value from before these commits. `applyAll` alone would leave one:
   *
   * 1. A commit erases an actor, whose head is in a register.
   * 2. A later commit changes the head again, so the row moves on to that entry and is not written.
   */
  overwriteAll(): Promise<void> {
    this.#overwriteUntil = this.#end;
    return this.applyAll();
  }

  #applyUntil(entry: number): Promise<void> {
    this.#until = Math.max(this.#until, entry);
    const written = new Promise<void>((resolve) => this.#waiting.push(resolve));
    if (!this.#isRunning) this.#run().catch((error: unknown) => this.#host.onError(error));
    return written;
  }

  async #run(): Promise<void> {
    const log = this.#log;
    this.#isRunning = true;
    while (log.header.isApplying || this.#waiting.length > 0) {
      // The versions must be chosen before the announcement, which proves that no successor has written them.
      const batch = this.#nextBatch();
      await Promise.all([log.announce(this.#commits[0]?.entry ?? this.#end, batch.length > 0), this.#host.whenRead()]);
      for (const resolve of this.#waiting.splice(0)) resolve();
      const [{ stamp }, writes] = [log, batch.values()];
      const writeNext = async (): Promise<void> => {
        for (const write of writes) await this.#write(write, stamp);
      };
      await Promise.all(batch.slice(0, WRITES_AT_ONCE).map(writeNext));
    }
    this.#isRunning = false;
  }

  /** Also forgets the commits that have no unapplied rows. */
  #nextBatch(): Write[] {
    const commits = this.#commits;
    const batch: Write[] = [];
    const chosen = new Set<UnappliedRow>();
    let bytes = 0;
    for (const commit of commits) {
      const { entry } = commit;
      if (entry >= this.#until || batch.length === ROWS_PER_BATCH || bytes > BYTES_PER_BATCH) break;
      const isDue = (row: UnappliedRow): boolean =>
        row.entry === entry || (entry < this.#overwriteUntil && row.written < entry);
      commit.rows = commit.rows.filter((row) => row.committed !== undefined && isDue(row));
      for (const row of commit.rows.slice(0, ROWS_PER_BATCH - batch.length)) {
        if (chosen.has(row)) continue;
        if (row.entry !== entry) chosen.add(row);
        const value = row.committed as string | null;
        row.isNew = false;
        batch.push({ row, entry: row.entry, value, version: this.#stored.versionOf(row.key) });
        if ((bytes += value?.length ?? 0) > BYTES_PER_BATCH) break;
      }
    }
    while (commits[0]?.rows.length === 0) this.#bytes -= (commits.shift() as Commit).bytes;
    return batch;
  }

  /** A write that does not succeed has still found the version for the next batch. */
  async #write({ row, entry, value, version }: Write, stamp: string): Promise<void> {
    const [store, stored] = [this.#store, this.#stored];
    const isApplied =
      value === null && version === 0
        ? (await store.persist(() => stored.read(row.key))).bytes === null
        : (await store.persist(() => stored.swap(row.key, version, stamp, value))).isWritten;
    if (isApplied) row.written = entry;
    if (isApplied && row.entry === entry) this.#host.onApplied(row);
  }
}
