/** The value of a lock's register, and the pure function that changes it (PROTOCOL.md, 10.5 and 10.6). */
import { isPid, type Pid } from '../../../runtime/index.ts';
import { equalTerms } from '../../../runtime/internal.ts';
import {
  KEEP,
  prefixOf,
  registerKey,
  type RegisterChange,
  type RegisterKey,
  type Versioned,
} from '../../backends/registers.ts';
import type { LeaseStatus } from '../leases/lease-watcher.ts';
import type { LeaseId } from '../leases/lease.ts';

/** Each kind has its own keys. A leader, a singleton and a `{ global }` name are exclusive locks too. */
export type LockKind = 'lock' | 'leader' | 'singleton' | 'global' | 'cron' | 'once' | 'actors';

/** `ifAvailable` is granted at once or not queued at all. `steal` is granted at once and removes the holders. */
export type AcquireMode = 'wait' | 'ifAvailable' | 'steal';

/** A request in the queue. `lease` and `id` together identify it. */
export interface QueueEntry {
  readonly lease: LeaseId;
  readonly id: number;
  readonly pid: Pid;
  /** The maximum number of holders that this request allows, including itself. */
  readonly permits: number;
  /**
   * Whether the holder's writes are checked by their token. If so, it may be removed as soon as its lease is suspected.
   */
  readonly isFenced: boolean;
  /** The system time at which the request was queued or granted. It is only displayed. */
  readonly sinceMs: number;
  /** The version at which the request was granted; null while it waits. */
  readonly token: number | null;
  /** A leader's value or a singleton's class. */
  readonly data: unknown;
}

/** The changes that one node makes to the queue. It is idempotent, provided that only its first new request steals. */
export interface QueueUpdate {
  readonly lease: LeaseId | null;
  /** Entries of `lease` that are not listed here are removed. `mode` is null for a request that was queued before. */
  readonly requests: ReadonlyMap<number, { readonly entry: QueueEntry; readonly mode: AcquireMode | null }>;
  /**
   * Requests whose callers are about to time out. Unless they are granted, they go to the end of the queue. Otherwise
   * an overloaded lock would pass from one caller that has just timed out to the next, and serve none.
   */
  readonly late?: ReadonlySet<number>;
  readonly statusOf: (lease: LeaseId) => LeaseStatus;
  readonly systemMs: number;
}

/** The `permits` of a shared lock. */
export const SHARED: number = 2 ** 31 - 1;

/** A change does not know the version that it will get. Readers replace this token with the register's version. */
const THIS_VERSION = 0;
const SPACE = '$lock';

/** @throws `invalid_value` */
export function lockKey(operation: string, kind: LockKind, name: unknown): RegisterKey {
  return registerKey(operation, SPACE, kind, name);
}

export function lockPrefix(kind?: LockKind): RegisterKey {
  return prefixOf(SPACE, kind);
}

/** Entries are stored as arrays, which are a third of the size of objects. A malformed entry is ignored. */
export function readQueue(found: Versioned | null): QueueEntry[] {
  if (found === null || !Array.isArray(found.value)) return [];
  return found.value.filter(isStoredEntry).map(([lease, id, pid, permits, isFenced, sinceMs, token, data]) => {
    return { lease, id, pid, permits, isFenced, sinceMs, token: token === THIS_VERSION ? found.version : token, data };
  });
}

type StoredEntry = [LeaseId, number, Pid, number, boolean, number, number | null, unknown];

function isStoredEntry(value: unknown): value is StoredEntry {
  return Array.isArray(value) && typeof value[0] === 'string' && isPid(value[2]) && Number.isFinite(value[5]);
}

/** Returns the change that applies the update. Unless `mustWrite` is set, it writes only if the queue differs. */
export function queueChange(update: QueueUpdate, mustWrite: boolean): RegisterChange {
  return (found) => {
    const before = readQueue(found);
    const after = applyUpdate(before, update);
    if (!mustWrite && after.length === before.length && after.every((entry, i) => entry === before[i])) return KEEP;
    if (after.length === 0) return null;
    return after.map((e): StoredEntry => [e.lease, e.id, e.pid, e.permits, e.isFenced, e.sinceMs, e.token, e.data]);
  };
}

/** Whether any node may remove the entry. */
export function isAbandoned({ isFenced, token }: QueueEntry, status: LeaseStatus): boolean {
  return status === 'expired' || (status === 'suspected' && isFenced && token !== null);
}

export function applyUpdate(before: readonly QueueEntry[], update: QueueUpdate): QueueEntry[] {
  const { lease, requests, late, statusOf, systemMs } = update;
  const queued = new Set<number>();
  let queue = before.flatMap((entry) => {
    if (entry.lease !== lease) return isAbandoned(entry, statusOf(entry.lease)) ? [] : [entry];
    const wanted = requests.get(entry.id)?.entry;
    if (wanted === undefined) return [];
    queued.add(entry.id);
    return [equalTerms(entry.data, wanted.data) ? entry : { ...entry, data: wanted.data }];
  });
  const isLate = (entry: QueueEntry): boolean =>
    entry.lease === lease && entry.token === null && late?.has(entry.id) === true;
  queue = [...queue.filter((entry) => !isLate(entry)), ...queue.filter(isLate)];
  for (const [id, { entry, mode }] of requests) {
    if (mode === null || queued.has(id)) continue;
    if (mode === 'wait') queue.push(entry);
    else if (mode === 'steal') queue = grant([entry, ...queue.filter(({ token }) => token === null)], systemMs);
    else {
      const tried = grant([...queue, entry], systemMs);
      if (tried.at(-1)?.token !== null) queue = tried;
    }
  }
  return grant(queue, systemMs);
}

/** Grants requests from the front of the queue while the permits allow another holder. No request overtakes another. */
function grant(queue: readonly QueueEntry[], sinceMs: number): QueueEntry[] {
  let permits = Infinity;
  return queue.map((entry, holdersAhead) => {
    permits = Math.min(permits, entry.permits);
    return entry.token === null && holdersAhead < permits ? { ...entry, token: THIS_VERSION, sinceMs } : entry;
  });
}
