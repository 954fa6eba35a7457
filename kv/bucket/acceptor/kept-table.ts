/** The table of a member whose values are on a disk: found again at a start, and kept from then on. */
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import type { Env, Folder, Self } from '../../../runtime/index.ts';
import { innerOf, openFolder } from '../../../runtime/internal.ts';
import { BUCKETS_FOLDER, LOG_FOLDER, remedyOf } from '../../cluster/record/record-file.ts';
import { StateError } from '../../errors.ts';
import { createAcceptor } from '../../paxos/acceptor.ts';
import type { Incarnation } from '../../paxos/messages.ts';
import { sameIncarnation } from '../../paxos/quorum.ts';
import { tellStep } from '../../server/start-steps.ts';
import { KeyTable } from '../memory/key-table.ts';
import type { Table } from '../table.ts';
import { AcceptorDisk } from '../disk/acceptor-disk.ts';
import { numberOf, tidy } from '../disk/log-files.ts';
import { withPieces } from '../disk/pieces.ts';
import type { Share } from '../disk/own-log.ts';
import { LogClient } from '../disk/log-server.ts';
import { Tenure } from '../disk/tenure.ts';
import { DamagedError, recover, type Recovered } from '../disk/recover.ts';

const NAME_BYTES_MAX = 255;

/** '.' and '..' are names of buckets too. */
function folderName(bucket: string): string {
  const name = encodeURIComponent(bucket).replace(/^\./, '%2E');
  if (name.length <= NAME_BYTES_MAX) return name;
  return `${name.slice(0, NAME_BYTES_MAX / 2)}+${createHash('sha256').update(bucket).digest('hex')}`;
}

/** Where a node keeps what it has of a bucket, below the folder of its boot record. */
export function bucketFolder(dataDir: string, bucket: string): string {
  return join(dataDir, BUCKETS_FOLDER, folderName(bucket));
}

export type Say = (level: 'info' | 'error', text: string) => void;

/** The files of a bucket, and its access to the node's shared log. */
interface Place {
  readonly folder: Folder;
  readonly share: Share;
  readonly tenure: Tenure;
  /** That log still has pieces of files up to this number: no new one may have their names. */
  readonly usedUpTo: number;
}

export interface DataDir {
  readonly dataDir: string;
  /** Rejects with `state_unusable` while it is gone: moved, or not mounted. */
  readonly assertThere: () => Promise<void>;
}

/**
 * A file that is made while the data directory is away accepts writes, and no start finds it. Nor has one that is
 * missing then been removed.
 */
function onlyWhile(assertThere: () => Promise<void>, folder: Folder): Folder {
  const rethrow = (error: Error): Promise<never> => assertThere().then(() => Promise.reject(error));
  return {
    ...folder,
    async create(name, isLog) {
      await assertThere();
      const file = await folder.create(name, isLog);
      await assertThere().catch((error: Error) => file.close().then(() => Promise.reject(error)));
      return file;
    },
    async list() {
      const names = await folder.list();
      if (names.length > 0) return names;
      await assertThere();
      return folder.list(); // it may have come back just now
    },
    open: (name) => folder.open(name).catch(rethrow),
    patch: (name, patches) => folder.patch(name, patches).catch(rethrow),
  };
}

/** `tell` hears of each read, which only a start makes: buckets that run already must not keep it from timing out. */
function inSteps(folder: Folder, tell: () => void): Folder {
  const step = <T>(work: Promise<T>): Promise<T> => {
    tell();
    return work;
  };
  return {
    ...folder,
    async open(name) {
      const file = await step(folder.open(name));
      return { ...file, read: (position, length) => step(file.read(position, length)) };
    },
  };
}

function foldersOf(env: Env, { dataDir, assertThere }: DataDir): (path: string) => Folder {
  return (path) => {
    const place = join(dataDir, BUCKETS_FOLDER, path);
    return (
      env.folder?.(place) ??
      onlyWhile(
        assertThere,
        openFolder(place, () => env.now()),
      )
    );
  };
}

