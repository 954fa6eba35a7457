/** The singletons that run on one thread. A periodic check reports those that are stuck in their start or in a call. */
import { isTuple, type Pid } from '../../../runtime/index.ts';
import { describeValue, type Scheduler } from '../../../runtime/internal.ts';
import type { Hold } from '../locks/hold.ts';
import { log } from '../log-messages.ts';
import type { SingletonJob } from './spec.ts';

export interface RunningSingleton {
  readonly job: SingletonJob;
  readonly startedMs: number;
  readonly runner: Pid;
  readonly hold: Hold;
  /** Null while the singleton is starting. */
  pid: Pid | null;
}

/** What a singleton was busy with at an earlier check. */
interface Activity {
  readonly work: unknown;
  readonly sinceMs: number;
  checks: number;
}

const CHECK_MS = 5000;
const STUCK_CHECKS = 2;

const runningAt: WeakMap<Scheduler, Map<string, RunningSingleton>> = new WeakMap();
const activities: WeakMap<RunningSingleton, Activity> = new WeakMap();

/** Records a singleton until the returned function is called. */
export function addRunning(at: Scheduler, singleton: RunningSingleton): () => void {
  const known = runningAt.get(at);
  const running = (known ?? new Map<string, RunningSingleton>()).set(singleton.runner.key, singleton);
  runningAt.set(at, running);
  if (known === undefined) checkLater(at, running);
  return () => void running.delete(singleton.runner.key);
}

/** Returns the singletons on this thread, in the order in which they started. */
export function runningOn(at: Scheduler): ReadonlyMap<string, RunningSingleton> {
  return runningAt.get(at) ?? new Map();
}

/**
 * Returns the hold of the singleton that is, or supervises, the process `from`. It follows links through supervisors.
 */
export function findHold(at: Scheduler, from: Pid, seen: Set<string> = new Set()): Hold | undefined {
  for (const { pid, active } of at.find(from)?.links?.values() ?? []) {
    if (!active || seen.has(pid.key)) continue;
    seen.add(pid.key);
    const isSupervisor = at.find(pid)?.server?.kind === 'supervisor';
    const hold = runningAt.get(at)?.get(pid.key)?.hold ?? (isSupervisor ? findHold(at, pid, seen) : undefined);
    if (hold !== undefined) return hold;
  }
  return undefined;
}

function checkLater(at: Scheduler, running: ReadonlyMap<string, RunningSingleton>): void {
  const check = (): void => {
    for (const singleton of running.values()) checkProgress(at, singleton);
    if (running.size > 0) checkLater(at, running);
    else runningAt.delete(at);
  };
  at.env.setTimer(CHECK_MS, check, true);
}

function checkProgress(at: Scheduler, singleton: RunningSingleton): void {
  const { job, pid, runner } = singleton;
  const server = pid === null ? null : at.find(pid)?.server;
  const work = pid === null ? runner : (server?.pendingCallback ?? null);
  const before = activities.get(singleton);
  if (work === null) activities.delete(singleton);
  else if (before?.work !== work) activities.set(singleton, { work, sinceMs: at.env.systemTime(), checks: 0 });
  else if (++before.checks === STUCK_CHECKS) {
    const last = server?.lastMessage;
    const message = pid === null ? null : describeValue(isTuple(last) ? last.at(-1) : last, 200);
    const since = new Date(before.sinceMs).toISOString();
    const key = describeValue(job.key);
    log(at, { code: 'singleton_stuck', key, process: (pid ?? runner).toString(), since, message });
  }
}
