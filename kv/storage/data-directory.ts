/**
 * The data directory of a node. One OS process at a time has it open, because two would vote twice.
 *
 *   hard-state      the member's id, its configuration and its vote (hard-state.ts)
 *   log-marks       how far the logs of the members have been seen to reach (log-marks.ts)
 *   lock-*          the socket of the process that has it open (directory-lock.ts)
 *   cookie          in local mode, the cookie of the processes that share it (cookie-file.ts)
 *   buckets/        the tables (files.ts)
 */
import { join } from 'node:path';
import type { Env, Directory } from '../../runtime/index.ts';
import { io, makeDirectory, openDirectory, realEnv, syncDirectory } from '../../runtime/internal.ts';
import { DirectoryInUse, lockDirectory, type DirectoryLock } from './directory-lock.ts';
import { storageError, unusable } from './error-messages.ts';
import { generationOf, TableFiles } from './files.ts';
import type { HardState } from './hard-state.ts';
import { readJson, writeJson, type JsonFile } from './json-file.ts';
import type { LogMark } from './log-marks.ts';
import { withTimeout } from './timeout.ts';

const HARD_STATE = 'hard-state';
const LOG_MARKS = 'log-marks';
const TABLES = 'buckets';
/** Extends the disk timeout while locking, because the previous OS process may still be exiting. */
const LOCK_POLLS = 10;

export class DataDirectory {
  readonly path: string;
  readonly #env: Env;
  readonly #directory: Directory;
  readonly #lock: DirectoryLock | null;

  /** Creates the directory if it is missing. Rejects with `state_in_use` and `state_unusable`. See `lockDirectory`. */
  static async open(path: string, env: Env, holder?: string): Promise<DataDirectory> {
    // A simulated disk has only one user.
    return new DataDirectory(path, env, env.directory === undefined ? await lock(path, holder) : null);
  }

  private constructor(path: string, env: Env, held: DirectoryLock | null) {
    this.path = path;
    this.#env = env;
    this.#directory = directoryAt(path, env);
    this.#lock = held;
  }

