/**
 * The boot record in a folder of its own: `record.json`, written beside, synced and renamed. The folder is one
 * process's at a time: two nodes with one record would vote twice.
 */
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { hasCode, realEnv } from '../../../runtime/index.ts';
import { StateError } from '../../errors.ts';
import { FolderInUse, isLockThere, lockFolder, type FolderLock } from './folder-lock.ts';
import { endsInTime, HANGS, LOOKS_MAX } from './hang.ts';
import type { BootRecord } from './record.ts';
import { createTurns, inTurns, type RecordStorage } from './record-storage.ts';
import { assertNoDeadLink, io, isOverQuota, makeFolder, syncFolder } from '../../../runtime/internal.ts';

const RECORD_FILE = 'record.json';
/** Beside it: what this node keeps of buckets that are on disk. */
export const BUCKETS_FOLDER = 'buckets';
/** Below it: the log that all buckets share. No bucket can have this name. */
export const LOG_FOLDER = '$log';
const BUCKET = /^(?!lost\+found$)/;
/** As kv/bucket/disk names them. */
const CHECKPOINT = /^checkpoint-\d+$/;
const OTHER_FILE = /^(?:(?:log|shared)-\d+(?:\.new)?|checkpoint-\d+\.new|synced-\d+-\d+|damaged)$/;

/**
 * Takes a folder, made when it is missing. Rejects with `state_in_use` when another process still has it after some
 * seconds, and with `state_unusable` when it cannot be made or locked, or its disk hangs.
 */
export function takeDataDirectory(dataDir: string): Promise<FolderLock> {
  return takeFolder(dataDir, () => prepareFolder(dataDir).then(() => lockInTime(dataDir)));
}

/** With time to wait for the former process. */
async function lockInTime(dataDir: string): Promise<FolderLock> {
  const locked = lockFolder(dataDir);
  if (await endsInTime(locked, realEnv, 3 * LOOKS_MAX)) return locked;
  locked.then((late) => late.release()).catch(() => undefined);
  throw new Error(HANGS);
}

/** By folder: one who was killed has not given it up, where its lock is another thread's. */
const turns: Map<string, ReturnType<typeof createTurns>> = new Map();

/** Takes the folder as `takeDataDirectory` does, unless this program has it under the lock of that name. */
export async function openRecordFile(dataDir: string, lockName?: string): Promise<RecordStorage> {
  const lock =
    lockName === undefined ? await takeDataDirectory(dataDir) : { name: lockName, release: () => Promise.resolve() };
  const inTurn = turns.get(dataDir) ?? createTurns();
  turns.set(dataDir, inTurn);
  let last: BootRecord | null = null;
  let hasFailed = false;
  const save = async (record: BootRecord, signal?: AbortSignal): Promise<void> => {
    await assertOurs(dataDir, lock.name, 'save the boot record');
    // The directory comes first. Otherwise a crash before the first table is written would look like a missed mount.
    if (listsTables(record) && !listsTables(last)) await makeFolder(join(dataDir, BUCKETS_FOLDER, LOG_FOLDER));
    hasFailed = true;
    await saveRecord(dataDir, record, signal);
    [last, hasFailed] = [record, false];
  };
  /** A refused one may be in its place; or it was removed, and the values beside it do not count without it. */
  const restore = async (): Promise<void> => {
    if (last !== null && (hasFailed || (await readIfThere(join(dataDir, RECORD_FILE))) === null)) await save(last);
  };
  const load = async (): Promise<BootRecord | null> => {
    last = (await loadDurable(dataDir)) ?? (await assertBlank(dataDir));
    if (listsTables(last)) await assertBucketsPresent(dataDir);
    return last;
  };
  const release = (): Promise<void> =>
    restore()
      .catch(() => undefined)
      .then(() => lock.release());
  return inTurns({ place: dataDir, folder: dataDir, lockName: lock.name, load, save, release }, inTurn);
}