/** The last values of a bucket whose files are deleted. Rejects with what the system says. */
export async function removeFromLog(self: Self, env: Env, home: DataDir, bucket: string): Promise<void> {
  const left = await new LogClient(innerOf(self).scheduler, foldersOf(env, home), env).settle();
  if (left.some(({ folder }) => folder === folderName(bucket)))
    throw new Error(`its last values cannot be taken out of ${join(home.dataDir, BUCKETS_FOLDER, LOG_FOLDER)}`);
}

/**
 * Takes the bucket's writer lock and opens its directory. Reads include the writes that are still only in the shared
 * log. Rejects with `state_unusable`.
 */
export async function openPlace(self: Self, env: Env, home: DataDir, bucket: string): Promise<Place> {
  // The lock comes first: the previous writer may append to the shared log until it has closed its files.
  const tenure = await Tenure.take(self, bucket, home.dataDir);
  const { scheduler } = innerOf(self);
  const folders = foldersOf(env, home);
  const log = new LogClient(scheduler, folders, env);
  tellStep(scheduler, `the values in ${join(home.dataDir, BUCKETS_FOLDER)}`);
  const left = await log.settle().catch((error: unknown) => Promise.reject(unusable(folders(''), error)));
  const folder = folderName(bucket);
  const pieces = left.filter((piece) => piece.folder === folder);
  const own = withPieces(folders(folder), pieces);
  return {
    tenure,
    folder: inSteps(tenure.over(own), () => tellStep(scheduler, `the values in ${own.place}`)),
    share: (file, { position, bytes }) => log.append({ folder, file, position, bytes }),
    usedUpTo: pieces.reduce((most, { file }) => Math.max(most, numberOf(file)), 0),
  };
}

/**
 * Only what was read and found wrong is damage. What could not be looked at may be whole, and the same may keep all
 * members from looking: also after EIO, which a network drive answers while it is away.
 */
function unusable(folder: Folder, error: unknown): StateError {
  const why = `cannot use the values in ${folder.place} (${(error as Error).message})`;
  const remedy = remedyOf(error, 'read and write') || 'see to that disk; ';
  return new StateError('state_unusable', `${why}: ${remedy}nothing is given up, start again then`, { cause: error });
}

/**
 * What is there, or null; `onDamage` is told when there was something, and it is damaged. Rejects with
 * `state_unusable`.
 */
export async function findTable(folder: Folder, onDamage: (why: string) => void): Promise<Recovered | null> {
  try {
    return await recover(folder);
  } catch (error) {
    if (!(error instanceof DamagedError)) throw unusable(folder, error);
    onDamage(error.message);
    return null;
  }
}

/**
 * Makes the table that of `me`: with what was found, if that is of the very same member; otherwise it is empty.
 * Resolves when it can be written to. Rejects with `state_unusable`.
 */
export async function keepTable(
  table: Table,
  { folder, share, tenure, usedUpTo }: Place,
  found: Recovered | null,
  me: Incarnation,
  env: Env,
  say: Say,
): Promise<void> {
  const newest = await tidy(folder).catch((error: unknown) => Promise.reject(unusable(folder, error)));
  tenure.assertHeld();
  const isFound = table.core === null && found !== null && sameIncarnation(found.acceptor.me, me);
  if (isFound) {
    for (const [node, lives] of found.doubts) table.doubts.set(node, { lives: [...lives], atMs: env.now() });
  }
  table.core ??= isFound ? found.acceptor : createAcceptor(me, true, new KeyTable());
  const kept = { acceptor: table.core, doubts: table.doubts };
  const onTrouble = (why: string | null): void => {
    table.isBehind ||= why !== null;
    if (why === null) say('info', `its values in ${folder.place} can be written again: this node votes on these`);
    else say('error', `${why}; until then this node does not vote, and has what it has in memory`);
  };
  const number = Math.max(newest, usedUpTo);
  const disk = new AcceptorDisk({ folder, share, env, kept, number, onTrouble, warn: (text) => say('error', text) });
  table.disk = tenure.writer = disk;
  table.isBehind = isFound;
  if (isFound) await disk.resume(found);
  else await disk.renew();
}
