/**
 * A process for one piece of work, as a promise: how code outside of any process does what only processes can.
 */
import { runtimeError, type QuorateError } from '../errors.ts';
import { invalidType } from '../invalid-argument.ts';
import { explainReason } from '../term/explain.ts';
import { ProcessExit } from './exit.ts';
import { keepContext } from './context.ts';
import type { ProcessState } from './process-state.ts';
import type { Scheduler } from './scheduler.ts';
import type { Self, SpawnOptions } from './self.ts';

/**
 * Runs `fn` in a process of its own and resolves to what it returns. Rejects with what it throws, or with `exited` (and
 * the reason) when the process ends without having returned: it exited, or others ended it. What the caller keeps in an
 * AsyncLocalStorage is there in `fn`, as in any function that is awaited.
 */
export function runProcess<T>(
  scheduler: Pick<Scheduler, 'spawn'>,
  fn: (self: Self) => T | Promise<T>,
  options: SpawnOptions = {},
): Promise<T> {
  if (typeof fn !== 'function') return Promise.reject(invalidType('run', 'fn', 'a function', fn));
  const run = keepContext(fn);
  return new Promise((resolve, reject) => {
    let settled = false;
    const pid = scheduler.spawn(async (self) => {
      try {
        const result = await run(self);
        settled = true;
        resolve(result);
      } catch (thrown) {
        settled = true;
        // Errors that only behave as exits, such as that of a failed call, say more than their reason.
        const isPlainExit = thrown instanceof ProcessExit && thrown.constructor === ProcessExit;
        reject(isPlainExit ? createExitedError(thrown.reason) : (thrown as Error));
      }
    }, options);
    (pid.target as ProcessState).onEnd = (reason) => {
      if (!settled) reject(createExitedError(reason));
    };
  });
}

function createExitedError(reason: unknown): QuorateError {
  const { text, error } = explainReason(reason);
  const exited = runtimeError('exited', { why: text }, error);
  // The reason is not enumerable, so printing the error shows only the message and the cause.
  Object.defineProperty(exited.details, 'reason', { value: reason });
  return exited;
}
