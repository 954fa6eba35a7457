/**
 * A node's copy of the store: its hard state and its tables, with the order in which they are opened, saved and
 * closed. The buckets of a thread use the replica that was opened last.
 */
import type { Env } from '../../runtime/index.ts';
import type { Scheduler } from '../../runtime/internal.ts';
import type { StateError } from '../errors.ts';
import type { MemberId, NodeName } from '../paxos/messages.ts';
import { randomId } from '../random-id.ts';
import { DataDirectory, placeOf, resetCommand } from './data-directory.ts';
import { storageError, unusable } from './error-messages.ts';
import type { TableFiles } from './files.ts';
import { createHardState, withoutTables, type HardState, type StorageKind } from './hard-state.ts';
import type { LogMark, LogReport } from './log-marks.ts';
import { Storage } from './storage.ts';
import { settlesInTime, withTimeout } from './timeout.ts';

const MARKS_SAVE_MS = 1000;

export interface ReplicaOptions {
  readonly name: NodeName;
  /** Null keeps the hard state in memory as well. */
  readonly dataDir: string | null;
  readonly storage: StorageKind;
  readonly env: Env;
  /** Other nodes take turns with this one in opening the directory. */
  readonly isLocal?: boolean | undefined;
  /** Called when `report` has grown, at most ten times a second. */
  readonly onSynced?: () => void;
}

/** What a thread remembers when the cluster service on it restarts. */
interface Slot {
  open: Replica | null;
  /** Resolves when the previous replica has released its files. */
  closed: Promise<void>;
  /** The hard state of a node without a data directory. */
  hard: HardState | null;
}

const slots: WeakMap<Scheduler, Slot> = new WeakMap();

/** The tables on this thread; null while there are none, as after a disk failure. */
export function storageAt(at: Scheduler): Storage | null {
  return slots.get(at)?.open?.storage ?? null;
}

/** The id of the data directory that is open on this thread, or null. */
export function memberIdAt(at: Scheduler): MemberId | null {
  return slots.get(at)?.open?.saved.id ?? null;
}

/** Resolves when the replica that was last closed on this thread has released its directory. */
export function replicaClosed(at: Scheduler): Promise<void> {
  return slots.get(at)?.closed ?? Promise.resolve();
}

export class Replica {
  storage: Storage | null = null;
  /** The hard state that was last saved. */
  saved: HardState;
  /** The marks of the members' logs. `keepMarks` saves them. */
  marks: readonly LogMark[] = [];
  readonly #options: ReplicaOptions;
  readonly #slot: Slot;
  readonly #directory: DataDirectory | null;
  /** Two queues, so that a long recovery does not delay a vote. Neither of them rejects. */
  #saving: Promise<unknown> = Promise.resolve();
  #opening: Promise<unknown> = Promise.resolve();
  /** Identifies the newest call of `openTables`. */
  #attempt = 0;
  #report: LogReport | null = null;
  #savedMarks: readonly LogMark[] = [];
  #marksDueMs = 0;
  /** The write of the marks that is in progress. It never rejects. */
  #savingMarks: Promise<void> | null = null;

  /** Locks the directory and loads the hard state. Rejects with a `StateError`. */
  static async open(at: Scheduler, options: ReplicaOptions): Promise<Replica> {
    const { name, dataDir, env, isLocal } = options;
    const slot = slots.get(at) ?? { open: null, closed: Promise.resolve(), hard: null };
    slots.set(at, slot);
    let directory: DataDirectory | null = null;
    try {
      await withTimeout(slot.closed, env);
      if (dataDir !== null) directory = await DataDirectory.open(dataDir, env, isLocal ? name : undefined);
      const file = directory === null ? null : await withTimeout(directory.load(), env);
      const found = directory === null ? slot.hard : (file?.value ?? null);
      let hard = hardStateAtStart(found, options);
      const place =
        dataDir === null || env.directory !== undefined ? undefined : await withTimeout(placeOf(dataDir), env);
      if (place !== undefined && place !== hard.place) hard = { ...hard, place };
      // The present format locks earlier releases out, before this one changes a key.
      if (directory !== null && (hard !== found || file?.isOutdated === true))
        await withTimeout(directory.save(hard), env);
      const replica = new Replica(options, slot, directory, hard);
      if (directory !== null && found !== null && !isLocal)
        replica.marks = replica.#savedMarks = await withTimeout(directory.loadMarks(), env);
      return (slot.open = replica);
    } catch (error) {
      if (directory !== null) await settlesInTime(directory.close(), env, 1);
      throw unusable(dataDir ?? 'memory', error);
    }
  }

  private constructor(options: ReplicaOptions, slot: Slot, directory: DataDirectory | null, hard: HardState) {
    this.#options = options;
    this.#slot = slot;
    this.#directory = directory;
    this.saved = hard;
    if (directory === null) slot.hard = hard;
  }

