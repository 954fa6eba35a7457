/**
 * Writes a backup to an empty store. Every write is conditional, so a restore never overwrites a key and can be
 * repeated after an interruption.
 */
import { termToText } from '../../../runtime/internal.ts';
import { migrate, needsMigration } from '../../actors/migration/migrate.ts';
import type { OperationRequest } from '../../bucket/requests.ts';
import { liveCell } from '../../bucket/operations/lifetime.ts';
import { LOCK_BUCKET } from '../../coordination/lock-server/messages.ts';
import { retryUntilAvailable } from '../../coordination/retry.ts';
import { decodeValue } from '../../key.ts';
import { RESTORE_MARKER } from '../../restore-marker.ts';
import { describeBucket, StoreError } from '../../errors.ts';
import { nodeError } from '../../node/error-messages.ts';
import { DEFAULT_BUCKET } from '../../bucket/operations/kv-options.ts';
import { plainStyle, type Done } from '../../bucket/operations/results.ts';
import { runRequest } from '../../bucket/operations/run-request.ts';
import { currentScheduler } from '../../calls/scheduler.ts';
import { newestChange, versionOf } from '../../paxos/change.ts';
import type { Cell, Key, Lifetime } from '../../paxos/messages.ts';
import type { Backup, BackupEntry } from './file.ts';
import { entriesOf, type ArchivedStore } from './snapshot.ts';

/**
 * What became of a key. `expired`: its time has passed, or its parent key is gone. `conflicting`: the cluster has
 * another value for it, which was written after the restore began.
 */
type Result = 'restored' | 'expired' | 'conflicting';
export type RestoreCounts = Record<Result, number>;

/** The value of the restore marker. It has the counts once only the migration of actors remains. */
type Marker = string | readonly [checksum: string, counts: RestoreCounts];

export interface RestoreTarget {
  readonly store: ArchivedStore;
  /** The buckets that can be written. */
  readonly buckets: readonly string[];
  readonly signal: AbortSignal;
  /** Gets the number of keys that are done. */
  onProgress(keyCount: number): void;
}

/** How long one operation may take. It covers a restart of a member or a change of membership. */
const TIMEOUT_MS = 30_000;
/** Versions follow the clock in microseconds, and Postgres sets them up to this far ahead of it. */
const VERSION_MARGIN_MS = 60_000;

const asOutcome = plainStyle((outcome) => outcome);

export async function restoreBackup(backup: Backup, target: RestoreTarget): Promise<RestoreCounts> {
  const { buckets, signal } = target;
  const missing = backup.buckets.filter((bucket) => !buckets.includes(bucket));
  if (missing.includes(LOCK_BUCKET)) throw nodeError('restore_locks_missing', {});
  if (missing.length > 0) throw nodeError('restore_bucket_missing', { bucket: missing });
  const bucket = buckets.includes(LOCK_BUCKET) ? LOCK_BUCKET : DEFAULT_BUCKET;
  const setMarker = async (value: string | null): Promise<void> => {
    const version = versionOf(await readCell(bucket, RESTORE_MARKER, signal));
    await write(bucket, { kind: 'swap', key: RESTORE_MARKER, version, value, timeoutMs: TIMEOUT_MS }, signal);
  };
  const counts = (await markStore(backup, bucket, target)) ?? (await writeEntries(backup, target));
  const at = currentScheduler();
  if (backup.buckets.includes(LOCK_BUCKET) && (await retryUntilAvailable(at, signal, () => needsMigration(at)))) {
    // The migration deletes the messages that it has moved. If another run wrote them again, they would arrive twice.
    await setMarker(termToText([backup.checksum, counts] satisfies Marker));
    await retryUntilAvailable(at, signal, () => migrate(at));
  }
  await setMarker(null);
  return counts;
}

async function writeEntries(backup: Backup, target: RestoreTarget): Promise<RestoreCounts> {
  const { store, buckets, signal } = target;
  const nowMs = await store.raiseVersions(buckets, versionAbove(backup));
  const isExpired = ({ until }: BackupEntry): boolean => until !== null && until <= nowMs;
  const counts = { restored: 0, expired: 0, conflicting: 0 };
  const count = (result: Result): void => {
    counts[result] += 1;
    target.onProgress(counts.restored + counts.expired + counts.conflicting);
  };
  let hasChildren = false;
  await forEachEntry(backup, async (entry) => {
    hasChildren ||= entry.parent !== null;
    if (entry.parent === null) count(isExpired(entry) ? 'expired' : await create(entry, null, signal));
  });
  if (hasChildren) await restoreChildren(backup, count, isExpired, signal);
  return counts;
}

/** The store of the backup may have continued to issue fencing tokens until now. */
function versionAbove({ createdAt, highestVersion = 0 }: Backup): number {
  const nowMs = currentScheduler().env.systemTime();
  const sinceMs = Math.max(0, nowMs - Date.parse(createdAt));
  return Math.ceil(Math.max(1000 * nowMs, highestVersion + 1000 * sinceMs)) + 1000 * VERSION_MARGIN_MS;
}

async function restoreChildren(
  backup: Backup,
  count: (result: Result) => void,
  isExpired: (entry: BackupEntry) => boolean,
  signal: AbortSignal,
): Promise<void> {
  // A child can precede its parent in the file, so each pass creates at least one more generation.
  for (let hasCreated = true; hasCreated;) {
    hasCreated = false;
    await forEachEntry(backup, async (entry) => {
      if (entry.parent !== null && !isExpired(entry) && (await createChild(entry, signal))) hasCreated = true;
    });
  }
  await forEachEntry(backup, async (entry) => {
    if (entry.parent !== null) count(await bindChild(entry, signal));
  });
}

