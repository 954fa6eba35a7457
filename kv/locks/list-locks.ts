/** Who holds the locks of the cluster, and who waits for them, as the members have it now. */
import { runningScheduler } from '../../runtime/internal.ts';
import type { Pid } from '../../runtime/index.ts';
import { collectCells } from '../bucket/collect-keys.ts';
import { createPrefix } from '../server/selector.ts';
import { StoreError } from '../errors.ts';
import { accepted, decodeKey } from '../key.ts';
import { readWaitOptions, type WaitOptions } from '../operations/kv-options.ts';
import { tokenOf } from '../paxos/ballot.ts';
import type { Ticket } from '../paxos/messages.ts';
import { holdersOf, ticketsOf } from '../paxos/tickets.ts';
import { refuseUnanswered } from '../operations/run-request.ts';
import { refuseNoNode } from '../server/scheduler.ts';
import { within } from '../server/waiting.ts';
import { SHARED } from './lock-options.ts';
import { LOCK_BUCKET } from './messages.ts';

export interface LockQueryOptions extends WaitOptions {
  /**
   * Only locks whose keys begin so: a string, or the first elements of an array or a tuple, as `PaxosKV.watch` has it.
   */
  readonly prefix?: unknown;
}

/** One who holds a lock, or waits for it. */
export interface LockTicket {
  readonly node: string;
  /** The process that has the lock; of `withLock` the one that speaks for its thread. */
  readonly pid: Pid;
  /** The fencing token; null while it waits. */
  readonly token: string | null;
  /** Since when it has the lock, or waits for it: system time of a node, in milliseconds. */
  readonly sinceMs: number;
  /** Among how many holders it bears to be, itself included: 1 is exclusive, null any number (`shared`). */
  readonly permits: number | null;
}

export interface LockStatus {
  readonly key: unknown;
  readonly holders: readonly LockTicket[];
  /** Whose turn is next comes first. */
  readonly waiters: readonly LockTicket[];
}

/**
 * The locks that are held anywhere in the cluster, with who holds them and who waits.
 *
 * ```ts
 * for (const { key, holders, waiters } of await Paxtor.query({ prefix: 'jobs/' }))
 *   console.log(key, holders[0]?.node, waiters.length);
 * ```
 *
 * Asks the members and agrees on nothing: a lock that is taken or released meanwhile may be there or not. Holders of a
 * node that died are there until others are let in. Rejects with `no_quorum` when fewer than a quorum of the members
 * answer in time, `timeout` behind too many other listings, `no_bucket` where this node keeps no locks, `aborted`,
 * `invalid_value`.
 */
export async function listLocks(options: LockQueryOptions = {}): Promise<LockStatus[]> {
  const of = 'Paxtor.query';
  if (typeof options !== 'object')
    throw new StoreError('invalid_value', 'not-applied', `${of}: options must be an object`);
  const { prefix, ...rest } = { ...options };
  const { timeoutMs } = accepted(of, readWaitOptions(LOCK_BUCKET, rest));
  const selector = prefix === undefined ? null : accepted(of, createPrefix(prefix, 'options.prefix'));
  const at = runningScheduler() ?? (await refuseNoNode());
  const over = new AbortController();
  let isBehindOthers = false;
  const asker = { signal: over.signal, stallsMsMax: Infinity, onWait: () => (isBehindOthers = true) };
  const listing = collectCells(at, LOCK_BUCKET, selector, asker).finally(() => (isBehindOthers = false));
  const cells = await within(listing, at.env, timeoutMs, options.signal).finally(() => over.abort());
  if (cells === null && isBehindOthers)
    throw new StoreError(
      'timeout',
      'not-applied',
      `${of}: ${timeoutMs} ms went by behind other listings, or a busy thread`,
    );
  if (cells === null) return refuseUnanswered(at, LOCK_BUCKET);
  return [...cells].flatMap(([key, cell]) => {
    const tickets = ticketsOf(cell);
    if (tickets.length === 0) return [];
    const holders = holdersOf(tickets).map(shown);
    const waiters = tickets.filter(({ token }) => token === null).map(shown);
    return [{ key: decodeKey(key), holders, waiters }];
  });
}

function shown({ pid, token, sinceMs, permits }: Ticket): LockTicket {
  return {
    node: pid.node,
    pid,
    token: token === null ? null : tokenOf(token),
    sinceMs,
    permits: permits === SHARED ? null : permits,
  };
}