  /**
   * The length of the log that belongs to the saved hard state. It is null until that log has been opened, and if no
   * other member could make up for a loss.
   */
  get report(): LogReport | null {
    const [known, { generation, syncedEpoch, config }] = [this.#report, this.saved];
    if (known?.generation !== generation || config?.members.length === 1) return null;
    // The log of an unfinished state transfer may start over within its generation.
    const synced = syncedEpoch === 0 ? 0 : (this.storage?.syncedChanges ?? 0);
    if (synced > known.changes) this.#report = { ...known, changes: synced };
    return this.#report;
  }

  /** Saves the marks in the background, at intervals and when the replica is closed. */
  keepMarks(marks: readonly LogMark[]): void {
    this.marks = marks;
    const nowMs = this.#options.env.now();
    if (nowMs < this.#marksDueMs || this.#savingMarks !== null || marks === this.#savedMarks) return;
    this.#marksDueMs = nowMs + MARKS_SAVE_MS;
    this.#savingMarks = this.#saveMarks().then(() => void (this.#savingMarks = null));
  }

  /** A failure is left to the log to report, because no vote depends on the marks. */
  async #saveMarks(): Promise<void> {
    const { marks } = this;
    if (marks === this.#savedMarks || marks.length === 0) return;
    this.#savedMarks = marks;
    await this.#directory?.saveMarks(marks).catch(() => undefined);
  }

  /** Rejects with `state_unusable`. */
  async save(hard: HardState): Promise<void> {
    const directory = this.#directory;
    if (directory !== null) {
      const saving = this.#saving.then(() => directory.save(hard));
      this.#saving = saving.catch(() => undefined);
      await withTimeout(saving, this.#options.env).catch((error: unknown) => Promise.reject(this.#explain(error)));
    } else this.#slot.hard = hard;
    this.saved = hard;
  }

  /**
   * Closes the tables and opens those of the saved hard state: by recovery, or empty if it has none. Rejects with
   * `state_damaged` and `state_unusable`. Resolves to false if another call has superseded this one.
   */
  openTables(onError: (error: StateError) => void, onProgress: () => void = () => undefined): Promise<boolean> {
    this.closeTables();
    const attempt = this.#attempt;
    const { id, name, generation, syncedEpoch } = this.saved;
    const { env, onSynced } = this.#options;
    const options = { me: { id, name }, env, onProgress, onSynced };
    const opening = this.#opening.then(async () => {
      if (attempt !== this.#attempt) return false;
      const files = this.#files(generation);
      const all = { ...options, onError: (error: unknown) => onError(this.#explain(error)) };
      const isEmpty = files === null || syncedEpoch === 0;
      const storage = await (isEmpty ? Storage.create({ ...all, files }) : Storage.recover({ ...all, files }));
      if (attempt !== this.#attempt) return storage.close().then(() => false);
      this.storage = storage;
      if (storage.isDurable && (this.#report?.generation !== generation || this.#report.id !== id))
        this.#report = { id, run: randomId(env, 8), generation, found: storage.foundChanges, changes: 0 };
      return true;
    });
    this.#opening = opening.catch(() => undefined);
    return opening.catch((error: unknown) => attempt === this.#attempt && Promise.reject(this.#explain(error)));
  }

  /** Rejects with `state_unusable` if the directory has been removed or replaced. */
  async assertLocked(): Promise<void> {
    await this.#directory?.assertLocked();
  }

  /** The member stops voting at once. */
  closeTables(): void {
    this.#attempt += 1;
    this.#opening = Promise.all([this.#opening, this.storage?.close()]).then(() => undefined);
    this.storage = null;
  }

  /** Removes the files that a finished state transfer has replaced. If that fails, they only take up space. */
  removeOldTables(): void {
    const files = this.#files(this.saved.generation);
    this.#opening = this.#opening.then(() => files?.remove((_, isOwn) => !isOwn)).catch(() => undefined);
  }

  /** Releases the directory in the background; see `replicaClosed`. */
  close(): void {
    this.closeTables();
    if (this.#slot.open === this) this.#slot.open = null;
    const marksSaved = Promise.resolve(this.#savingMarks).then(() => this.#saveMarks());
    this.#slot.closed = Promise.all([this.#saving, this.#opening, marksSaved])
      .then(() => this.#directory?.close())
      .catch(() => undefined);
  }

  #files(generation: number): TableFiles | null {
    return this.#options.storage === 'disk' ? (this.#directory?.tableFiles(generation) ?? null) : null;
  }

  #explain(error: unknown): StateError {
    return unusable(this.#options.dataDir ?? 'memory', error);
  }
}

function hardStateAtStart(found: HardState | null, options: ReplicaOptions): HardState {
  const { name, dataDir, storage, env, isLocal } = options;
  if (found === null) return createHardState(randomId(env), name, storage);
  const directory = { path: dataDir ?? '', command: resetCommand(dataDir ?? '') };
  if (found.copyOf !== null) throw storageError('directory_copied', { ...directory, peer: found.copyOf });
  if (isLocal && (found.config?.size ?? 1) > 1) throw storageError('directory_of_cluster', { path: directory.path });
  if (found.storage === 'disk' && storage === 'memory' && found.syncedEpoch > 0)
    throw storageError('stored_on_disk', directory);
  const hard = found.storage === 'memory' ? withoutTables(found) : found;
  return hard.name === name && hard.storage === storage ? hard : { ...hard, name, storage };
}
