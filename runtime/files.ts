/**
 * Directories of files that must survive a power loss. This is the real implementation; a simulation provides its own
 * through `Env`.
 *
 * Real files use the I/O thread, which runs one call at a time. Only file contents are read on libuv's pool, so that
 * loading a large checkpoint does not delay a log sync.
 */
import { constants } from 'node:fs';
import { open, type FileHandle } from 'node:fs/promises';
import { constants as system } from 'node:os';
import { dirname, join } from 'node:path';
import { hasCode } from './errors.ts';
import { io, type IoFile } from './io/io.ts';

/** A file that is open for appending. */
export interface WritableFile {
  /** Appends the bytes. They survive a power loss only after `sync` has resolved. */
  write(bytes: Uint8Array): Promise<void>;
  /** Makes all written bytes durable, like `fdatasync`. */
  sync(): Promise<void>;
  /** Closes the file. It does not imply `sync`. */
  close(): Promise<void>;
}

/** A file that is open for reading. */
export interface ReadableFile {
  /** The size in bytes when the file was opened. */
  readonly size: number;
  /** Reads `length` bytes at the offset `position`. Returns fewer bytes if the file ends first. */
  read(position: number, length: number): Promise<Uint8Array>;
  /** Closes the file. */
  close(): Promise<void>;
}

/**
 * A file system directory for durable data, as returned by `Env.directory`. The methods reject with the error codes of
 * `node:fs`, such as `ENOENT` and `ENOSPC`.
 */
export interface Directory {
  /** The path of the directory, for use in messages. */
  readonly path: string;
  /** Lists the file names. The list is empty if the directory does not exist. */
  list(): Promise<readonly string[]>;
  /**
   * Creates or replaces a file. The first call also creates the directory. With `isLog`, each write is synced, and the
   * file may be padded with zeros at its end.
   */
  create(name: string, isLog?: boolean): Promise<WritableFile>;
  /** Opens an existing file for reading. */
  open(name: string): Promise<ReadableFile>;
  /** Renames a file, and replaces any file that has the new name. */
  rename(from: string, to: string): Promise<void>;
  /** Deletes a file if it exists. */
  remove(name: string): Promise<void>;
  /** Makes the creation, renaming and removal of files durable. */
  sync(): Promise<void>;
}

/** Opens a directory of the real file system. `now` is a monotonic clock in milliseconds. */
export function openDirectory(path: string, now: () => number): Directory {
  // A directory that disappears later is not created again, because new files are useless without the old ones.
  let isMade = false;
  return {
    path,
    async list() {
      try {
        return await io.readdir(path);
      } catch (error) {
        if (!hasCode(error, 'ENOENT')) throw error;
        await assertNoDeadLink(path);
        return [];
      }
    },
    async create(name, isLog = false) {
      if (!isMade) await makeDirectory(path);
      isMade = true;
      const file = join(path, name);
      return writing(file, await io.open(file, 'w', 0o600), isLog, now);
    },
    async open(name) {
      // This waits for a write that a killed thread may still have in progress on the I/O thread.
      await io.access(join(path, name));
      return reading(await open(join(path, name), 'r'));
    },
    rename: (from, to) => io.rename(join(path, from), join(path, to)),
    remove: (name) => io.remove(join(path, name)),
    sync: () => syncDirectory(path),
  };
}

/**
 * Syncing a file that has grown also writes the journal of the file system, and takes twice as long. So a log with
 * small writes is extended in advance, by at most this many zeros.
 */
const AHEAD_BYTES = 256 * 1024;
const SMALL_BYTES = 32 * 1024;
/** A file that has been removed or moved away still accepts writes, so its path is checked at this interval. */
const PATH_CHECK_MS = 100;
/** A large file is synced in steps of this size. One sync at its end would delay the log for too long. */
const UNSYNCED_BYTES_MAX = 4 * 1024 * 1024;

/**
 * False if the file with this inode number has been removed, moved away or replaced by a copy. The caller must keep the
 * file open, because the number could otherwise be reused.
 */
export function isFileAt(path: string, inode: number): Promise<boolean> {
  return io.stat(path).then(
    ({ ino }) => ino === inode,
    (error: unknown) => !hasCode(error, 'ENOENT') && !hasCode(error, 'ENOTDIR'),
  );
}

