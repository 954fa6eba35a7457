/** Lists the holders and waiters of locks, and takes a lock away for an operator. */
import type { Pid } from '../../../runtime/index.ts';
import { runningScheduler } from '../../../runtime/internal.ts';
import { nameInKey } from '../../backends/registers.ts';
import { unwrapChecked } from '../../key.ts';
import { currentScheduler, refuseNoNode } from '../../calls/scheduler.ts';
import { createPrefix } from '../../selector.ts';
import { pause, within } from '../../waiting.ts';
import { coordinationError } from '../error-messages.ts';
import { callService } from '../lock-server/client.ts';
import type { LiveEntry } from '../lock-server/messages.ts';
import { SHARED, type LockKind } from '../lock-server/queue.ts';
import { ANY, assertValidOptions, DURATION, SIGNAL, type OptionRules } from '../../calls/options.ts';
import type { Hold } from './hold.ts';
import { type WaitForLock } from './options.ts';
import { runWithLocks } from './with-lock.ts';

const QUERY_RULES: OptionRules = { prefix: ANY, signal: SIGNAL, timeoutMs: DURATION };

/** The options of `Paxtor.query`. */
export interface LockQueryOptions extends Pick<WaitForLock, 'signal' | 'timeoutMs'> {
  /** Selects the keys that begin with this string, or with these elements of an array or tuple. Default: all keys. */
  readonly prefix?: unknown;
}

/** A holder or a waiter. */
export interface LockRequestStatus {
  readonly node: string;
  /** The process that holds the lock. For `withLock` it is an internal process of the caller's thread. */
  readonly pid: Pid;
  /** The fencing token of a holder, or null for a waiter. */
  readonly token: number | null;
  /** When the request was granted, or queued if it is still waiting, in milliseconds since 1970. */
  readonly sinceMs: number;
  /** The maximum number of holders: 1 for an exclusive lock, more for a semaphore, and null for a shared lock. */
  readonly permits: number | null;
  /** The lease duration of the request's node, in milliseconds. */
  readonly leaseMs: number;
}

/** One lock, as `Paxtor.query` reports it. */
export interface LockStatus {
  readonly key: unknown;
  readonly holders: readonly LockRequestStatus[];
  /** The waiting requests, in the order in which they will be granted. */
  readonly waiters: readonly LockRequestStatus[];
}

/**
 * Lists the locks that are held anywhere in the cluster. The result reflects the caller's earlier requests and
 * releases.
 *
 * ```ts
 * for (const { key, holders, waiters } of await Paxtor.query({ prefix: 'jobs/' }))
 *   console.log(key, holders[0]?.node, waiters.length);
 * ```
 *
 * The result is not a snapshot, because each lock is read separately. The holders on a failed node are listed until its
 * lease has expired. Rejects with `no_quorum`, `timeout`, `aborted`, `no_bucket` and `invalid_value`.
 */
export function queryLocks(options: LockQueryOptions = {}): Promise<LockStatus[]> {
  return listLocks('lock', options);
}

/** Like `queryLocks`, but for any kind of lock, such as those of leaders and singletons. */
export async function listLocks(kind: LockKind, options: LockQueryOptions = {}): Promise<LockStatus[]> {
  const operation = 'Paxtor.query';
  assertValidOptions(operation, options, QUERY_RULES);
  const { prefix, signal, timeoutMs = Infinity } = options;
  const selector = prefix === undefined ? null : unwrapChecked(operation, createPrefix(prefix, 'options.prefix'));
  const at = runningScheduler() ?? (await refuseNoNode());
  const call = {
    kind: 'queues',
    lockKind: kind,
    prefix: selector?.kind === 'prefix' ? selector.prefix : null,
  } as const;
  const queues = await within(callService(at, call, Infinity), at.env, timeoutMs, signal);
  if (queues === null) throw coordinationError('lock_service_timeout', 'not-applied', { timeoutMs });
  return queues
    .filter(({ entries }) => entries.length > 0)
    .map(({ key, entries }) => ({
      key: nameInKey(key),
      holders: entries.filter(({ token }) => token !== null).map(statusOf),
      waiters: entries.filter(({ token }) => token === null).map(statusOf),
    }));
}

function statusOf({ pid, token, sinceMs, permits, leaseMs }: LiveEntry): LockRequestStatus {
  return { node: pid.node, pid, token, sinceMs, permits: permits === SHARED ? null : permits, leaseMs };
}

/**
 * Steals a lock and keeps it for `keepMs`, so that a holder that is partitioned has stopped before the next begins.
 * With `tokens`, it resolves to false without any effect unless they include the tokens of all holders.
 */
export function forceRelease(
  kind: LockKind,
  name: unknown,
  keepMs: number,
  onTaken: () => void,
  tokens: readonly number[] | null = null,
): Promise<boolean> {
  const { env } = currentScheduler();
  const keep = async (holds: readonly Hold[] | null): Promise<boolean> => {
    if (holds === null) return false;
    onTaken();
    await pause(env, keepMs, holds[0]?.signal);
    return true;
  };
  return runWithLocks('release', kind, [name], { steal: true }, keep, tokens);
}
