/** Reads the locks, singletons, leaders and schedules for the dashboard. */
import { describeValue, type Scheduler } from '../../../runtime/internal.ts';
import { nameInKey } from '../../backends/registers.ts';
import { cron } from '../../coordination/cron/cron.ts';
import type { ScheduleStatus } from '../../coordination/cron/status.ts';
import { leader } from '../../coordination/leader.ts';
import { callService, liveEntries, OPERATION_MS } from '../../coordination/lock-server/client.ts';
import type { LiveEntry } from '../../coordination/lock-server/messages.ts';
import { isRevocation, lockKey, SHARED, type LockKind } from '../../coordination/lock-server/queue.ts';
import type {
  CoordinationResponse,
  Holder,
  Listed,
  ObservedLeader,
  ObservedLock,
  ObservedSchedule,
} from './api-types.ts';
import { describeName, isTooLong, keyId, keyOfId, NAME_MAX } from './key-ids.ts';
import { matcher, PAGE_SIZE } from './search.ts';

/** Everything that the store has, from which each request selects its page. */
export interface Work {
  readonly nowAtMs: number;
  readonly locks: readonly ObservedLock[];
  readonly singletons: readonly ObservedLock[];
  readonly elections: readonly ObservedLock[];
  readonly actorTypes: readonly ObservedLock[];
  readonly schedules: readonly ObservedSchedule[];
}

const { compare } = new Intl.Collator('en', { numeric: true });

export async function readWork(at: Scheduler): Promise<Work> {
  const list = async (lockKind: LockKind): Promise<ObservedLock[]> =>
    (await callService(at, { kind: 'queues', lockKind, prefix: null }, OPERATION_MS))
      .filter(({ entries }) => entries.length > 0)
      .map(({ key, entries }) => observedLock(nameInKey(key), entries, 1))
      .sort((a, b) => (lockKind === 'lock' ? b.waiting - a.waiting : 0) || compare(a.name, b.name));
  const [locks, singletons, elections, actorTypes, schedules] = await Promise.all([
    list('lock'),
    list('singleton'),
    list('leader'),
    list('actors'),
    cron.list(),
  ]);
  const nowAtMs = at.env.systemTime();
  return { nowAtMs, locks, singletons, elections, actorTypes, schedules: schedules.map(observedSchedule) };
}

/** Selects the items whose name contains `find`, beginning with the one at position `from`. */
export async function pageOfWork(work: Work, find: string, from: number): Promise<CoordinationResponse> {
  const fits = matcher(find);
  const listed = <T extends { readonly name: string }>(all: readonly T[]): Listed<T> => {
    const found = all.filter(({ name }) => fits(name));
    return { total: found.length, shown: found.slice(from, from + PAGE_SIZE) };
  };
  const heldBy: Record<string, number> = {};
  for (const { holders } of [...work.locks, ...work.singletons, ...work.elections, ...work.actorTypes])
    for (const { node } of holders) heldBy[node] = (heldBy[node] ?? 0) + 1;
  const leaders = listed(work.elections);
  return {
    nowAtMs: work.nowAtMs,
    from,
    pageSize: PAGE_SIZE,
    waiting: work.locks.reduce((sum, { waiting }) => sum + waiting, 0),
    heldBy,
    locks: listed(work.locks),
    singletons: listed(work.singletons),
    leaders: { ...leaders, shown: await Promise.all(leaders.shown.map(withValue)) },
    schedules: listed(work.schedules),
  };
}

export async function observeLock(at: Scheduler, id: string): Promise<ObservedLock> {
  const name = keyOfId(id);
  return observedLock(name, await liveEntries(at, lockKey('dashboard', 'lock', name)), Infinity);
}

function observedLock(name: unknown, entries: readonly LiveEntry[], waitersMax: number): ObservedLock {
  const waiters = entries.filter(({ token }) => token === null);
  return {
    id: keyId(name),
    name: describeName(name),
    holders: entries.filter(({ token }) => token !== null).map(holderOf),
    waiters: waiters.slice(0, waitersMax).map(holderOf),
    waiting: waiters.length,
  };
}

function holderOf(entry: LiveEntry): Holder {
  const { id: request, pid, sinceMs: sinceAtMs, token } = entry;
  const permits = entry.permits === SHARED ? null : entry.permits;
  return {
    node: pid.node,
    request,
    process: pid.toString(),
    sinceAtMs,
    token,
    permits,
    isRevocation: isRevocation(entry),
  };
}

async function withValue(lock: ObservedLock): Promise<ObservedLeader> {
  const current = isTooLong(lock.id) ? null : await leader.current(keyOfId(lock.id));
  return { ...lock, value: current && describeValue(current.value, NAME_MAX) };
}

function observedSchedule({ next, running, past, ...schedule }: ScheduleStatus): ObservedSchedule {
  return {
    ...schedule,
    id: keyId(schedule.name),
    nextAtMs: next?.getTime() ?? null,
    running: running.map(({ tick, node, startedAt }) => ({ tick, node, startedAtMs: startedAt.getTime() })),
    past: past.map(({ tick, outcome, node, startedAt, endedAt, error }) => ({
      ...{ tick, outcome, node, error },
      startedAtMs: startedAt?.getTime() ?? null,
      endedAtMs: endedAt.getTime(),
    })),
  };
}
