/**
 * Coordinates shutdown between applications and store nodes, because either may be the one that exits the OS process.
 */
import { inspect } from 'node:util';
import { isMainThread } from 'node:worker_threads';
import { hasCode } from '../../runtime/index.ts';
import { logLine, realEnv, stderrLogger, writeLog } from '../../runtime/internal.ts';
import { APPLICATION_LOG } from '../log-messages.ts';

const DUPLICATE_SIGNAL_MS = 1000;
const STOP_ERROR_CODES = ['stopped', 'no_bucket', 'no_node'];

/**
 * Calls `then` when a signal no longer counts as a duplicate. A parent in the same process group, such as npm, forwards
 * a signal that this OS process has already received. The extra event loop turn reads any signal that arrived while the
 * thread was busy.
 */
export function afterDuplicateWindow(then: () => void): void {
  realEnv.setTimer(DUPLICATE_SIGNAL_MS, () => realEnv.yieldTurn(then), true);
}

export interface Stoppable {
  /**
   * Shuts down gracefully. With `endsProgram`, the OS process is about to exit, so pending operations need not be
   * notified of the stop.
   */
  stop(how?: { readonly endsProgram: boolean }): Promise<void>;
}

/** The nodes that must shut down gracefully before the library exits the OS process. */
export const stopBeforeExit: Set<Stoppable> = new Set();

interface Holder {
  /** Whether the library will exit the OS process anyway. */
  endsProgram?(): boolean;
  onHeld?(): void;
}

const holders: Set<Holder> = new Set();
const held: unknown[] = [];

/**
 * Defers uncaught errors until the returned function has been called by every holder, and then rethrows the first
 * error. A shutdown aborts operations whose errors the application may not catch, and such an error must not end the OS
 * process in the middle of a handoff. An error that only reports the shutdown is dropped if the library will exit
 * anyway.
 */
export function holdErrors(holder: Holder = {}): () => void {
  if (isMainThread && process.listenerCount('uncaughtException') === 0) process.on('uncaughtException', hold);
  holders.add(holder);
  return () => {
    if (!holders.delete(holder) || holders.size > 0) return;
    process.off('uncaughtException', hold);
    // Throw in a later turn, so that code which awaits the stop runs first and can exit in its own way.
    for (const error of held.splice(0))
      realEnv.yieldTurn(() => {
        throw error;
      });
  };
}

function hold(error: unknown): void {
  if (isCausedByStop(error) && [...holders].some((holder) => holder.endsProgram?.())) return;
  if (held.length === 0) held.push(error);
  logUnlessCausedByStop(error);
  for (const holder of holders) holder.onHeld?.();
}

/** Logs an unrelated error immediately, because the OS process may exit before the error is rethrown. */
export function logUnlessCausedByStop(error: unknown): void {
  if (isCausedByStop(error)) return;
  writeLog(stderrLogger(), logLine(APPLICATION_LOG, '', { code: 'uncaught_during_shutdown', detail: inspect(error) }));
}

function isCausedByStop(error: unknown): boolean {
  return [error, (error as Error | null)?.cause].some((one) => STOP_ERROR_CODES.some((code) => hasCode(one, code)));
}
