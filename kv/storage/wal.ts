/**
 * The write-ahead log of a node, which all buckets share. Records that arrive while the disk is busy form the next
 * batch and share one sync (group commit). The I/O thread of the runtime does the writing.
 *
 * The first error ends the log. A failed sync is never retried, because the system may already have dropped the data
 * and would report success (Rebello et al., "Can Applications Recover from fsync Failures?", 2020).
 */
import type { Env, TimerHandle, WritableFile } from '../../runtime/index.ts';
import { frameOf } from './batches.ts';
import type { LogPosition, TableFiles } from './files.ts';
import { RecordWriter } from './records.ts';
import { withTimeout } from './timeout.ts';

const WATERMARK_MS = 100;
/** The timeout of a write is extended by one poll for every this many bytes. */
const BYTES_PER_POLL = 8 * 2 ** 20;

/** Where a log continues after a restart. */
export interface LogStart {
  readonly synced: LogPosition;
  /**
   * The last batch that recovery has read. Its sync may have failed, in which case it is readable only until the next
   * reboot. So it is written again.
   */
  readonly lastBatch: Uint8Array | null;
  /** The number of changes that the log has ever held, including those in `lastBatch`. */
  readonly changes: number;
}

export interface Segment {
  readonly number: number;
  readonly file: WritableFile;
}

export interface LogEvents {
  onWritten(bytes: number): void;
  /** The durable watermark has moved. */
  onWatermark(): void;
  onError(error: unknown): void;
}

export class WriteAheadLog {
  /** The records of the next batch. After writing to it, call `flushSoon`. */
  readonly records: RecordWriter = new RecordWriter();
  /** Records that may be lost. They go with the next batch and never cause one. */
  readonly hints: RecordWriter = new RecordWriter();
  /** The number of changes so far, which the writer of `records` increases. */
  changes: number;
  /** How many of them are known to be durable. */
  syncedChanges: number;
  readonly #files: TableFiles;
  readonly #env: Env;
  readonly #events: LogEvents;
  #segment: Segment;
  #synced: LogPosition;
  #waiting: (() => void)[] = [];
  /** The writes that have been started or scheduled, in order. It never rejects. */
  #work: Promise<void> = Promise.resolve();
  #isScheduled = false;
  #isWriting = false;
  #hasEnded = false;
  #watermark: string;
  #watermarkTimer: TimerHandle | null = null;

  /** The file of the watermark `start.synced` must exist. */
  constructor(files: TableFiles, segment: Segment, start: LogStart, env: Env, events: LogEvents) {
    this.#files = files;
    this.#segment = segment;
    this.#synced = start.synced;
    this.#watermark = files.watermark(start.synced);
    this.#env = env;
    this.#events = events;
    this.changes = start.changes;
    this.syncedChanges = start.lastBatch === null ? start.changes : 0;
    if (start.lastBatch === null) return;
    this.records.batch(start.lastBatch);
    this.flushSoon();
  }

  flushSoon(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#enqueue(async () => {
      // The callers that the previous batch has just answered add their next records in this turn.
      await new Promise<void>((resolve) => this.#env.endOfTurn(resolve));
      await this.#writeBatch();
    });
  }

  /** Calls back when all records so far would survive a power loss; never, if the log fails first. */
  whenSynced(callback: () => void): void {
    if (this.#hasEnded) return;
    if (!this.#isScheduled && !this.#isWriting) return callback();
    this.#waiting.push(callback);
    this.flushSoon();
  }

  /** Resolves when nothing more is written to the earlier segments. */
  async switchTo(segment: Segment): Promise<void> {
    let unused = segment;
    this.#enqueue(async () => void ([unused, this.#segment] = [this.#segment, segment]));
    await this.#work;
    await unused.file.close();
  }

  /** Writes what is left, unless the log has failed. It never rejects. */
  async close(): Promise<void> {
    this.#enqueue(() => this.#writeBatch());
    this.#enqueue(() => this.#moveWatermark());
    await this.#work;
    this.end();
    await this.#work;
    await this.#segment.file.close().catch(() => undefined);
  }

  /** Nothing more is written or acknowledged. */
  end(): void {
    this.#hasEnded = true;
    this.#watermarkTimer?.cancel();
  }

  #enqueue(work: () => Promise<void>): void {
    this.#work = this.#work.then(() => (this.#hasEnded ? undefined : work())).catch(this.#fail);
  }

  readonly #fail = (error: unknown): void => {
    if (this.#hasEnded) return;
    this.end();
    this.#events.onError(error);
  };

  async #writeBatch(): Promise<void> {
    const waiting = this.#waiting;
    this.#waiting = [];
    this.#isScheduled = false;
    if (this.records.size > 0) {
      this.#isWriting = true;
      await this.#append();
      this.#isWriting = false;
    }
    for (const callback of waiting) if (!this.#hasEnded) callback();
  }

  async #append(): Promise<void> {
    const { number, file } = this.#segment;
    const index = this.#synced.segment === number ? this.#synced.batches : 0;
    this.records.batch(this.hints.take());
    if (index === 0) this.records.after(this.#synced);
    const { changes } = this;
    this.records.changes(changes);
    const frame = frameOf(this.#files.segment(number), index, this.records.take());
    const written = file.write(frame).then(() => file.sync());
    // A hanging disk fails the log, but `close` still waits for the write, so that it cannot overlap with a recovery.
    withTimeout(written, this.#env, Math.floor(frame.length / BYTES_PER_POLL)).catch(this.#fail);
    await written;
    this.#synced = { segment: number, batches: index + 1 };
    this.syncedChanges = changes;
    this.#watermarkTimer ??= this.#env.setTimer(WATERMARK_MS, () => this.#enqueue(() => this.#moveWatermark()), true);
    this.#events.onWritten(frame.length);
  }

  /**
   * Advances the durable watermark to the last sync. A log that has lost its end looks like one whose last write was
   * torn. The watermark tells them apart. It is the name of an empty file, so it changes atomically and needs no sync.
   * It may lag, but it is never ahead.
   */
  async #moveWatermark(): Promise<void> {
    this.#watermarkTimer?.cancel();
    this.#watermarkTimer = null;
    const name = this.#files.watermark(this.#synced);
    if (name !== this.#watermark) await withTimeout(this.#files.directory.rename(this.#watermark, name), this.#env);
    this.#watermark = name;
    this.#events.onWatermark();
  }
}