/** It is written to once beside this thread: the socket of the lock is made on it, and would hang it with the disk. */
async function prepareFolder(dataDir: string): Promise<void> {
  const now = new Date(realEnv.systemTime());
  const prepared = makeFolder(dataDir).then(() => io.utimes(dataDir, now, now).catch(() => undefined));
  if (!(await endsInTime(prepared, realEnv))) throw new Error(HANGS);
  return prepared;
}

async function takeFolder(dataDir: string, take: () => Promise<FolderLock>): Promise<FolderLock> {
  try {
    return await take();
  } catch (error) {
    if (error instanceof FolderInUse) {
      const remedy = 'stop that one if it is this node, else give every node a data directory of its own';
      throw new StateError('state_in_use', `the state in ${dataDir} is ${error.message}: ${remedy}`);
    }
    const message =
      `cannot use ${dataDir} for the boot record (${(error as Error).message}): ${remedyOf(error)}` +
      `a node that has nothing there yet can be given another dataDir`;
    throw new StateError('state_unusable', message, { cause: error });
  }
}

/**
 * Removes what a stopped node remembers; true when there was something. Rejects with `state_in_use` when it runs,
 * and with `state_foreign` when that is the folder of something else.
 *
 * ```ts
 * await removeRecord(defaultDataDir('n1@127.0.0.1'));
 * ```
 */
export async function removeRecord(dataDir: string): Promise<boolean> {
  const path = join(dataDir, RECORD_FILE);
  const text = await readIfThere(path);
  if (!(await hasValues(dataDir)) && text === null) return false;
  assertNotJson(path, text ?? '', 'nothing is removed there');
  const lock = await takeFolder(dataDir, () => lockFolder(dataDir));
  try {
    const buckets = join(dataDir, BUCKETS_FOLDER);
    const removeValues = await prepareRemoval(await pathsIn(buckets, BUCKET));
    for (const file of [`${path}.former`, path]) await io.remove(file);
    await syncFolder(dataDir);
    await removeValues();
    await removeIfEmpty(buckets);
  } catch (error) {
    if (error instanceof StateError) throw error;
    const why = `cannot remove all of the state in ${dataDir} (${(error as Error).message})`;
    throw new StateError('state_unusable', `${why}: ${remedyOf(error)}reset it again then`, { cause: error });
  } finally {
    await lock.release();
  }
  return true;
}

