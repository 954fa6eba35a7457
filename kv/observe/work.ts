/** Locks, singletons, leaders and schedules: everything that the cluster agrees on by its locks, for the page. */
import { hasCode } from '../../runtime/index.ts';
import { describeValue } from '../../runtime/internal.ts';
import { kv } from '../keys/kv.ts';
import { leaderOf, proclaimedKeyOf, readProclaimed } from '../leader/proclaimed.ts';
import { listLocks, type LockStatus, type LockTicket } from '../locks/list-locks.ts';
import { LOCK_BUCKET } from '../locks/messages.ts';
import { isLockOfRun } from '../coordination/cron/register.ts';
import { cron } from '../coordination/cron/cron.ts';
import type { ScheduleStatus } from '../coordination/cron/status.ts';
import { singletonOf } from '../coordination/singletons/messages.ts';
import { describeName, isTooLong, keyId, keyOfId, NAME_MAX } from './ids.ts';
import type { Holder, Listed, ObservedLeader, ObservedLock, ObservedSchedule, WorkAnswer } from './answers.ts';

const LISTED_MAX = 500;
const WAITERS_MAX = 20;
const ANSWER_MS = 2500;
const NO_QUORUM =
  'Not known: too few members answer. Until more are back no lock is given, and no singleton or job begins.';

/** Called in a process of the node. `find`: only what has this in its name. */
export async function observeWork(nowAtMs: number, find: string): Promise<WorkAnswer> {
  const nothing = { total: 0, shown: [] };
  const none = { nowAtMs, waiting: 0, locks: nothing, singletons: nothing, leaders: nothing, schedules: nothing };
  let all: readonly LockStatus[];
  let schedules: readonly ScheduleStatus[];
  try {
    [all, schedules] = await Promise.all([listLocks({ timeoutMs: ANSWER_MS }), cron.list()]);
  } catch (error) {
    return { ...none, problem: hasCode(error, 'no_quorum') ? NO_QUORUM : (error as Error).message };
  }
  const fits = fitting(find);
  const kinds = { locks: [] as ObservedLock[], singletons: [] as ObservedLock[], leaders: [] as ObservedLock[] };
  let waiting = 0;
  for (const status of all) {
    if (isLockOfRun(status.key)) continue;
    const singleton = singletonOf(status.key);
    const leader = leaderOf(status.key);
    const key = singleton !== null ? singleton.key : leader !== null ? leader.name : status.key;
    const lock = observedLock(status, describeName(key));
    if (singleton === null && leader === null) waiting += lock.waiting;
    if (fits(lock.name)) kinds[singleton !== null ? 'singletons' : leader !== null ? 'leaders' : 'locks'].push(lock);
  }
  const leaders = listed(kinds.leaders, byWaiting);
  return {
    nowAtMs,
    problem: null,
    waiting,
    locks: listed(kinds.locks, byWaiting),
    singletons: listed(kinds.singletons, byName),
    leaders: { ...leaders, shown: await Promise.all(leaders.shown.map(withWords)) },
    schedules: listed(schedules.filter(({ name }) => fits(name)).map(observedSchedule), byName),
  };
}

/** Those that many wait for come first. */
const byWaiting = (a: ObservedLock, b: ObservedLock): number => b.waiting - a.waiting || byName(a, b);
const byName = (a: { readonly name: string }, b: { readonly name: string }): number =>
  a.name.localeCompare(b.name, 'en', { numeric: true });

export function listed<T>(all: readonly T[], order: (a: T, b: T) => number, most: number = LISTED_MAX): Listed<T> {
  return { total: all.length, shown: [...all].sort(order).slice(0, most) };
}

export function fitting(find: string): (name: string) => boolean {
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

function holderOf({ node, pid, sinceMs, token, permits }: LockTicket): Holder {
  return { node, process: pid.toString(), sinceAtMs: sinceMs, token, permits };
}

/** With what the leader says of itself. */
async function withWords(lock: ObservedLock): Promise<ObservedLeader> {
  if (isTooLong(lock.id)) return { ...lock, says: null };
  const election = leaderOf(keyOfId(lock.id));
  const options = { bucket: LOCK_BUCKET, timeoutMs: ANSWER_MS } as const;
  const said = await kv.get(proclaimedKeyOf(election?.name), options).catch(() => null);
  const last = readProclaimed(said).at(-1);
  const isPresent = last !== undefined && lock.holders.some(({ token }) => token === last.token);
  return { ...lock, says: isPresent ? describeValue(last.value, NAME_MAX) : null };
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
