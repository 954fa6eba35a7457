/**
 * A node's copy of the store: its hard state and its tables, with the order in which they are opened, saved and
 * closed. The buckets of a thread use the replica that was opened last.
 */
import type { Env } from '../../runtime/index.ts';
import type { Scheduler } from '../../runtime/internal.ts';
import type { StateError } from '../errors.ts';
import type { MemberId, NodeName } from '../paxos/messages.ts';
import { randomId } from '../random-id.ts';
import { DataDirectory, resetCommand } from './data-directory.ts';
import { storageError, unusable } from './error-messages.ts';
import type { TableFiles } from './files.ts';
import { createHardState, withoutTables, type HardState, type StorageKind } from './hard-state.ts';
import { Storage } from './storage.ts';
import { settlesInTime, withTimeout } from './timeout.ts';

export interface ReplicaOptions {
  readonly name: NodeName;
  /** Null keeps the hard state in memory as well. */
  readonly dataDir: string | null;
  readonly storage: StorageKind;
  readonly env: Env;
  /** Other nodes take turns with this one in opening the directory. */
  readonly isLocal?: boolean | undefined;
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
  readonly #options: ReplicaOptions;
  readonly #slot: Slot;
  readonly #directory: DataDirectory | null;
  /** Two queues, so that a long recovery does not delay a vote. Neither of them rejects. */
  #saving: Promise<unknown> = Promise.resolve();
  #opening: Promise<unknown> = Promise.resolve();
  /** Identifies the newest call of `openTables`. */
  #attempt = 0;

  /** Locks the directory and loads the hard state. Rejects with a `StateError`. */
  static async open(at: Scheduler, options: ReplicaOptions): Promise<Replica> {
    const { name, dataDir, env, isLocal } = options;
    const slot = slots.get(at) ?? { open: null, closed: Promise.resolve(), hard: null };
    slots.set(at, slot);
    let directory: DataDirectory | null = null;
    try {
      await withTimeout(slot.closed, env);
      if (dataDir !== null) directory = await DataDirectory.open(dataDir, env, isLocal ? name : undefined);
      const found = directory === null ? slot.hard : await withTimeout(directory.load(), env);
      const hard = hardStateAtStart(found, options);
      if (directory !== null && hard !== found) await withTimeout(directory.save(hard), env);
      return (slot.open = new Replica(options, slot, directory, hard));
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
    const options = { me: { id, name }, env: this.#options.env, onProgress };
    const opening = this.#opening.then(async () => {
      if (attempt !== this.#attempt) return false;
      const files = this.#files(generation);
      const all = { ...options, onError: (error: unknown) => onError(this.#explain(error)) };
      const isEmpty = files === null || syncedEpoch === 0;
      const storage = await (isEmpty ? Storage.create({ ...all, files }) : Storage.recover({ ...all, files }));
      if (attempt === this.#attempt) this.storage = storage;
      else await storage.close();
      return attempt === this.#attempt;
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
    this.#slot.closed = Promise.all([this.#saving, this.#opening])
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
