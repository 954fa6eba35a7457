/**
 * The rows of the shards that one host owns, with its commit loop. Changes take effect in memory at once, and join the
 * open _group_. A group becomes durable as a whole, and after all earlier groups.
 */
import assert from 'node:assert/strict';
import type { Env, TimerHandle } from '../../runtime/index.ts';
import { afterTurn } from '../../runtime/internal.ts';
import { Applier, type ApplierHost } from './applier.ts';
import { encodeCommit, SLOTS } from './log-format.ts';
import { withChanges, type Changes, type Query, type Row, type RowPage, type RowSource } from './pages.ts';
import type { LogStore, RedoLog } from './redo-log.ts';
import { StoredRows } from './stored-rows.ts';
import { UnappliedRows, type UnappliedRow } from './unapplied-rows.ts';

export interface RowStore extends LogStore {
  readonly env: Env;
  readonly voided: readonly string[];
  /** The rows must not be used any more. */
  fail(error: unknown): void;
}

interface Group {
  readonly rows: UnappliedRow[];
  /** The values of `rows` when the group was closed. */
  changes: readonly Row<string | null>[];
  readonly onDurable: (() => void)[];
  bytes: number;
}

/** A group of this size is closed at the end of the next transaction. */
const GROUP_BYTES = 512 * 1024;
/** A log without commits for this long is applied and emptied. */
const IDLE_MS = 5000;

const emptyGroup = (): Group => ({ rows: [], changes: [], onDurable: [], bytes: 0 });

export class OwnedRows implements RowSource, ApplierHost {
  /** The number of the open group, and of the last one that is durable. */
  group = 1;
  durable = 0;
  unappliedCount: number;
  /** Called when the open group is about to close. It may still get changes. */
  beforeClose: (() => void) | null = null;
  afterCommit: ((changes: readonly Row<string | null>[]) => void) | null = null;
  readonly #store: RowStore;
  readonly #log: RedoLog;
  readonly #stored: StoredRows;
  readonly #unapplied = new UnappliedRows();
  readonly #applier: Applier;
  /** The groups that are not durable. The last one is open. */
  readonly #groups: Group[] = [emptyGroup()];
  readonly #reads = new Set<Promise<unknown>>();
  #isCommitting = false;
  #idle: TimerHandle | null = null;

