/** Runs a function in a temporary process, so that code outside any process can receive, link and monitor. */
import { runtimeError, type QuorateError } from '../errors.ts';
import { invalidType } from '../invalid-argument.ts';
import { explainReason } from '../term/explain.ts';
import { ProcessExit } from './exit.ts';
import { keepContext } from './context.ts';
import type { ProcessState } from './process-state.ts';
import type { Scheduler } from './scheduler.ts';
import type { Self, SpawnOptions } from './self.ts';

/**
 * Runs `fn` in a new process and resolves to its result. Rejects with the error that `fn` throws, or with `exited` if
 * the process exits before `fn` returns. `fn` sees the caller's AsyncLocalStorage values.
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
        // Subclasses of ProcessExit, such as the error of a failed call, carry more than a reason and are kept.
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