function writing(path: string, file: IoFile, isLog: boolean, now: () => number): WritableFile {
  let end = 0;
  let size = 0;
  let syncedEnd = 0;
  let checkAtMs = 0;
  const assertInPlace = async (): Promise<void> => {
    if (now() < checkAtMs) return;
    if (!(await isFileAt(path, (await file.stat()).ino)))
      throw Object.assign(new Error('ENOENT: the file has been removed or replaced'), { code: 'ENOENT' });
    checkAtMs = now() + PATH_CHECK_MS;
  };
  return {
    async write(bytes) {
      // A log is synced with each write, so that an append takes one round trip to the I/O thread.
      const sync = isLog || end + bytes.length - syncedEnd >= UNSYNCED_BYTES_MAX;
      await Promise.all([file.write(bytes, end, { sync }), assertInPlace()]);
      end += bytes.length;
      if (sync) syncedEnd = end;
      if (!isLog || end <= size || end < SMALL_BYTES || bytes.length > SMALL_BYTES) return;
      const zeros = Buffer.alloc(Math.min(end, AHEAD_BYTES));
      size = end + zeros.length;
      await file.write(zeros, end, { sync: true }).catch((error: unknown) => {
        if (!isFull(error)) throw error;
      });
    },
    sync: () => (isLog ? Promise.resolve() : file.datasync()),
    close: () => file.close(),
  };
}

async function reading(file: FileHandle): Promise<ReadableFile> {
  const { size } = await file.stat().catch(async (error: unknown) => {
    await file.close();
    throw error;
  });
  return {
    size,
    async read(position, length) {
      const bytes = Buffer.allocUnsafeSlow(Math.min(length, Math.max(0, size - position)));
      let filled = 0;
      while (filled < bytes.length) {
        const { bytesRead } = await file.read(bytes, filled, bytes.length - filled, position + filled);
        if (bytesRead === 0) break;
        filled += bytesRead;
      }
      return bytes.subarray(0, filled);
    },
    close: () => file.close(),
  };
}

/** Directories that have been created, but whose parents have not been synced yet. */
const unsynced = new Set<string>();

/**
 * Creates the missing directories of the path, accessible only to their owner. It avoids the `recursive` option, which
 * loops forever below /proc on Node.js 20.
 */
export async function makeDirectory(path: string): Promise<void> {
  if ((await isDirectory(path)) && !unsynced.has(path)) return;
  if (dirname(path) !== path) await makeDirectory(dirname(path));
  try {
    await io.mkdir(path, 0o700);
  } catch (error) {
    await assertNoDeadLink(path);
    // Another process may have created it in the meantime.
    if (!hasCode(error, 'EEXIST') || !(await isDirectory(path))) throw error;
  }
  unsynced.add(path);
  // Its files are durable only if its own name is. A parent that cannot be read cannot be synced.
  await syncDirectory(dirname(path)).catch((error: unknown) => {
    if (!hasCode(error, 'EACCES')) throw error;
  });
  unsynced.delete(path);
}

/**
 * Rejects if the path leads through a dangling symbolic link. Such a link may point to a volume that is not mounted
 * yet, so it must not count as an empty directory.
 */
async function assertNoDeadLink(path: string): Promise<void> {
  if (dirname(path) === path || (await isDirectory(path))) return;
  const target = await io.readlink(path).catch(() => null);
  if (target !== null)
    throw new Error(`${path} is a link to ${target}, which is not a directory; mount it, or remove the link`);
  return assertNoDeadLink(dirname(path));
}

async function isDirectory(path: string): Promise<boolean> {
  try {
    return ((await io.stat(path)).mode & constants.S_IFMT) === constants.S_IFDIR;
  } catch (error) {
    if (hasCode(error, 'ENOENT') || hasCode(error, 'ENOTDIR')) return false;
    throw error;
  }
}

/** Makes a directory's entries durable, on platforms that support it. */
export async function syncDirectory(path: string): Promise<void> {
  let directory;
  try {
    directory = await io.open(path, 'r');
    await directory.sync();
  } catch (error) {
    // Some platforms cannot open or sync a directory.
    if (!hasCode(error, 'EISDIR') && !hasCode(error, 'EPERM') && !hasCode(error, 'EINVAL')) throw error;
  } finally {
    await directory?.close();
  }
}

function isFull(error: unknown): boolean {
  return hasCode(error, 'ENOSPC') || isOverQuota(error);
}

/** Node.js has no error code for EDQUOT, and reports "Unknown system error". */
export function isOverQuota(error: unknown): boolean {
  return (error as NodeJS.ErrnoException | null)?.errno === -system.errno.EDQUOT;
}