  /** The log must be open, and `inherited` must be applied before the first change. */
  constructor(store: RowStore, log: RedoLog, inherited: ReadonlyMap<string, string | null>) {
    this.#store = store;
    this.#log = log;
    this.#stored = new StoredRows(store.registers, store.type);
    this.#applier = new Applier(store, log, this.#stored, this);
    const entry = log.header.from;
    const rows = Array.from(inherited, ([key, value]) =>
      Object.assign(this.#unapplied.add(key, false), { value, committed: value, entry }),
    );
    this.unappliedCount = rows.length;
    this.#applier.add({ entry, next: log.next, bytes: 0, rows });
  }

  /** The group of the latest change. */
  get latest(): number {
    return this.#open.bytes > 0 ? this.group : this.group - 1;
  }

  /** It increases for as long as the store accepts writes. */
  get progress(): number {
    return this.#log.next + this.#log.header.batch;
  }

  /** Whether new work should wait for a commit. */
  get isBacklogged(): boolean {
    return this.#groups.length > 2;
  }

  /** The result is a promise only if the row has to be read. */
  get(key: string): string | null | Promise<string | null> {
    const row = this.#unapplied.get(key);
    return row === undefined ? this.#read(() => this.#stored.get(key, this.#store.voided)) : row.value;
  }

  /** The value of a row that has not been applied since its latest change, or undefined. */
  peek(key: string): string | null | undefined {
    return this.#unapplied.get(key)?.value;
  }

  /** The rows as they are at the call, however long it takes. */
  readonly page = (query: Query): Promise<RowPage> =>
    withChanges(query, [this.#unapplied.page(query, 'value')], (rest) =>
      this.#read(() => this.#stored.page(rest, this.#store.voided)),
    );

  /** What a reader on another thread must lay over the registers. */
  committedChanges(query: Query): Changes {
    return this.#unapplied.page(query, 'committed');
  }

  /** Null deletes the row. With `isNew`, the caller knows that it does not exist. */
  set(key: string, value: string | null, isNew = false): void {
    const row = this.#unapplied.get(key) ?? this.#unapplied.add(key, isNew);
    if (row.group !== this.group) this.#open.rows.push(row);
    row.group = this.group;
    row.value = value;
    this.reserve(key.length + (value?.length ?? 0));
  }

  /** Counts bytes that wait for the open group, and makes sure that it commits. */
  reserve(bytes: number): void {
    this.#open.bytes += bytes + 1;
    if (!this.#isCommitting) this.#commitAll().catch((error: unknown) => this.onError(error));
  }

  /** Must be called when the changes so far are consistent, so that a group stays small enough for the log. */
  endTransaction(): void {
    if (this.#open.bytes > GROUP_BYTES) this.#close();
  }

  /** Calls back when the group is durable, which may be at once. If the host ends first, it never does. */
  after(group: number, onDurable: () => void): void {
    if (group <= this.durable) return onDurable();
    (this.#groups[group - this.durable - 1] as Group).onDurable.push(onDurable);
    if (group === this.group) this.reserve(0);
  }

  /** Resolves when all changes so far are durable. */
  whenDurable(): Promise<void> {
    return new Promise((resolve) => this.after(this.latest, resolve));
  }

  /** Resolves when the registers have all changes so far, and the log no longer needs their entries. */
  async whenApplied(): Promise<void> {
    await this.whenDurable();
    await this.#applier.applyAll();
  }

  /** Applies all changes so far, and removes them from the log. */
  async clear(): Promise<void> {
    await this.whenDurable();
    await this.#applier.overwriteAll();
    await this.#log.clear();
    await this.whenDurable();
  }

  whenRead(): Promise<unknown> {
    return Promise.allSettled(this.#reads);
  }

  onApplied(row: UnappliedRow): void {
    row.committed = undefined;
    this.unappliedCount -= 1;
    if (row.group <= this.durable) this.#unapplied.remove(row);
  }

  onError(error: unknown): void {
    this.#store.fail(error);
  }

  get #open(): Group {
    return this.#groups[this.#groups.length - 1] as Group;
  }

  #read<T>(read: () => Promise<T>): Promise<T> {
    const reading = this.#store.persist(read);
    const forget = (): void => void this.#reads.delete(reading);
    this.#reads.add(reading);
    reading.then(forget, forget);
    return reading;
  }

  #close(): void {
    const group = this.#open;
    this.beforeClose?.();
    group.changes = group.rows.map((row) => [row.key, row.value]);
    this.#groups.push(emptyGroup());
    this.group += 1;
  }

  async #commitAll(): Promise<void> {
    const [groups, { env }] = [this.#groups, this.#store];
    this.#isCommitting = true;
    do {
      // The callers that have just been answered get their next calls into the same group.
      await afterTurn(env);
      if (groups.length === 1) this.#close();
      await this.#commit(groups[0] as Group);
    } while (groups.length > 1 || this.#open.bytes > 0);
    this.#isCommitting = false;
    if (this.#idle === null) this.#clearWhenIdle();
  }

  async #commit({ rows, changes, onDurable }: Group): Promise<void> {
    const [log, applier] = [this.#log, this.#applier];
    if (changes.length > 0) {
      const [entry, entries] = [log.next, encodeCommit(log.next, log.header.epoch, changes)];
      assert(entries.length <= SLOTS, 'A commit is larger than its log.');
      while (!applier.hasRoom(entries.length)) await applier.applyOlder();
      for (const one of entries) await log.append(one);
      this.#onCommitted(entry, rows, changes);
      applier.add({ entry, next: log.next, bytes: entries.reduce((sum, { length }) => sum + length, 0), rows });
    } else this.durable += 1;
    this.#groups.shift();
    for (const callback of onDurable) callback();
    this.afterCommit?.(changes);
  }

  #onCommitted(entry: number, rows: readonly UnappliedRow[], changes: readonly Row<string | null>[]): void {
    this.durable += 1;
    for (const [i, row] of rows.entries()) {
      if (row.committed === undefined) this.unappliedCount += 1;
      row.committed = (changes[i] as Row<string | null>)[1];
      row.entry = entry;
      if (row.committed === null && row.isNew) this.onApplied(row);
    }
  }

  #clearWhenIdle(): void {
    const { group } = this;
    const check = (): void => {
      this.#idle = null;
      if (group === this.group) this.clear().catch((error: unknown) => this.onError(error));
      else this.#clearWhenIdle();
    };
    this.#idle = this.#store.env.setTimer(IDLE_MS, check, true);
  }
}