/** Ours begins with its checksum, and damage makes no JSON of that. */
function assertNotJson(path: string, text: string, remedy: string): void {
  if (/^\s*[[{]/.test(text)) throw new StateError('state_foreign', `${path} is no boot record: ${remedy}`);
}

/** The node whose folder that is, also while it runs; null when that cannot be told. */
export async function ownerOf(dataDir: string): Promise<string | null> {
  return (await loadRecord(dataDir).catch(() => null))?.name ?? null;
}

/** By the names that kv/bucket/disk gives its files: the folder may have the application's too. */
export async function hasValues(dataDir: string): Promise<boolean> {
  for (const bucket of await pathsIn(join(dataDir, BUCKETS_FOLDER), BUCKET))
    if ((await pathsIn(bucket, CHECKPOINT)).length > 0) return true;
  return false;
}

/**
 * Lists the files in these folders of buckets, before anything is given up, and gives what deletes them. Ours alone,
 * and the folders that are empty then: the others may be the application's, mounted, or links.
 */
export async function prepareRemoval(buckets: readonly string[]): Promise<(signal?: AbortSignal) => Promise<void>> {
  const files: string[] = [];
  // checkpoints last: by them `hasValues` sees that a removal is not finished
  for (const named of [OTHER_FILE, CHECKPOINT])
    for (const bucket of buckets) files.push(...(await pathsIn(bucket, named)));
  return async (signal) => {
    for (const path of [...files, ...buckets]) {
      signal?.throwIfAborted();
      await (files.includes(path) ? io.remove(path) : removeIfEmpty(path));
    }
  };
}

const removeIfEmpty = (folder: string): Promise<void> => io.rmdir(folder).catch(() => undefined);

/** Rejects with `state_unusable`: a folder that cannot be read is not empty. */
async function pathsIn(folder: string, named: RegExp): Promise<string[]> {
  try {
    await assertNoDeadLink(folder);
    return (await io.readdir(folder)).filter((name) => named.test(name)).map((name) => join(folder, name));
  } catch (error) {
    if (hasCode(error, 'ENOENT') || hasCode(error, 'ENOTDIR')) return [];
    const why = `cannot see whether ${folder} has values (${(error as Error).message})`;
    throw new StateError('state_unusable', `${why}: ${remedyOf(error, 'read')}nothing is given up`, { cause: error });
  }
}

/** As a shell takes it: the beginning of a path could be the folder of other nodes. */
export function resetCommandFor(dataDir: string): string {
  const path = /^[\w@%/.-]+$/.test(dataDir) ? dataDir : `'${dataDir.replaceAll("'", "'\\''")}'`;
  return `quorate reset --data-dir ${path}`;
}

/** With a new record the node would be another member, and write over values that may be nowhere else. */
async function assertBlank(dataDir: string): Promise<null> {
  if (!(await hasValues(dataDir))) return null;
  throw new StateError(
    'state_damaged',
    `${dataDir} has values, but no boot record: put the former ${RECORD_FILE} back, or remove the folder (${resetCommandFor(dataDir)}), ` +
      'which gives up the values that no other member has',
  );
}

function listsTables(record: BootRecord | null): boolean {
  return Object.keys(record?.kept ?? {}).length > 0;
}

/**
 * After a missed mount the node would start with empty tables. If a majority did so, the store would continue without
 * keys that it has acknowledged, and would delete their files once the volume is back.
 */
async function assertBucketsPresent(dataDir: string): Promise<void> {
  const buckets = join(dataDir, BUCKETS_FOLDER);
  if ((await pathsIn(buckets, BUCKET)).includes(join(buckets, LOG_FOLDER))) return;
  throw new StateError(
    'state_damaged',
    `${buckets} is missing or incomplete, but this node has stored keys there. Mount or restore that directory. ` +
      `If it is lost permanently, run ${resetCommandFor(dataDir)}, which discards keys that no other member has.`,
  );
}

/** Who wrote it may have been killed before its name was synced. */
async function loadDurable(dataDir: string): Promise<BootRecord | null> {
  const loaded = syncFolder(dataDir)
    .catch(() => undefined) // the next save says what is wrong there
    .then(() => loadRecord(dataDir));
  if (await endsInTime(loaded, realEnv)) return loaded;
  throw new StateError('state_unusable', `cannot read the boot record in ${dataDir} (${HANGS}): see to that disk`);
}

async function loadRecord(dataDir: string): Promise<BootRecord | null> {
  const path = join(dataDir, RECORD_FILE);
  const text = await readIfThere(path);
  if (text === null) return null;
  assertNotJson(path, text, 'give the node a dataDir of its own');
  const newline = text.indexOf('\n');
  const body = text.slice(newline + 1);
  if (newline < 0 || text.slice(0, newline) !== checksum(body)) {
    throw new StateError(
      'state_damaged',
      `the boot record ${path} is damaged: its checksum does not fit; restore nothing by hand, remove the folder ` +
        `(${resetCommandFor(dataDir)}) and the node ` +
        'comes back as a new member when the others allow it. Not so where this node alone has values on its disk: ' +
        'that would delete them, so put a backup of the record back',
    );
  }
  const record = JSON.parse(body) as BootRecord;
  if ((record.version as number) !== 2) {
    throw new StateError(
      'state_damaged',
      `${path} has format version ${String(record.version)}, but this release reads version 2. Use the release that wrote it, or delete the data directory.`,
    );
  }
  return record;
}

/**
 * What is written where a disk was mounted before is hidden when it is there again: the node would read an older record
 * then, and vote twice. Nor does it say anything that nothing is found there. Rejects with `state_unusable`.
 */
export async function assertOurs(dataDir: string, lockName: string, to: string): Promise<void> {
  if (await isLockThere(dataDir, lockName)) return;
  const message =
    `cannot ${to}: ${dataDir} is gone, or not the folder that this node began with: bring it back. ` +
    'A restart without it loses all that this node holds, and is safe only while the other members are a quorum and have their folders';
  throw new StateError('state_unusable', message);
}

/**
 * Rejects with `state_unusable`, saying which file, why and what would help: what is there then is whole. It is the
 * record before, unless the disk has no hard links, refuses to put that back, or loses power.
 */
async function saveRecord(dataDir: string, record: BootRecord, signal?: AbortSignal): Promise<void> {
  const path = join(dataDir, RECORD_FILE);
  const [beside, former] = [`${path}.new`, `${path}.former`];
  const body = JSON.stringify(record);
  let isInPlace = false;
  try {
    await writeNew(beside, `${checksum(body)}\n${body}`);
    await io.remove(former);
    // what was refused must not count at the next start, and a rename back needs neither room nor a file handle
    await io.link(path, former).catch(() => undefined);
    signal?.throwIfAborted();
    await io.rename(beside, path);
    isInPlace = true;
    await syncFolder(dataDir);
    signal?.throwIfAborted();
  } catch (error) {
    if (isInPlace)
      await io.rename(former, path).then(
        () => (isInPlace = false),
        () => undefined,
      );
    const doubt = isInPlace ? 'it may count at the next start all the same, unless this node saves again before; ' : '';
    const remedy = remedyOf(error).replace(/; $/, '') || 'see to that disk';
    const message = `cannot save the boot record ${path} (${(error as Error).message}): ${doubt}${remedy}`;
    throw new StateError('state_unusable', message, { cause: error });
  } finally {
    // they take the room that the next attempt needs
    for (const file of [beside, former]) await io.remove(file).catch(() => undefined);
  }
}

/** A new file each time: after a failed sync nobody knows what the old one holds. */
async function writeNew(path: string, text: string): Promise<void> {
  await io.remove(path);
  const file = await io.open(path, 'wx', 0o600);
  try {
    await file.write(Buffer.from(text), 0);
    await file.sync();
  } finally {
    await file.close();
  }
}

const REMEDIES: Readonly<Record<string, string>> = {
  ENOSPC: 'free some space there (see df, and df -i for inodes); ',
  EMFILE: 'this process has too many files open, see ulimit -n; ',
  ENFILE: 'the system has too many files open; ',
  EROFS: 'mount it for writing; ',
};

/** What would help, with a semicolon; empty when that is not known. */
export function remedyOf(error: unknown, access = 'write'): string {
  const { message, syscall } = error as NodeJS.ErrnoException;
  if (message === HANGS) return 'see to that disk; ';
  if (hasCode(error, 'EACCES') && syscall === 'connect')
    return 'let this user write all in the folder (chmod -R u+w); if another one has run a node there: once that has ended, give it to this one (chown -R); ';
  if (hasCode(error, 'EACCES') || hasCode(error, 'EPERM')) return `let this user ${access} there; `;
  if (isOverQuota(error)) return 'free some space there, or raise the quota; ';
  return REMEDIES[(error as NodeJS.ErrnoException).code ?? ''] ?? '';
}

function checksum(body: string): string {
  return createHash('sha256').update(body).digest('hex');
}

/** Rejects with `state_unusable`: a record that cannot be read is neither missing nor damaged. */
async function readIfThere(path: string): Promise<string | null> {
  try {
    return await io.readText(path);
  } catch (error) {
    if (hasCode(error, 'ENOENT')) return null;
    const why = `cannot read the boot record ${path} (${(error as Error).message})`;
    const remedy = remedyOf(error, 'read and write') || 'see to that file; ';
    throw new StateError('state_unusable', `${why}: ${remedy}nothing is given up, try again then`, { cause: error });
  }
}
