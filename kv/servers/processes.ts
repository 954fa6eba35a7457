/** Helpers for the processes that the store runs for itself. */
import { Exit, hasCode, type Self } from '../../runtime/index.ts';
import {
  currentSelf,
  innerOf,
  onAbort,
  reserveNames,
  runAs,
  runProcess,
  withScheduler,
  type Scheduler,
} from '../../runtime/internal.ts';
import { CallError } from '../../supervisors/index.ts';
import { stopped } from '../errors.ts';

// The store must be able to register its names even when the application has filled the name table.
reserveNames(/^\$|^(Paxtor|Quorate)\.|\.(Acceptor|Proposer|Learner|StandIn|Writer)$/);

/** Marks a long-lived process of the store. A slow peer never suspends it, since that would delay all other peers. */
export function markInternal(self: Self): void {
  innerOf(self).isInternal = true;
  self.setAsyncDist(true);
}

/** Runs application code, which may end its process, in a separate process that ends with `self`. */
export function runInHelper<T>(self: Self, fn: (own: Self) => T | Promise<T>): Promise<T> {
  return runProcess(innerOf(self).scheduler, (own) => {
    const unlisten = onAbort(self.signal, () => own.exit(own.pid, Exit.kill));
    onAbort(own.signal, unlisten);
    return fn(own);
  });
}

/**
 * Runs `fn` in the calling process, or in a helper process if there is none. If the node stops meanwhile, the error has
 * the outcome `ifStopped`.
 */
export async function inCallerOrHelper<T>(
  ifStopped: 'unknown' | 'not-applied',
  fn: (self: Self) => Promise<T>,
): Promise<T> {
  const self = currentSelf();
  if (self !== undefined) return fn(self);
  return withScheduler((at) => runProcess(at, fn)).catch((error: unknown) => {
    throw hasCode(error, 'exited') ? stopped('Paxtor', ifStopped) : error;
  });
}

/** Sleeps without consuming a message. The promise never resolves if the process exits meanwhile. */
export async function sleepInProcess(self: Self, ms: number): Promise<void> {
  await self.receive(() => false, { timeoutMs: ms, otherwise: null });
}

/**
 * Makes a call from a helper process, because the calling process may already be waiting for another reply. Resolves to
 * null if the server is not running, the call times out or this node stops.
 */
export async function tryCall<T>(at: Scheduler, call: (self: Self) => Promise<T>): Promise<T | null> {
  try {
    return await runProcess(at, call);
  } catch (error) {
    if (error instanceof CallError || hasCode(error, 'exited')) return null;
    throw error;
  }
}

const listeners: WeakMap<Scheduler, Self> = new WeakMap();

/**
 * Calls a listener of the application synchronously, on behalf of a process that this thread keeps for that purpose. A
 * listener that ends its calling process thus cannot end a process of the store.
 */
export function asListener(listener: () => void): void {
  const self = currentSelf();
  if (self === undefined || !innerOf(self).alive) return listener();
  const { scheduler } = innerOf(self);
  const kept = listeners.get(scheduler);
  runAs(kept !== undefined && innerOf(kept).alive ? kept : startListener(scheduler), listener);
}

function startListener(scheduler: Scheduler): Self {
  const made = scheduler.create(async (self) => {
    markInternal(self);
    for (;;) await self.receive();
  });
  made.duty = 'service';
  scheduler.begin(made);
  listeners.set(scheduler, made);
  return made;
}