/**
 * Refuses a store that has data, unless the data comes from an incomplete restore of the same file. Resolves to the
 * counts of that restore if it has written all entries.
 */
async function markStore(
  backup: Backup,
  bucket: string,
  { store, signal }: RestoreTarget,
): Promise<RestoreCounts | null> {
  const readMarker = async (): Promise<Marker | null> =>
    decodeValue((await readCell(bucket, RESTORE_MARKER, signal))?.value ?? null) as Marker | null;
  if ((await readMarker()) === null) {
    await store.withSnapshot(async (snapshot) => {
      for (const one of snapshot.buckets)
        for await (const [entries] of entriesOf(snapshot, one))
          if (entries.length > 0) throw nodeError('restore_not_empty', { store: describeBucket(one) });
    });
    const value = termToText(backup.checksum satisfies Marker);
    await create({ bucket, key: RESTORE_MARKER, value, writeOnce: false, until: null, parent: null }, null, signal);
  }
  const marker = await readMarker();
  const [checksum, counts] = typeof marker === 'string' ? [marker, null] : (marker ?? []);
  if (checksum !== backup.checksum) throw nodeError('restore_of_other_file', {});
  return counts ?? null;
}

async function forEachEntry(backup: Backup, visit: (entry: BackupEntry) => Promise<void>): Promise<void> {
  for await (const batch of backup.batches()) await Promise.all(batch.map(visit));
}

/** Creates the key unless it exists. */
async function create(entry: BackupEntry, parent: Cell | null, signal: AbortSignal): Promise<Result> {
  const { bucket, key, value, writeOnce } = entry;
  if (bucket === LOCK_BUCKET) {
    const swapped = await write(bucket, { kind: 'swap', key, version: 0, value, timeoutMs: TIMEOUT_MS }, signal);
    return swapped.kind === 'applied' || swapped.result !== 0 || matches(swapped.cell, entry)
      ? 'restored'
      : 'conflicting';
  }
  const request = requestFor(entry, parent);
  const outcome = await write(
    bucket,
    writeOnce ? { ...request, kind: 'put' } : { ...request, kind: 'write', expected: 'absent' },
    signal,
  );
  return outcome.kind === 'applied' || matches(outcome.cell, entry) ? 'restored' : 'conflicting';
}

/**
 * Resolves to whether it created the key. A write-once key gets its lifetime when it is created, so it has to wait for
 * its parent. A register is created at once and bound later, because registers can be bound to each other in a cycle.
 */
async function createChild(entry: BackupEntry, signal: AbortSignal): Promise<boolean> {
  if ((await readCell(entry.bucket, entry.key, signal)) !== null) return false;
  const parent = entry.writeOnce ? await readParent(entry, signal) : null;
  if (entry.writeOnce && parent === null) return false;
  return (await create(entry, parent, signal)) === 'restored';
}

/** Binds a register from `createChild` to its parent, or deletes the register if the parent was not restored. */
async function bindChild(entry: BackupEntry, signal: AbortSignal): Promise<Result> {
  const cell = await readCell(entry.bucket, entry.key, signal);
  if (cell === null) return 'expired';
  if (!matches(cell, entry)) return 'conflicting';
  if (cell.once || (cell.bind?.key ?? null) !== null) return 'restored';
  const parent = await readParent(entry, signal);
  const change = { kind: 'write', value: parent === null ? null : entry.value, expected: newestChange(cell) } as const;
  await write(entry.bucket, { ...requestFor(entry, parent), ...change }, signal);
  return parent === null ? 'expired' : 'restored';
}

/** Resolves to null if the key does not exist. */
function readCell(bucket: string, key: Key, signal: AbortSignal): Promise<Cell | null> {
  return runRequest(bucket, { kind: 'get', key, timeoutMs: TIMEOUT_MS }, { noQuorum: 'retry', signal }, liveCell);
}

async function readParent({ bucket, parent }: BackupEntry, signal: AbortSignal): Promise<Cell | null> {
  return parent === null ? null : readCell(bucket, parent, signal);
}

function matches(cell: Cell | null, entry: BackupEntry): boolean {
  return cell?.value === entry.value && cell.once === entry.writeOnce;
}

type WriteFields = Omit<Extract<OperationRequest, { kind: 'put' }>, 'kind'>;

/** The fields of a request that writes the entry. The key is bound to its parent only if `parentCell` is given. */
function requestFor({ key, value, until, parent }: BackupEntry, parentCell: Cell | null): WriteFields {
  const boundTo = parent === null || parentCell === null ? null : { key: parent, created: parentCell.created };
  const lifetime: Lifetime | null =
    until === null && boundTo === null ? null : { pid: null, node: null, key: boundTo, until };
  return { key, value, lifetime, guard: null, timeoutMs: TIMEOUT_MS };
}

function write(bucket: string, request: OperationRequest, signal: AbortSignal): Promise<Done> {
  return retryWhileUnknown(() => runRequest(bucket, request, { noQuorum: 'retry', signal }, asOutcome));
}

/**
 * Repeats an idempotent write while it fails with `unknown`. Any other error ends the loop, and has the outcome
 * `unknown` if an earlier attempt may have taken effect.
 */
export async function retryWhileUnknown<T>(write: () => Promise<T>): Promise<T> {
  for (let isFirst = true; ; isFirst = false) {
    try {
      return await write();
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      if (error.code === 'unknown') continue;
      if (isFirst || error.outcome !== 'not-applied') throw error;
      throw new StoreError(
        error.code,
        'unknown',
        `An earlier attempt may have taken effect, and its retry failed: ${error.message}`,
        { cause: error, details: error.details },
      );
    }
  }
}
