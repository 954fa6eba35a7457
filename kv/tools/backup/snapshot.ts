/** The keys of a store at one moment, and which of them belong in a backup. */
import { prefixOf } from '../../backends/registers.ts';
import { LEASE_PREFIX } from '../../coordination/leases/lease.ts';
import { LOCK_BUCKET } from '../../coordination/lock-server/messages.ts';
import { lockPrefix } from '../../coordination/lock-server/queue.ts';
import { sameBallot } from '../../paxos/ballot.ts';
import type { Cell, Key } from '../../paxos/messages.ts';
import { RESTORE_MARKER } from '../../restore-marker.ts';
import type { BackupEntry } from './file.ts';

export type KeyedCell = readonly [Key, Cell];

/** Its reads must not overlap. */
export interface Snapshot {
  readonly buckets: readonly string[];
  /** About how many keys `pages` yields for all buckets. */
  readonly size: number;
  /** No version or fencing token was much higher at that moment. */
  readonly highestVersion: number;
  /** The pages may include tombstones. */
  pages(bucket: string): AsyncIterable<readonly KeyedCell[]>;
  read(bucket: string, key: Key): Promise<Cell | null>;
}

/** A store in any mode. The methods reject with a `StoreError`. */
export interface ArchivedStore {
  withSnapshot<T>(use: (snapshot: Snapshot) => Promise<T>): Promise<T>;
  /** Makes the versions of new keys in these buckets higher than `version`. Resolves to the store's system time. */
  raiseVersions(buckets: readonly string[], version: number): Promise<number>;
}

/** Locks, leases and the cookie end with their store. */
const OMITTED_PREFIXES = [lockPrefix(), LEASE_PREFIX, prefixOf('$node'), prefixOf('$sweep')];

/** Yields the entries of each page, together with the number of keys that the page had. */
export async function* entriesOf(snapshot: Snapshot, bucket: string): AsyncGenerator<readonly [BackupEntry[], number]> {
  const isOmitted = (key: Key): boolean =>
    key === RESTORE_MARKER || (bucket === LOCK_BUCKET && OMITTED_PREFIXES.some((prefix) => key.startsWith(prefix)));
  for await (const page of snapshot.pages(bucket)) {
    const entries: BackupEntry[] = [];
    const parents = new Map<Key, Cell | null>();
    for (const [key, cell] of page) {
      if (!isLasting(cell) || isOmitted(key)) continue;
      const { until = null, key: parent = null } = cell.bind ?? {};
      // The key may be about to be erased. A restore must not bind it to a later key with the name of its parent.
      if (parent !== null && !parents.has(parent.key)) parents.set(parent.key, await snapshot.read(bucket, parent.key));
      const present = parent && (parents.get(parent.key) ?? null);
      if (parent !== null && !(present !== null && isLasting(present) && sameBallot(present.created, parent.created)))
        continue;
      // The fencing record is left out: it protects against holders that do not exist in the restored store.
      entries.push({
        bucket,
        key,
        value: cell.value as string,
        writeOnce: cell.once,
        until,
        parent: parent?.key ?? null,
      });
    }
    yield [entries, page.length];
  }
}

export async function hasRestoreMarker(snapshot: Snapshot): Promise<boolean> {
  for (const bucket of snapshot.buckets) if ((await snapshot.read(bucket, RESTORE_MARKER))?.live === true) return true;
  return false;
}

/** Whether the cell has a value that is not bound to a process or a node. */
function isLasting({ live, bind }: Cell): boolean {
  return live && (bind?.pid ?? bind?.node ?? null) === null;
}
