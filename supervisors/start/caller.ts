/**
 * Determines the calling process of an API function: the `self` option, or else the current process. Outside a process,
 * a temporary process makes the call. A link to that process would be useless, so `startLink` creates none.
 */
import { otpError } from '../errors.ts';
import {
  assertKnown,
  assertTimeout,
  copyInner,
  copyTerm,
  currentSelf,
  withTurnBudget,
  innerOf,
  keepTraceContext,
  placeholderPid,
  runProcess,
  scheduler,
  withScheduler,
  type OptionNames,
} from '../../runtime/internal.ts';
import type { Self } from '../../runtime/index.ts';

/** The option that every function which acts for a process accepts in its last argument. */
export interface CallerOptions {
  /** The calling process. Default: the current process. */
  readonly self?: Self;
}

export const CALLER_OPTIONS: Readonly<Record<keyof CallerOptions, true>> = { self: true };
export const CALL_OPTIONS: OptionNames = { ...CALLER_OPTIONS, timeoutMs: true };

/**
 * Runs `fn` in the calling process, or in a temporary process. `fn` gets `message` with its present contents, even if
 * `fn` runs later. `what` names the API function in errors.
 *
 * @throws (rejects) `badarg` for an option that is not in `names`; `no_node` if this thread has no node
 */
export function inProcess<T>(
  options: CallerOptions | undefined,
  what: string,
  names: OptionNames,
  fn: (self: Self, outside: boolean, message: unknown) => Promise<T>,
  message?: unknown,
): Promise<T> {
  try {
    if (options !== undefined) assertGiven(options, names, what);
    const self = options?.self ?? currentSelf();
    if (self !== undefined && innerOf(self).alive) return fn(self, false, message);
    // The call of a dead process fails immediately, so a retry loop must yield to the event loop.
    if (self !== undefined) return withTurnBudget(self, () => fn(self, false, message)) as Promise<T>;
    const copy = copyTerm(message);
    return withScheduler((at) => runProcess(at, (own) => fn(asExternalCaller(own), true, copy)));
  } catch (error) {
    return Promise.reject(error as Error);
  }
}

/** Returns the calling process, for functions that require one. @throws `badarg` outside a process */
export function requireCaller(
  options: CallerOptions | undefined,
  what: string,
  names: OptionNames = CALLER_OPTIONS,
): Self {
  if (options !== undefined) assertGiven(options, names, what);
  const self = options?.self ?? currentSelf();
  if (self !== undefined) return self;
  throw otpError('needs_process', { operation: what });
}

/**
 * Like `inProcess`, for a message without a reply. Outside a process, the message is sent asynchronously, but in order
 * and before later calls.
 *
 * @throws `no_node`, `not_sendable`, `badarg`
 */
export function withCaller<T>(
  options: CallerOptions | undefined,
  what: string,
  message: T,
  fn: (self: Self, message: T) => void,
  names: OptionNames = CALLER_OPTIONS,
): void {
  if (options !== undefined) assertGiven(options, names, what);
  const self = options?.self ?? currentSelf();
  if (self !== undefined) return fn(self, message);
  const copy = copyInner(message) as T;
  scheduler().spawn(keepTraceContext((own) => fn(asExternalCaller(own), copy)));
}

/** Validates the options before anything is sent. */
function assertGiven(options: object, names: OptionNames, what: string): void {
  assertKnown(options, names, what);
  assertTimeout(options, what);
}

/**
 * Marks a process as acting for code outside any process. For message ordering, all code on a thread that runs outside
 * a process counts as one sender.
 */
function asExternalCaller(self: Self): Self {
  const inner = innerOf(self);
  inner.duty = placeholderPid(inner.scheduler);
  return self;
}