  tableFiles(generation: number): TableFiles {
    return new TableFiles(directoryAt(join(this.path, TABLES), this.#env), generation);
  }

  /**
   * Reads the hard state, or returns null for a new directory. Rejects with `state_damaged`, `state_foreign` and errors
   * of the file system.
   */
  async load(): Promise<JsonFile<HardState> | null> {
    const names = await this.#directory.list();
    if (names.includes(HARD_STATE)) {
      // The previous process may have been killed between the rename and the sync.
      await this.#directory.sync();
      return readJson(this.#directory, HARD_STATE);
    }
    if ((await tableFilesIn(this.path, this.#env)).length === 0) return null;
    throw storageError('hard_state_missing', { path: join(this.path, HARD_STATE), command: resetCommand(this.path) });
  }

  /** Calls must not overlap. After a failure, the directory has either the old or the new state. */
  async save(hard: HardState): Promise<void> {
    // A file that is written to an empty mount point is hidden when the volume returns, and the node would vote twice.
    await this.assertLocked();
    await writeJson(this.#directory, HARD_STATE, hard);
  }

  /** The list is empty if the file is missing or corrupt. The peers then send their marks. */
  async loadMarks(): Promise<readonly LogMark[]> {
    return (await readJson<readonly LogMark[]>(this.#directory, LOG_MARKS).catch(() => null))?.value ?? [];
  }

  /** Calls must not overlap. The file is not synced, because that would delay the votes of this node. */
  async saveMarks(marks: readonly LogMark[]): Promise<void> {
    await this.assertLocked();
    await writeJson(this.#directory, LOG_MARKS, marks, false);
  }

  /** Rejects with `state_unusable` if the path no longer leads to the directory that was locked. */
  async assertLocked(): Promise<void> {
    if (this.#lock !== null && !(await this.#lock.isHeld())) throw storageError('directory_gone', { path: this.path });
  }

  async close(): Promise<void> {
    await this.#lock?.release();
  }
}

/**
 * Identifies a directory on this machine. The result is the same under every path and after a rename, and differs for a
 * copy. It may change with a reboot.
 */
export async function placeOf(path: string): Promise<string> {
  const { dev, ino } = await io.statExactly(path);
  return `${dev}:${ino}`;
}

function directoryAt(path: string, env: Env): Directory {
  return env.directory?.(path) ?? openDirectory(path, () => env.now());
}

async function tableFilesIn(path: string, env: Env): Promise<string[]> {
  return (await directoryAt(join(path, TABLES), env).list()).filter((name) => generationOf(name) !== null);
}

async function lock(path: string, holder?: string): Promise<DirectoryLock> {
  try {
    await withTimeout(makeDirectory(path), realEnv);
    const locked = lockDirectory(path, holder);
    return await withTimeout(locked, realEnv, LOCK_POLLS).catch((error: unknown) => {
      locked.then((late) => late.release()).catch(() => undefined);
      throw error;
    });
  } catch (error) {
    if (error instanceof DirectoryInUse) throw storageError('directory_in_use', { path, pid: error.pid });
    throw unusable(path, error);
  }
}

/** The command that empties the directory, quoted for a shell. */
export function resetCommand(path: string): string {
  const quoted = /^[\w@%/.-]+$/.test(path) ? path : `'${path.replaceAll("'", "'\\''")}'`;
  return `quorate reset --data-dir ${quoted}`;
}

export interface DirectoryContents {
  /** The node that opened it last; null if the hard state is missing or unreadable. */
  readonly node: string | null;
  /** Whether that node opened it in another place. If the node is still running, it runs on the original. */
  readonly isRelocated: boolean;
  /** Whether it may hold keys. */
  readonly hasData: boolean;
  /** Whether it has the format of an earlier release. Opening it locks that release out. */
  readonly isOutdated: boolean;
}

/**
 * Describes the contents of a data directory, or returns null if it holds no state of a node. It also works while the
 * node runs. Rejects with `state_unusable`.
 */
export async function inspectDataDirectory(path: string): Promise<DirectoryContents | null> {
  try {
    const directory = directoryAt(path, realEnv);
    const hasTables = (await tableFilesIn(path, realEnv)).length > 0;
    if (!hasTables && !(await directory.list()).includes(HARD_STATE)) return null;
    const { value: hard, isOutdated = false } =
      (await readJson<HardState>(directory, HARD_STATE).catch(() => null)) ?? {};
    // A node that has never been a member has only empty table files.
    const isUnused = hard?.syncedEpoch === 0 && hard.generation === 1;
    const isRelocated = hard?.place !== undefined && hard.place !== (await placeOf(path));
    return { node: hard?.name ?? null, isRelocated, hasData: hasTables && !isUnused, isOutdated };
  } catch (error) {
    throw unusable(path, error);
  }
}

/**
 * Deletes the keys and the cluster membership in the data directories of stopped nodes. Other files stay. It locks all
 * of the directories first, so it deletes nothing if it rejects with `state_in_use`. It also rejects with
 * `state_unusable`.
 */
export async function resetDataDirectories(paths: readonly string[]): Promise<void> {
  const locks = await Promise.allSettled(paths.map((path) => lock(path)));
  try {
    for (const one of locks) if (one.status === 'rejected') throw one.reason;
    for (const path of paths) await removeState(path).catch((error: unknown) => Promise.reject(unusable(path, error)));
  } finally {
    for (const one of locks) if (one.status === 'fulfilled') await one.value.release();
  }
}

/**
 * Deletes the hard state and the tables. If the deletion is interrupted, the node refuses to start until it has been
 * repeated.
 */
async function removeState(path: string): Promise<void> {
  const tables = await tableFilesIn(path, realEnv);
  for (const name of [HARD_STATE, LOG_MARKS].flatMap((one) => [one, `${one}.new`])) await io.remove(join(path, name));
  await syncDirectory(path);
  for (const name of tables) await io.remove(join(path, TABLES, name));
  await io.rmdir(join(path, TABLES)).catch(() => undefined);
}
