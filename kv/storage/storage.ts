/**
 * The tables of a member, one per bucket. They live on the thread of the cluster service. A node with memory storage
 * has the same tables without a journal.
 *
 * Invariants:
 *
 * - A `whenSynced` callback runs only when all earlier changes would survive a power loss.
 * - All tables adopt a configuration in the same step, and only after the hard state that contains it is durable.
 * - After the first failure, no table votes and nothing more is acknowledged.
 */
import type { Env } from '../../runtime/index.ts';
import { KeyMap } from '../key-map.ts';
import type { Key, Member } from '../paxos/messages.ts';
import { lowWaterAfterLoss } from '../paxos/transfer.ts';
import type { TableFiles } from './files.ts';
import { destroyedEpoch, type ClusterConfig } from './hard-state.ts';
import { Journal } from './journal.ts';
import type { TableRecord } from './records.ts';
import { NOTHING_RECOVERED, recover, type Recovered } from './recovery.ts';
import { Table } from './table.ts';

/** While more than this many bytes wait for the disk, the member accepts no new values. */
const PENDING_BYTES_MAX = 256 * 2 ** 20;

/** The keys that have changed, by bucket. */
export type Changes = Map<string, Map<Key, true>>;

export interface StorageOptions {
  readonly me: Member;
  readonly env: Env;
  /** Null keeps the tables in memory only. */
  readonly files: TableFiles | null;
  /** Called once if the storage fails. It has stopped voting by then, and must be closed. */
  readonly onError: (error: unknown) => void;
  readonly onProgress?: () => void;
  /** Called shortly after changes have been synced, at most ten times a second. */
  readonly onSynced?: (() => void) | undefined;
  /** For tests: the least amount of obsolete data that starts a compaction. */
  readonly wasteBytesMin?: number;
}

export class Storage {
  /** Every changed key is added to each of these, for the nodes that are copying the tables (PROTOCOL.md, 7.9). */
  readonly trackers: Set<Changes> = new Set();
  /** While a snapshot is in this set, the member accepts no values (PROTOCOL.md, 12). */
  readonly holds: Set<object> = new Set();
  /** The number of changes that the log held when it was opened. */
  foundChanges = 0;
  readonly #options: StorageOptions;
  readonly #tables: Map<string, Table> = new Map();
  #journal: Journal | null = null;
  #config: ClusterConfig | null = null;
  #syncedEpoch = 0;
  #isOpen = true;

  /** Starts with no tables, and removes any files of the same generation. */
  static async create(options: StorageOptions): Promise<Storage> {
    await options.files?.remove((_, isOwnGeneration) => isOwnGeneration);
    return new Storage(options).#open(NOTHING_RECOVERED);
  }

  /** Rejects with `state_damaged` if the files are incomplete or corrupt, and with errors of the file system. */
  static async recover(options: StorageOptions & { readonly files: TableFiles }): Promise<Storage> {
    const { files, me, env, onProgress = () => undefined } = options;
    return new Storage(options).#open(await recover(files, me, env, onProgress));
  }

  private constructor(options: StorageOptions) {
    this.#options = options;
  }

  async #open(recovered: Recovered): Promise<this> {
    const { files, env, wasteBytesMin, onSynced: onWatermark = () => undefined } = this.#options;
    if (files === null) return this;
    const onError = (error: unknown): void => this.fail(error);
    this.#journal = await Journal.open({ files, env, wasteBytesMin, onError, onWatermark }, recovered);
    this.foundChanges = recovered.changes;
    for (const table of recovered.tables) {
      // A bucket that was destroyed and used again has two tables until the next compaction.
      this.#destroy(table.info.bucket);
      this.#tables.set(table.info.bucket, table);
    }
    return this;
  }

  /** The epoch that the tables have adopted; 0 before the first `adopt`, and after a failure or `close`. */
  get epoch(): number {
    return this.#isOpen ? (this.#config?.epoch ?? 0) : 0;
  }

  get isDurable(): boolean {
    return this.#journal !== null;
  }

  get pendingBytes(): number {
    return this.#journal?.pendingBytes ?? 0;
  }

  get syncedChanges(): number {
    return this.#journal?.syncedChanges ?? 0;
  }

  get isOverloaded(): boolean {
    return this.pendingBytes > PENDING_BYTES_MAX;
  }

  get isAccepting(): boolean {
    return this.holds.size === 0 && !this.isOverloaded;
  }

  get tables(): ReadonlyMap<string, Table> {
    return this.#tables;
  }

  /**
   * Returns a bucket's table, creating it if necessary. Null before the first `adopt`, and after a failure or `close`.
   */
  tableOf(bucket: string): Table | null {
    const config = this.#config;
    if (config === null || !this.#isOpen) return null;
    const known = this.#tables.get(bucket);
    if (known !== undefined) return known;
    const id = this.#journal?.takeTableId() ?? 0;
    const table = new Table({ id, bucket, createdEpoch: config.epoch }, this.#options.me);
    table.adopt(config, this.#syncedEpoch);
    table.acceptor.lowWater = lowWaterAfterLoss(Math.max(config.resetEpoch, destroyedEpoch(config, bucket)));
    this.#tables.set(bucket, table);
    this.#journal?.add(table);
    this.record(table, { kind: 'lowWater', lowWater: table.acceptor.lowWater, clock: 0 });
    return table;
  }

  /** Seals all tables at once (PROTOCOL.md, 7.3). Both arguments must already be durable in the hard state. */
  adopt(config: ClusterConfig, syncedEpoch: number): void {
    if (!this.#isOpen || (config === this.#config && syncedEpoch === this.#syncedEpoch)) return;
    this.#config = config;
    this.#syncedEpoch = syncedEpoch;
    for (const { bucket, epoch } of config.destroyed) {
      if ((this.#tables.get(bucket)?.info.createdEpoch ?? Infinity) < epoch) this.#destroy(bucket);
    }
    for (const table of this.#tables.values()) table.adopt(config, syncedEpoch);
  }

  /** Logs a change that has just been made to a table. */
  record(table: Table, record: TableRecord): void {
    if (!this.#isOpen) return;
    this.#journal?.record(table, record);
    if (this.trackers.size === 0 || (record.kind !== 'entry' && record.kind !== 'purged')) return;
    const { bucket } = table.info;
    for (const changes of this.trackers) {
      const keys = changes.get(bucket) ?? new KeyMap<true>();
      changes.set(bucket, keys.set(record.key, true));
    }
  }

  /** Calls back when all changes so far would survive a power loss; never, if the storage fails first. */
  whenSynced(callback: () => void): void {
    if (!this.#isOpen) return;
    if (this.#journal === null) callback();
    else this.#journal.whenSynced(callback);
  }

  /** Stops voting, because the disk has failed or a table cannot be trusted any more. */
  fail(error: unknown): void {
    if (!this.#isOpen) return;
    this.#retire();
    this.#options.onError(error);
  }

  /** Stops voting at once. Resolves when no file operation is in progress any more, and never rejects. */
  async close(): Promise<void> {
    this.#retire();
    await this.#journal?.close();
  }

  #retire(): void {
    this.#isOpen = false;
    for (const table of this.#tables.values()) table.retire();
  }

  #destroy(bucket: string): void {
    const table = this.#tables.get(bucket);
    if (table === undefined) return;
    table.retire();
    this.#tables.delete(bucket);
    this.#journal?.destroy(table);
  }
}
