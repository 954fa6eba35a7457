/**
 * Writes a backup to an empty cluster. Every write is conditional, so a restore never overwrites a key and can be
 * repeated after an interruption.
 */
import { termToText } from '../../../runtime/internal.ts';
import type { OperationRequest } from '../../bucket/requests.ts';
import { actorPrefix, nextDueMs, type StoredActor } from '../../actors/record.ts';
import { wakeupPrefix } from '../../actors/wakeups.ts';
import { StoreError } from '../../errors.ts';
import { decodeValue } from '../../key.ts';
import { nodeError } from '../../node/error-messages.ts';
import { DEFAULT_BUCKET } from '../../bucket/operations/kv-options.ts';
import { plainStyle, type Done } from '../../bucket/operations/results.ts';
import { runRequest } from '../../bucket/operations/run-request.ts';
import { currentScheduler } from '../../calls/scheduler.ts';
import { newestChange } from '../../paxos/change.ts';
import type { Cell, Lifetime } from '../../paxos/messages.ts';
import type { Backup, BackupEntry } from './file.ts';
import { readBucket, readCell, RESTORE_MARKER, retrying, TIMEOUT_MS } from './read-store.ts';

/**
 * What became of a key. `expired`: its time has passed, or its parent key is gone. `conflicting`: the cluster has
 * another value for it, which was written after the restore began.
 */
type Result = 'restored' | 'expired' | 'conflicting';
export type RestoreCounts = Record<Result, number>;

const asOutcome = plainStyle((outcome) => outcome);

/**
 * Writes the keys of a backup to the cluster. `buckets` are the buckets that the cluster runs. `onProgress` gets the
 * number of keys that are done.
 */
export async function restoreBackup(
  backup: Backup,
  buckets: readonly string[],
  signal: AbortSignal,
  onProgress: (keyCount: number) => void,
): Promise<RestoreCounts> {
  const missing = backup.buckets.filter((bucket) => !buckets.includes(bucket));
  if (missing.length > 0) throw nodeError('restore_bucket_missing', { bucket: missing });
  const marker = await markCluster(backup, buckets, signal);
  const counts = { restored: 0, expired: 0, conflicting: 0 };
  const count = (result: Result): void => {
    counts[result] += 1;
    onProgress(counts.restored + counts.expired + counts.conflicting);
  };
  await forEachEntry(backup, async (entry) => {
    if (entry.parent !== null) return;
    count(await create(entry, null, signal));
    if (entry.key.startsWith(actorPrefix())) await createWakeup(entry, signal);
  });
  // A child can precede its parent in the file, so each pass creates at least one more generation.
  for (let hasCreated = true; hasCreated;) {
    hasCreated = false;
    await forEachEntry(backup, async (entry) => {
      if (entry.parent !== null && (await createChild(entry, signal))) hasCreated = true;
    });
  }
  await forEachEntry(backup, async (entry) => {
    if (entry.parent !== null) count(await bindChild(entry, signal));
  });
  await write(marker.bucket, { ...requestFor(marker, null), kind: 'write', value: null, expected: 'any' }, signal);
  return counts;
}

/** Refuses a cluster that has data, unless the data comes from an incomplete restore of the same file. */
async function markCluster(backup: Backup, buckets: readonly string[], signal: AbortSignal): Promise<BackupEntry> {
  const marker: BackupEntry = {
    bucket: backup.buckets[0] ?? DEFAULT_BUCKET,
    key: RESTORE_MARKER,
    value: termToText(backup.checksum),
    writeOnce: false,
    until: null,
    parent: null,
  };
  if ((await readCell(marker.bucket, marker.key, signal)) === null)
    for (const bucket of buckets)
      for await (const entries of readBucket(bucket, signal))
        if (entries.length > 0) throw nodeError('restore_not_empty', { bucket });
  if ((await create(marker, null, signal)) === 'conflicting') throw nodeError('restore_of_other_file', {});
  return marker;
}

async function forEachEntry(backup: Backup, visit: (entry: BackupEntry) => Promise<void>): Promise<void> {
  for await (const batch of backup.batches()) await Promise.all(batch.map(visit));
}

/** Creates the key unless it exists. */
async function create(entry: BackupEntry, parent: Cell | null, signal: AbortSignal): Promise<Result> {
  if (entry.until !== null && entry.until <= currentScheduler().env.systemTime()) return 'expired';
  const request = requestFor(entry, parent);
  const outcome = await write(
    entry.bucket,
    entry.writeOnce ? { ...request, kind: 'put' } : { ...request, kind: 'write', expected: 'absent' },
    signal,
  );
  return outcome.kind === 'applied' || matches(outcome.cell, entry) ? 'restored' : 'conflicting';
}

/**
 * Creates the wake-up register of an actor that has been restored. A copy of the old register would not do:
 *
 * - The backup reads the actor, its timer runs, and the register is deleted. The restored timer would never run.
 * - The register is restored first, and a host wakes the actor. Its empty record would block the restored one.
 */
async function createWakeup(actor: BackupEntry, signal: AbortSignal): Promise<void> {
  const dueMs = nextDueMs(decodeValue(actor.value) as StoredActor);
  const key = wakeupPrefix() + actor.key.slice(actorPrefix().length);
  if (dueMs !== Infinity) await create({ ...actor, key, value: termToText(dueMs) }, null, signal);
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
  return retryWhileUnknown(() => runRequest(bucket, request, retrying(signal), asOutcome));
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
