/**
 * Coordinates shutdown between applications and store nodes, because either may be the one that exits the OS process.
 */
import { inspect } from 'node:util';
import { isMainThread } from 'node:worker_threads';
import { hasCode } from '../../runtime/index.ts';
import { logLine, realEnv, stderrLogger, writeLog } from '../../runtime/internal.ts';
import { APPLICATION_LOG } from '../log-messages.ts';

const ECHO_MS = 1000;
const OF_STOP = ['stopped', 'no_bucket', 'no_node'];

/**
 * A signal soon after another is the same one, passed on by a parent in the same process group, as by npm. That time
 * ends only when signals were read once more: the thread may have been busy since.
 */
export function afterEcho(then: () => void): void {
  realEnv.setTimer(ECHO_MS, () => realEnv.yieldTurn(then), true);
}

export interface Stoppable {
  /** `endsProgram`: what waits for it need not hear of its end. */
  stop(how?: { readonly endsProgram: boolean }): Promise<void>;
}

/** What has to be stopped in order before the library ends the program. */
export const lastStops: Set<Stoppable> = new Set();

interface Holder {
  /** Will the library end the program anyway? */
  endsProgram?(): boolean;
  onHeld?(): void;
}

const holders: Set<Holder> = new Set();
const held: unknown[] = [];

/**
 * What a stop aborts, the program may not catch. That ends it as it would have, but not in the middle of a hand-over:
 * the first error is thrown again when all have called the result. Not one that only says that the node stops, where
 * the library ends the program anyway.
 */
export function holdErrors(holder: Holder = {}): () => void {
  if (isMainThread && process.listenerCount('uncaughtException') === 0) process.on('uncaughtException', hold);
  holders.add(holder);
  return () => {
    if (!holders.delete(holder) || holders.size > 0) return;
    process.off('uncaughtException', hold);
    // who has waited for the stop goes first, and may end the program in his own way
    for (const error of held.splice(0))
      realEnv.yieldTurn(() => {
        throw error;
      });
  };
}

function hold(error: unknown): void {
  if (isOfStop(error) && [...holders].some((holder) => holder.endsProgram?.())) return;
  if (held.length === 0) held.push(error);
  outlive(error);
  for (const holder of holders) holder.onHeld?.();
}

/** What the stop has not caused is shown at once: the program may end without an error, as by the signal. */
export function outlive(error: unknown): void {
  if (isOfStop(error)) return;
  writeLog(stderrLogger(), logLine(APPLICATION_LOG, '', { code: 'uncaught_during_shutdown', detail: inspect(error) }));
}

function isOfStop(error: unknown): boolean {
  return [error, (error as Error | null)?.cause].some((one) => OF_STOP.some((code) => hasCode(one, code)));
}
