/** The scheduler that the free functions use outside of any process: that of the node which this thread belongs to. */
import { describeCopies } from '../copies.ts';
import { realEnv, refuseNextTurn, type Env } from '../env.ts';
import { runtimeError, type QuorateError } from '../errors.ts';
import { currentSelf } from '../process/context.ts';
import { innerOf } from '../process/internal-self.ts';
import type { Scheduler } from '../process/scheduler.ts';
import type { Self } from '../process/self.ts';

let defaultScheduler: Scheduler | null = null;
/** Code of their processes may go on, and is not to begin anything there. */
const stopped: WeakSet<Scheduler> = new WeakSet();
const besides: Set<Scheduler> = new Set();
let hasOneStopped = false;

export function setDefaultScheduler(scheduler: Scheduler): void {
  defaultScheduler = scheduler;
}

/** The first node of a thread gets it; those that start beside it never do. */
export function offerDefaultScheduler(scheduler: Scheduler): void {
  if (defaultScheduler === null) defaultScheduler = scheduler;
  else besides.add(scheduler);
}

/** Its node has stopped. */
export function releaseDefaultScheduler(scheduler: Scheduler): void {
  stopped.add(scheduler);
  besides.delete(scheduler);
  hasOneStopped ||= scheduler.env === realEnv;
  if (defaultScheduler === scheduler) defaultScheduler = null;
}

export function hasStopped(scheduler: Scheduler): boolean {
  return stopped.has(scheduler);
}

export function findScheduler(): Scheduler | null {
  const self = currentSelf();
  return self === undefined ? defaultScheduler : innerOf(self).scheduler;
}

/** The same, unless that has stopped: a process may lend its context for longer than it lives. */
export function runningScheduler(): Scheduler | null {
  const found = findScheduler();
  return found === null || stopped.has(found) ? null : found;
}

/** The scheduler of the calling process, or of the thread's node. @throws `no_node` */
export function scheduler(): Scheduler {
  const found = runningScheduler();
  if (found === null) throw noNode();
  return found;
}

/** The same for who is waited for. `no_node` comes a turn later, or a loop that asks again would keep the thread. */
export function withScheduler<T>(work: (at: Scheduler) => Promise<T>): Promise<T> {
  const found = runningScheduler();
  return found === null ? refuseNextTurn(presentEnv(), noNode()) : work(found);
}

export function noNode(): QuorateError {
  if (besides.size > 0) return runtimeError('default_node_stopped', {});
  return runtimeError(hasOneStopped ? 'node_was_stopped' : 'no_node', { copies: describeCopies() });
}

/**
 * Time, timers and randomness of the calling process's node, or of the thread's node; the real ones where no node runs.
 */
export function presentEnv(): Env {
  return findScheduler()?.env ?? realEnv;
}

/**
 * The calling process.
 *
 * ```ts
 * self().send(worker, 'start');
 * ```
 *
 * @throws `no_process` outside of one, and in one started with `implicitSelf: false`
 */
export function self(): Self {
  const found = currentSelf();
  if (found === undefined) {
    throw runtimeError('no_process', { copies: describeCopies() });
  }
  return found;
}
