/**
 * Makes a member's tables durable: it appends their changes to the write-ahead log, and replaces the log with
 * checkpoints when it contains too much that is obsolete. The manifest is the commit point of both.
 */
import type { Env } from '../../runtime/index.ts';
import { writeCheckpoint } from './checkpoint.ts';
import type { Manifest, TableFiles } from './files.ts';
import { writeJson } from './json-file.ts';
import type { TableRecord } from './records.ts';
import type { Recovered } from './recovery.ts';
import type { Table } from './table.ts';
import { WriteAheadLog, type Segment } from './wal.ts';

/** Compaction starts when the obsolete bytes exceed both this size and this share of the tables to be written. */
const WASTE_BYTES_MIN = 4 * 2 ** 20;
const WASTE_SHARE = 0.5;
/** Compaction also starts at this number of segments, because each restart adds one. */
const SEGMENTS_MAX = 16;

export interface JournalOptions {
  readonly files: TableFiles;
  readonly env: Env;
  /** Called once, for the first I/O error. Nothing is written or acknowledged after it. */
  readonly onError: (error: unknown) => void;
  readonly onWatermark: () => void;
  readonly wasteBytesMin?: number | undefined;
}

export class Journal {
  readonly #options: JournalOptions;
  readonly #log: WriteAheadLog;
  readonly #tables: Set<Table>;
  /** The tables that have changed since their last checkpoint. */
  readonly #dirty: Set<Table>;
  readonly #ended: AbortController = new AbortController();
  #manifest: Manifest;
  #nextTableId: number;
  #logBytes: number;
  /** The files still contain a table that has been destroyed. */
  #hasDestroyed = false;
  #compaction: Promise<void> | null = null;

  /** Continues after a recovery, always in a new segment: the end of the previous one may be torn. */
  static async open(options: JournalOptions, recovered: Recovered): Promise<Journal> {
    const { files } = options;
    const watermark = files.watermark(recovered.synced);
    await (await files.directory.create(watermark)).close();
    await files.remove((name) => name !== watermark && files.watermarkIn(name) !== null);
    const [segment, manifest] = await startSegment(files, recovered.manifest);
    return new Journal(options, { ...recovered, manifest }, segment);
  }

  private constructor(options: JournalOptions, recovered: Recovered, segment: Segment) {
    this.#options = options;
    this.#manifest = recovered.manifest;
    this.#nextTableId = recovered.manifest.nextTableId;
    this.#tables = new Set(recovered.tables);
    this.#dirty = new Set(recovered.dirty);
    this.#logBytes = recovered.logBytes;
    this.#log = new WriteAheadLog(options.files, segment, recovered, options.env, {
      onError: (error) => this.#fail(error),
      onWatermark: options.onWatermark,
      onWritten: (bytes) => {
        this.#logBytes += bytes;
        this.#compactIfDue();
      },
    });
  }

  /** The bytes that wait for the disk. */
  get pendingBytes(): number {
    return this.#log.records.size;
  }

  get syncedChanges(): number {
    return this.#log.syncedChanges;
  }

  takeTableId(): number {
    return this.#nextTableId++;
  }

  add(table: Table): void {
    this.#tables.add(table);
    this.#dirty.add(table);
    this.#log.records.create(table.info);
    this.#log.flushSoon();
  }

  /**
   * Removes a table. This needs no log record, because after a restart the configuration still shows that the table was
   * destroyed.
   */
  destroy(table: Table): void {
    this.#tables.delete(table);
    this.#dirty.delete(table);
    this.#hasDestroyed = true;
    this.#compactIfDue();
  }

  record(table: Table, record: TableRecord): void {
    if (!this.#tables.has(table)) return;
    this.#dirty.add(table);
    if (record.kind === 'chosen') return this.#log.hints.record(table.info.id, record);
    this.#log.records.record(table.info.id, record);
    this.#log.changes += 1;
    this.#log.flushSoon();
  }

  whenSynced(callback: () => void): void {
    this.#log.whenSynced(callback);
  }

  /** Resolves when no file operation is in progress any more. It never rejects. */
  async close(): Promise<void> {
    this.#ended.abort();
    await this.#compaction;
    await this.#log.close();
  }

  #fail(error: unknown): void {
    if (this.#ended.signal.aborted) return;
    this.#ended.abort();
    this.#log.end();
    this.#options.onError(error);
  }

  #compactIfDue(): void {
    if (this.#compaction !== null || this.#ended.signal.aborted || !this.#isWasteful()) return;
    this.#compaction = this.#compact()
      .catch((error: unknown) => this.#fail(error))
      .then(() => {
        this.#compaction = null;
        this.#compactIfDue();
      });
  }

  /** A log of new keys contains little that a checkpoint could leave out, however long it is. */
  #isWasteful(): boolean {
    if (this.#hasDestroyed || this.#manifest.lastSegment - this.#manifest.firstSegment >= SEGMENTS_MAX) return true;
    let [storedBytes, liveBytes] = [this.#logBytes, 0];
    for (const { checkpoint, acceptor } of this.#dirty) {
      storedBytes += checkpoint?.bytes ?? 0;
      liveBytes += acceptor.keys.bytes;
    }
    return storedBytes - liveBytes > Math.max(this.#options.wasteBytesMin ?? WASTE_BYTES_MIN, WASTE_SHARE * liveBytes);
  }

  async #compact(): Promise<void> {
    const { files } = this.#options;
    const { signal } = this.#ended;
    const [segment, before] = await startSegment(files, this.#manifest);
    await this.#log.switchTo(segment);
    this.#logBytes = 0;
    this.#hasDestroyed = false;
    const checkpoints: Manifest['checkpoints'][number][] = [];
    for (const table of [...this.#tables]) {
      if (signal.aborted) return;
      if (this.#dirty.delete(table)) {
        table.checkpoint = { segment: segment.number, bytes: table.acceptor.keys.bytes };
        const name = files.checkpoint({ table: table.info.id, segment: segment.number });
        await writeCheckpoint(files.directory, name, table, { signal, logBytes: () => this.#logBytes });
      }
      if (table.checkpoint !== null) checkpoints.push({ table: table.info.id, segment: table.checkpoint.segment });
    }
    if (signal.aborted) return;
    const counts = { nextTableId: this.#nextTableId, changes: this.#log.syncedChanges };
    this.#manifest = { ...before, ...counts, firstSegment: segment.number, checkpoints };
    await commit(files, this.#manifest);
  }
}

async function startSegment(files: TableFiles, before: Manifest): Promise<readonly [Segment, Manifest]> {
  const number = before.lastSegment + 1;
  const manifest = { ...before, lastSegment: number };
  const file = await files.directory.create(files.segment(number), true);
  try {
    await commit(files, manifest);
  } catch (error) {
    await file.close();
    throw error;
  }
  return [{ number, file }, manifest];
}

/** Replaces the manifest, and removes the checkpoints and segments that it does not list. */
async function commit(files: TableFiles, manifest: Manifest): Promise<void> {
  // Otherwise a power loss could leave the new manifest without the names of the files that it lists.
  await files.directory.sync();
  await writeJson(files.directory, files.manifest, manifest);
  const listed = new Set([files.manifest, ...files.listedIn(manifest)]);
  await files.remove((name, isOwn) => isOwn && !listed.has(name) && files.watermarkIn(name) === null);
}
