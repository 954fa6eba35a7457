/** Rebuilds a member's tables from its checkpoints and its write-ahead log. */
import type { Env } from '../../runtime/index.ts';
import { afterTurn } from '../../runtime/internal.ts';
import type { Member } from '../paxos/messages.ts';
import { readBatches, type End } from './batches.ts';
import { storageError } from './error-messages.ts';
import type { LogPosition, Manifest, TableFiles, TableInfo } from './files.ts';
import { readJson } from './json-file.ts';
import { readRecords, type Replay, type TableRecord } from './records.ts';
import { Table } from './table.ts';
import type { LogStart } from './wal.ts';

const TURN_MS = 20;

export interface Recovered extends LogStart {
  readonly manifest: Manifest;
  readonly tables: readonly Table[];
  readonly logBytes: number;
  /** The tables that have records in the log. */
  readonly dirty: ReadonlySet<Table>;
}

export const NOTHING_RECOVERED: Recovered = {
  manifest: { firstSegment: 1, lastSegment: 0, nextTableId: 1, checkpoints: [] },
  tables: [],
  logBytes: 0,
  dirty: new Set(),
  synced: { segment: 0, batches: 0 },
  lastBatch: null,
  changes: 0,
};

/**
 * Rejects with `state_damaged` if anything that was synced is missing or corrupt. Any other error says nothing about
 * the files. `onProgress` is called regularly.
 */
export async function recover(files: TableFiles, me: Member, env: Env, onProgress: () => void): Promise<Recovered> {
  const { directory } = files;
  const names = await directory.list();
  const assertExists = (name: string): void => {
    if (!names.includes(name)) throw storageError('file_missing', { path: `${directory.path}/${name}` });
  };
  assertExists(files.manifest);
  const { value: manifest } = await readJson<Manifest>(directory, files.manifest);
  files.listedIn(manifest).forEach(assertExists);
  const recovery = new Recovery(files, me, env, onProgress);
  for (const checkpoint of manifest.checkpoints) await recovery.readCheckpoint(checkpoint);
  return recovery.readLog(
    manifest,
    names.flatMap((name) => files.watermarkIn(name) ?? []),
  );
}

class Recovery implements Replay {
  readonly #files: TableFiles;
  readonly #me: Member;
  readonly #env: Env;
  readonly #onProgress: () => void;
  readonly #tables: Map<number, Table> = new Map();
  readonly #dirty: Set<Table> = new Set();
  /** Positions up to which the log is known to have been synced. */
  readonly #synced: LogPosition[] = [];
  #changes = 0;
  #hasEnded = false;
  #pausedAtMs = 0;

  constructor(files: TableFiles, me: Member, env: Env, onProgress: () => void) {
    this.#files = files;
    this.#me = me;
    this.#env = env;
    this.#onProgress = onProgress;
  }

  create(info: TableInfo): void {
    if (this.#tables.has(info.id)) return;
    const table = new Table(info, this.#me);
    this.#tables.set(info.id, table);
    this.#dirty.add(table);
  }

  record(id: number, record: TableRecord): void {
    const table = this.#tables.get(id);
    // The log may still have records of a table that was destroyed before the last checkpoints.
    if (table === undefined) return;
    table.replay(record);
    this.#dirty.add(table);
  }

  after(position: LogPosition): void {
    this.#synced.push(position);
  }

  changes(count: number): void {
    this.#changes = count;
  }

  end(): void {
    this.#hasEnded = true;
  }

  async readCheckpoint(checkpoint: Manifest['checkpoints'][number]): Promise<void> {
    const name = this.#files.checkpoint(checkpoint);
    this.#hasEnded = false;
    const { end } = await this.#read(name);
    const table = this.#tables.get(checkpoint.table);
    if (end !== 'whole' || !this.#hasEnded || table === undefined) throw this.#corrupt(name);
    table.checkpoint = { segment: checkpoint.segment, bytes: table.acceptor.keys.bytes };
    this.#dirty.delete(table);
  }

  async readLog(manifest: Manifest, watermarks: readonly LogPosition[]): Promise<Recovered> {
    const batchesIn = new Map<number, number>();
    let start: Omit<LogStart, 'changes'> = NOTHING_RECOVERED;
    let logBytes = 0;
    for (let segment = manifest.firstSegment; segment <= manifest.lastSegment; segment++) {
      const { end, size, batches, lastBatch } = await this.#read(this.#files.segment(segment));
      if (end === 'damaged') throw this.#corrupt(this.#files.segment(segment));
      if (lastBatch !== null) start = { synced: { segment, batches: batches - 1 }, lastBatch };
      batchesIn.set(segment, batches);
      logBytes += size;
    }
    for (const { segment, batches } of [...this.#synced, ...watermarks]) {
      const isShort = segment >= manifest.firstSegment && (batchesIn.get(segment) ?? 0) < batches;
      if (isShort) throw this.#corrupt(this.#files.segment(segment));
    }
    const nextTableId = Math.max(manifest.nextTableId, ...[...this.#tables.keys()].map((id) => id + 1));
    const tables = [...this.#tables.values()].sort((a, b) => a.info.id - b.info.id);
    const { synced, lastBatch } = start;
    const changes = Math.max(this.#changes, manifest.changes ?? 0);
    return { synced, lastBatch, changes, manifest: { ...manifest, nextTableId }, tables, logBytes, dirty: this.#dirty };
  }

  async #read(name: string): Promise<{ end: End; size: number; batches: number; lastBatch: Uint8Array | null }> {
    const file = await this.#files.directory.open(name);
    let batches = 0;
    let lastBatch: Uint8Array | null = null;
    const take = async (content: Uint8Array): Promise<void> => {
      readRecords(content, this);
      batches += 1;
      lastBatch = content;
      await this.#pause();
    };
    const end = await readBatches(name, file, take).finally(() => file.close());
    return { end, size: file.size, batches, lastBatch };
  }

  /** Yields to the event loop at intervals, because this thread also serves the node's connections. */
  async #pause(): Promise<void> {
    if (this.#env.now() - this.#pausedAtMs < TURN_MS) return;
    this.#onProgress();
    await afterTurn(this.#env);
    this.#pausedAtMs = this.#env.now();
  }

  #corrupt(name: string): Error {
    return storageError('file_corrupt', { path: `${this.#files.directory.path}/${name}` });
  }
}
