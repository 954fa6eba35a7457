/** The value of a lock's register, and the pure function that changes it (PROTOCOL.md, 10.5 and 10.6). */
import { isPid, type Pid } from '../../../runtime/index.ts';
import { equalTerms } from '../../../runtime/internal.ts';
import {
  bytesOf,
  KEEP,
  prefixOf,
  registerKey,
  selectorOf,
  termIn,
  type RegisterChange,
  type RegisterKey,
  type RegisterState,
} from '../../backends/registers.ts';
import type { Selector } from '../../selector.ts';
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
  /** A leader's value, a singleton's class, or the tokens that an operator revokes. */
  readonly data: unknown;
  /** Not null while the lock stays with this holder's node (stay.ts). The register then does not show if it is held. */
  readonly stay: 'kept' | 'recalled' | null;
}

/** The changes that one node makes to the queue. It is idempotent, provided that only its first new request steals. */
export interface QueueUpdate {
  readonly lease: LeaseId | null;
  /**
   * Entries of `lease` that are not listed here are removed. `mode` is null for a request that was queued before. An
   * entry has a token only if it has borrowed the lock from a stay.
   */
  readonly requests: ReadonlyMap<number, { readonly entry: QueueEntry; readonly mode: AcquireMode | null }>;
  /**
   * Requests whose callers are about to time out. Unless they are granted, they go to the end of the queue. Otherwise
   * an overloaded lock would pass from one caller that has just timed out to the next, and serve none.
   */
  readonly late?: ReadonlySet<number>;
  /** The token of a stay that has been recalled. A steal takes no lock from any other stay. */
  readonly recalledToken?: number | null;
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

export function lockSelector(kind?: LockKind): Selector {
  return selectorOf(SPACE, kind);
}

/** Entries are stored as arrays, which are a third of the size of objects. A malformed entry is ignored. */
export function readQueue(found: RegisterState): QueueEntry[] {
  const stored = termIn(found);
  if (!Array.isArray(stored)) return [];
  return stored.filter(isStoredEntry).map(([lease, id, pid, permits, isFenced, sinceMs, given, data, stay = null]) => {
    const token = given === THIS_VERSION ? found.version : given;
    return { lease, id, pid, permits, isFenced, sinceMs, token, data, stay };
  });
}

type StoredEntry = [LeaseId, number, Pid, number, boolean, number, number | null, unknown, QueueEntry['stay']?];

function isStoredEntry(value: unknown): value is StoredEntry {
  return Array.isArray(value) && typeof value[0] === 'string' && isPid(value[2]) && Number.isFinite(value[5]);
}

/** Returns the change that applies the update. Unless `mustWrite` is set, it writes only if the queue differs. */
export function queueChange(update: QueueUpdate, mustWrite: boolean): RegisterChange {
  return (found) => {
    const before = readQueue(found);
    const after = applyUpdate(before, update);
    if (!mustWrite && after.length === before.length && after.every((entry, i) => entry === before[i])) return KEEP;
    return after.length === 0 ? null : bytesOfQueue(after);
  };
}

/** Returns the change that asks a node to end its stay. */
export function recallChange(kept: QueueEntry): RegisterChange {
  return (found) => {
    const [first, ...waiters] = readQueue(found);
    return first?.stay === 'kept' && isSameEntry(first, kept)
      ? bytesOfQueue([{ ...first, stay: 'recalled' }, ...waiters])
      : KEEP;
  };
}

function bytesOfQueue(queue: readonly QueueEntry[]): string {
  return bytesOf(
    queue.map((e): StoredEntry => [e.lease, e.id, e.pid, e.permits, e.isFenced, e.sinceMs, e.token, e.data, e.stay]),
  );
}

export function isSameEntry(a: QueueEntry, b: QueueEntry): boolean {
  return a.id === b.id && a.lease === b.lease;
}

/** The entry of a stay that must be recalled before a request that does not wait can be answered. */
export function stayIn([first]: readonly QueueEntry[], recalledToken: number | null = null): QueueEntry | null {
  return first !== undefined && first.stay !== null && first.token !== recalledToken ? first : null;
}

/** Whether any node may/** Whether any node may remove the entry. */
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
    return [updated(entry, wanted)];
  });
  const isLate = (entry: QueueEntry): boolean =>
    entry.lease === lease && entry.token === null && late?.has(entry.id) === true;
  queue = [...queue.filter((entry) => !isLate(entry)), ...queue.filter(isLate)];
  for (const [id, { entry, mode }] of requests) {
    if (mode === null || queued.has(id)) continue;
    if (mode === 'wait') queue.push(entry);
    else if (stayIn(queue, update.recalledToken) !== null) continue;
    else if (mode === 'steal') queue = steal(queue, entry, systemMs);
    else {
      const tried = grant([...queue, entry], systemMs);
      if (tried.at(-1)?.token !== null) queue = tried;
    }
  }
  return grant(queue, systemMs);
}

/** Whether an operator has taken the lock away from the holders whose tokens are the entry's data. */
export function isRevocation({ data }: Pick<QueueEntry, 'data'>): boolean {
  return Array.isArray(data) && data.every(Number.isInteger);
}

/** A revocation is refused if the lock has changed hands. */
function steal(queue: QueueEntry[], entry: QueueEntry, systemMs: number): QueueEntry[] {
  const tokens = queue.flatMap(({ token }) => token ?? []);
  const isAsSeen = (): boolean =>
    tokens.length > 0 && tokens.every((token) => (entry.data as number[]).includes(token));
  if (isRevocation(entry) && !isAsSeen()) return queue;
  return grant([entry, ...queue.filter(({ token }) => token === null)], systemMs);
}

/** Returns the same object if nothing has changed. A recall remains until the stay ends. */
function updated(entry: QueueEntry, wanted: QueueEntry): QueueEntry {
  if (wanted.token !== null && (wanted.token !== entry.token || entry.stay !== null)) return wanted;
  const stay = wanted.stay && (entry.stay ?? wanted.stay);
  return stay === entry.stay && equalTerms(entry.data, wanted.data) ? entry : { ...entry, data: wanted.data, stay };
}

/** Grants requests from the front of the queue while the permits allow another holder. No request overtakes another. */
function grant(queue: readonly QueueEntry[], sinceMs: number): QueueEntry[] {
  let permits = Infinity;
  return queue.map((entry, holdersAhead) => {
    permits = Math.min(permits, entry.permits);
    return entry.token === null && holdersAhead < permits ? { ...entry, token: THIS_VERSION, sinceMs } : entry;
  });
}
