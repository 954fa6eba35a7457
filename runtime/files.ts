/**
 * Folders whose files must survive a loss of power, as an `Env` gives them. The real ones are here; simulations have
 * some that forget what was not synced, tear what was half written, and fill up.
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

export interface WritableFile {
  /** Appends; what was written is there after a loss of power only when `sync` has resolved. */
  write(bytes: Uint8Array): Promise<void>;
  sync(): Promise<void>;
  close(): Promise<void>;
}

export interface ReadableFile {
  readonly size: number;
  /** So many bytes from there; fewer where the file ends. */
  read(position: number, length: number): Promise<Uint8Array>;
  /**
   * Makes sure that what was read is there after a loss of power too: its writer may have been killed before it was.
   */
  sync(): Promise<void>;
  close(): Promise<void>;
}

export interface Patch {
  readonly position: number;
  readonly bytes: Uint8Array;
}

export interface Folder {
  /** For messages: where it is. */
  readonly place: string;
  /** Empty when there is no such folder. */
  list(): Promise<readonly string[]>;
  /** The first makes the folder too. A file of that name is replaced. A log is synced often, and may end in zeros. */
  create(name: string, isLog?: boolean): Promise<WritableFile>;
  open(name: string): Promise<ReadableFile>;
  /** Writes into a file that is there, and syncs it. */
  patch(name: string, patches: readonly Patch[]): Promise<void>;
  rename(from: string, to: string): Promise<void>;
  remove(name: string): Promise<void>;
  /** How much can be written there; Infinity when that is not known. */
  freeBytes(): Promise<number>;
  /** After it the names of the files are there after a loss of power too. */
  sync(): Promise<void>;
}

/** `now`: a clock, in milliseconds. */
export function openFolder(place: string, now: () => number): Folder {
  // one that is removed later has taken with it what new files would need
  let isMade = false;
  return {
    place,
    async list() {
      try {
        return await io.readdir(place);
      } catch (error) {
        if (!hasCode(error, 'ENOENT')) throw error;
        await assertNoDeadLink(place);
        return [];
      }
    },
    async create(name, isLog = false) {
      if (!isMade) await makeFolder(place);
      isMade = true;
      return writing(await io.open(join(place, name), 'w', 0o600), isLog, now);
    },
    async open(name) {
      // This waits for a write that a killed thread may still have in progress on the I/O thread.
      await io.access(join(place, name));
      return reading(await open(join(place, name), 'r'));
    },
    async patch(name, patches) {
      const file = await io.open(join(place, name), 'r+');
      try {
        for (const { bytes, position } of patches) await file.write(bytes, position);
        await file.datasync();
      } finally {
        await file.close();
      }
    },
    rename: (from, to) => io.rename(join(place, from), join(place, to)),
    remove: (name) => io.remove(join(place, name)),
    freeBytes: () =>
      io.statfs(place).then(
        ({ bavail, bsize }) => bavail * bsize,
        () => Infinity,
      ),
    sync: () => syncFolder(place),
  };
}

/**
 * A sync of a file that has grown writes the journal of the file system too, and takes twice as long. So a log that
 * gets small pieces grows ahead of them, by so many zeros at most.
 */
const AHEAD_BYTES = 256 * 1024;
const SMALL_BYTES = 32 * 1024;
/** A file that was removed takes writes as before: so often it is asked whether it still has a name. */
const LOOK_MS = 100;
/** A large file is synced in steps of this size. One sync at its end would delay the log for too long. */
const UNSYNCED_BYTES_MAX = 4 * 1024 * 1024;

function writing(file: IoFile, isLog: boolean, now: () => number): WritableFile {
  let end = 0;
  let size = 0;
  let syncedEnd = 0;
  let lookAtMs = 0;
  const assertLinked = async (): Promise<void> => {
    if (now() < lookAtMs) return;
    if ((await file.stat()).nlink === 0)
      throw Object.assign(new Error('ENOENT: its files were removed'), { code: 'ENOENT' });
    lookAtMs = now() + LOOK_MS;
  };
  return {
    async write(bytes) {
      // A log is synced with each write, so that an append takes one round trip to the I/O thread.
      const sync = isLog || end + bytes.length - syncedEnd >= UNSYNCED_BYTES_MAX;
      await Promise.all([file.write(bytes, end, { sync }), assertLinked()]);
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
    sync: () => file.datasync(),
    close: () => file.close(),
  };
}

/** Made here, and not known to outlast a loss of power. */
const unsynced = new Set<string>();

/**
 * Makes what is missing of the path, for its owner only. Not by `recursive`, which on Node 20 tries for ever below
 * /proc.
 */
export async function makeFolder(path: string): Promise<void> {
  if ((await isFolder(path)) && !unsynced.has(path)) return;
  if (dirname(path) !== path) await makeFolder(dirname(path));
  try {
    await io.mkdir(path, 0o700);
  } catch (error) {
    await assertNoDeadLink(path);
    // somebody else was quicker
    if (!hasCode(error, 'EEXIST') || !(await isFolder(path))) throw error;
  }
  unsynced.add(path);
  // what is synced in it is lost with it, unless its name is; a parent may be closed to readers
  await syncFolder(dirname(path)).catch((error: unknown) => {
    if (!hasCode(error, 'EACCES')) throw error;
  });
  unsynced.delete(path);
}

/** What a link leads to may come later, as a volume does: it is not known to be empty. */
export async function assertNoDeadLink(path: string): Promise<void> {
  if (dirname(path) === path || (await isFolder(path))) return;
  const target = await io.readlink(path).catch(() => null);
  if (target !== null)
    throw new Error(
      `${path} is a link to ${target}, where there is no folder: bring that back, or remove the link if it is gone for good`,
    );
  return assertNoDeadLink(dirname(path));
}

async function isFolder(path: string): Promise<boolean> {
  try {
    return ((await io.stat(path)).mode & constants.S_IFMT) === constants.S_IFDIR;
  } catch (error) {
    if (hasCode(error, 'ENOENT') || hasCode(error, 'ENOTDIR')) return false;
    throw error;
  }
}

/** Makes a folder's entries durable, where the system has that. */
export async function syncFolder(path: string): Promise<void> {
  let directory;
  try {
    directory = await io.open(path, 'r');
    await directory.sync();
  } catch (error) {
    // some systems do not open or sync directories; there the rename is as durable as it gets
    if (!hasCode(error, 'EISDIR') && !hasCode(error, 'EPERM') && !hasCode(error, 'EINVAL')) throw error;
  } finally {
    await directory?.close();
  }
}

/** Is it the error of a disk without room? */
export function isFull(error: unknown): boolean {
  return hasCode(error, 'ENOSPC') || isOverQuota(error);
}

/** Node has no code for it: it says "Unknown system error". */
export function isOverQuota(error: unknown): boolean {
  return (error as NodeJS.ErrnoException | null)?.errno === -system.errno.EDQUOT;
}
