/** Reads the locks, singletons, leaders and schedules for the dashboard. */
import { describeValue } from '../../../runtime/internal.ts';
import { cron } from '../../coordination/cron/cron.ts';
import type { ScheduleStatus } from '../../coordination/cron/status.ts';
import { leader } from '../../coordination/leader.ts';
import { listLocks, type LockRequestStatus, type LockStatus } from '../../coordination/locks/query.ts';
import type { LockKind } from '../../coordination/lock-server/queue.ts';
import type {
  Holder,
  Listed,
  ObservedLeader,
  ObservedLock,
  ObservedSchedule,
  CoordinationResponse,
} from './api-types.ts';
import { describeName, isTooLong, keyId, keyOfId, NAME_MAX } from './key-ids.ts';

const LISTED_MAX = 500;
const WAITERS_MAX = 20;
const TIMEOUT_MS = 2500;

/** Returns the items whose name contains `find`. Must be called in a process. */
export async function observeCoordination(nowAtMs: number, find: string): Promise<CoordinationResponse> {
  const nothing = { total: 0, shown: [] };
  const none = { nowAtMs, waiting: 0, locks: nothing, singletons: nothing, leaders: nothing, schedules: nothing };
  const list = (kind: LockKind): Promise<LockStatus[]> => listLocks(kind, { timeoutMs: TIMEOUT_MS });
  const fits = matcher(find);
  const observed = (all: readonly LockStatus[]): ObservedLock[] =>
    all.map((status) => observedLock(status, describeName(status.key))).filter(({ name }) => fits(name));
  try {
    const [locks, singletons, elections, schedules] = await Promise.all([
      list('lock'),
      list('singleton'),
      list('leader'),
      cron.list(),
    ]);
    const leaders = listed(observed(elections), byWaiting);
    return {
      nowAtMs,
      problem: null,
      waiting: locks.reduce((sum, { waiters }) => sum + waiters.length, 0),
      locks: listed(observed(locks), byWaiting),
      singletons: listed(observed(singletons), byName),
      leaders: { ...leaders, shown: await Promise.all(leaders.shown.map(withValue)) },
      schedules: listed(schedules.filter(({ name }) => fits(name)).map(observedSchedule), byName),
    };
  } catch (error) {
    return { ...none, problem: (error as Error).message };
  }
}

/** The lock with the most waiters comes first. */
const byWaiting = (a: ObservedLock, b: ObservedLock): number => b.waiting - a.waiting || byName(a, b);
const byName = (a: { readonly name: string }, b: { readonly name: string }): number =>
  a.name.localeCompare(b.name, 'en', { numeric: true });

export function listed<T>(all: readonly T[], order: (a: T, b: T) => number, most: number = LISTED_MAX): Listed<T> {
  return { total: all.length, shown: [...all].sort(order).slice(0, most) };
}

export function matcher(find: string): (name: string) => boolean {
  const wanted = find.toLowerCase();
  return (name) => wanted === '' || name.toLowerCase().includes(wanted);
}

function observedLock({ key, holders, waiters }: LockStatus, name: string): ObservedLock {
  return {
    id: keyId(key),
    name,
    holders: holders.map(holderOf),
    waiters: waiters.slice(0, WAITERS_MAX).map(holderOf),
    waiting: waiters.length,
  };
}

function holderOf({ node, pid, sinceMs, token, permits }: LockRequestStatus): Holder {
  return { node, process: pid.toString(), sinceAtMs: sinceMs, token, permits };
}

async function withValue(lock: ObservedLock): Promise<ObservedLeader> {
  const current = isTooLong(lock.id) ? null : await leader.current(keyOfId(lock.id), { timeoutMs: TIMEOUT_MS });
  return { ...lock, value: current && describeValue(current.value, NAME_MAX) };
}

function observedSchedule({ next, running, past, ...schedule }: ScheduleStatus): ObservedSchedule {
  return {
    ...schedule,
    nextAtMs: next?.getTime() ?? null,
    running: running.map(({ tick, node, startedAt }) => ({ tick, node, startedAtMs: startedAt.getTime() })),
    past: past.map(({ tick, outcome, node, startedAt, endedAt, error }) => ({
      ...{ tick, outcome, node, error },
      startedAtMs: startedAt?.getTime() ?? null,
      endedAtMs: endedAt.getTime(),
    })),
  };
}
