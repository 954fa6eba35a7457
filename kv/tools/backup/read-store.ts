/** Reads the keys that belong in a backup from a running cluster. Each key is read linearizably, at its own time. */
import { tuple } from '../../../runtime/index.ts';
import { canonicalKey, nameAtom, tuple2 } from '../../../runtime/internal.ts';
import { streamCells } from '../../bucket/list-keys.ts';
import { wakeupPrefix } from '../../actors/wakeups.ts';
import { LEASE_PREFIX } from '../../coordination/leases/lease.ts';
import { lockPrefix } from '../../coordination/lock-server/queue.ts';
import { VERSIONS } from '../../store/versions.ts';
import type { CommonOptions } from '../../bucket/operations/kv-options.ts';
import { liveCell } from '../../bucket/operations/lifetime.ts';
import { refuseUnanswered, runRequest } from '../../bucket/operations/run-request.ts';
import { sameBallot } from '../../paxos/ballot.ts';
import type { Cell, Key } from '../../paxos/messages.ts';
import { currentScheduler } from '../../calls/scheduler.ts';
import { selectsOf, type Selector } from '../../selector.ts';
import type { BackupEntry } from './file.ts';

/** The register that holds the checksum of the backup file while a restore is incomplete. */
export const RESTORE_MARKER: Key = canonicalKey(tuple2(nameAtom('$restore'), 'incomplete'));

/** How long one operation may take. It covers a restart of a member or a change of membership. */
export const TIMEOUT_MS = 30_000;
export const retrying = (signal: AbortSignal): CommonOptions => ({ noQuorum: 'retry', signal });

const READS_AT_ONCE = 128;
const VERSION_INDEXES: Selector = { kind: 'prefix', prefix: canonicalKey(tuple(VERSIONS)) };
const isVersionIndex = selectsOf(VERSION_INDEXES);
/** Locks and leases end with their cluster. A restore derives the wake-up registers from the actors. */
const OMITTED_PREFIXES = [lockPrefix(), LEASE_PREFIX, wakeupPrefix()];
const isOmitted = (key: Key): boolean => OMITTED_PREFIXES.some((prefix) => key.startsWith(prefix));

/** Resolves to null if the key does not exist. */
export function readCell(bucket: string, key: Key, signal: AbortSignal): Promise<Cell | null> {
  return runRequest(bucket, { kind: 'get', key, timeoutMs: TIMEOUT_MS }, retrying(signal), liveCell);
}

/**
 * Yields the entries of a bucket in batches. The index registers of `Versions` are read before all other keys.
 * Otherwise: the listing passes the position of version 8, version 8 is appended, and the index is read. The restored
 * index would name a version that is not in the backup, and `Versions.latest` would find nothing.
 */
export async function* readBucket(bucket: string, signal: AbortSignal): AsyncGenerator<BackupEntry[]> {
  const at = currentScheduler();
  for (const selector of [VERSION_INDEXES, null]) {
    const isWanted = (key: Key): boolean =>
      key !== RESTORE_MARKER && !isOmitted(key) && (selector !== null || !isVersionIndex(key));
    for await (const cells of streamCells(at, bucket, selector, { signal })) {
      if (cells === null) return refuseUnanswered(at, bucket);
      const keys = cells.filter(([key, cell]) => cell.live && isWanted(key)).map(([key]) => key);
      for (let i = 0; i < keys.length; i += READS_AT_ONCE) {
        const reads = keys.slice(i, i + READS_AT_ONCE).map((key) => readEntry(bucket, key, signal));
        yield (await Promise.all(reads)).filter((entry) => entry !== null);
      }
    }
  }
}

/**
 * Resolves to null for a key that is gone or that cannot outlive this cluster. The fencing record of a key is left out:
 * it protects against the holders of this cluster, which do not exist in the restored one.
 */
async function readEntry(bucket: string, key: Key, signal: AbortSignal): Promise<BackupEntry | null> {
  const cell = await readCell(bucket, key, signal);
  if (cell === null || isEphemeral(cell)) return null;
  const { until = null, key: parent = null } = cell.bind ?? {};
  if (parent !== null) {
    // The key may be about to be erased. A restore must not bind it to a later key with the name of its parent.
    const present = await readCell(bucket, parent.key, signal);
    if (present === null || isEphemeral(present) || !sameBallot(present.created, parent.created)) return null;
  }
  return { bucket, key, value: cell.value as string, writeOnce: cell.once, until, parent: parent?.key ?? null };
}

/** Whether the cell is bound to a process or a node. */
function isEphemeral({ bind }: Cell): boolean {
  return bind !== null && (bind.pid !== null || bind.node !== null);
}
