/** Tracks the default scheduler of this thread, which the free functions use when they are called outside a process. */
import { describeCopies } from '../copies.ts';
import { realEnv, refuseNextTurn, type Env } from '../env.ts';
import { runtimeError, type QuorateError } from '../errors.ts';
import { currentSelf } from '../process/context.ts';
import { innerOf } from '../process/internal-self.ts';
import type { Scheduler } from '../process/scheduler.ts';
import type { Self } from '../process/self.ts';

let defaultScheduler: Scheduler | null = null;
/** Code of an exited process can keep running, and must not start new work on a stopped scheduler. */
const stopped: WeakSet<Scheduler> = new WeakSet();
const secondarySchedulers: Set<Scheduler> = new Set();
let hasOneStopped = false;

export function setDefaultScheduler(scheduler: Scheduler): void {
  defaultScheduler = scheduler;
}

/** The first node that starts on a thread becomes the default. Nodes that start while it runs never do. */
export function offerDefaultScheduler(scheduler: Scheduler): void {
  if (defaultScheduler === null) defaultScheduler = scheduler;
  else secondarySchedulers.add(scheduler);
}

/** Called when the scheduler's node has stopped. */
export function releaseDefaultScheduler(scheduler: Scheduler): void {
  stopped.add(scheduler);
  secondarySchedulers.delete(scheduler);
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

/** Like `findScheduler`, but returns null for a stopped node. The async context of a process can outlive its node. */
export function runningScheduler(): Scheduler | null {
  const found = findScheduler();
  return found === null || stopped.has(found) ? null : found;
}

/** Returns the scheduler of the calling process, or else the thread's default scheduler. @throws `no_node` */
export function scheduler(): Scheduler {
  const found = runningScheduler();
  if (found === null) throw noNode();
  return found;
}

/** Like `scheduler`, for async functions. It rejects in the next turn so that a retry loop cannot block the thread. */
export function withScheduler<T>(work: (at: Scheduler) => Promise<T>): Promise<T> {
  const found = runningScheduler();
  return found === null ? refuseNextTurn(currentEnv(), noNode()) : work(found);
}

export function noNode(): QuorateError {
  if (secondarySchedulers.size > 0) return runtimeError('default_node_stopped', {});
  return runtimeError(hasOneStopped ? 'node_was_stopped' : 'no_node', { copies: describeCopies() });
}

/** Returns the `Env` of the current node, or the real environment if there is no node. */
export function currentEnv(): Env {
  return findScheduler()?.env ?? realEnv;
}

/**
 * Returns the `Self` of the calling process. Its `pid` corresponds to Erlang's `self/0`.
 *
 * ```ts
 * self().send(worker, 'start');
 * ```
 *
 * @throws `no_process` outside a process, and in a process that was started with `implicitSelf: false`
 */
export function self(): Self {
  const found = currentSelf();
  if (found === undefined) {
    throw runtimeError('no_process', { copies: describeCopies() });
  }
  return found;
}
