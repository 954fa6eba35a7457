/**
 * Who makes a call: the `self` that was given, else the process whose code runs. From outside any process a short-lived
 * process of this thread's node does it; that one has no life to link to, so `startLink` from outside starts without a
 * link.
 */
import { otpError } from '../errors.ts';
import {
  assertKnown,
  assertTimeout,
  copyInner,
  copyTerm,
  currentSelf,
  givingWay,
  innerOf,
  keepFollowed,
  nobodyOf,
  runProcess,
  scheduler,
  withScheduler,
  type OptionNames,
} from '../../runtime/internal.ts';
import type { Self } from '../../runtime/index.ts';

/** Every function of this folder that needs a process takes this last. */
export interface CallerOptions {
  /** The calling process; default: the one whose code runs. */
  readonly self?: Self;
}

export const CALLER_OPTIONS: Readonly<Record<keyof CallerOptions, true>> = { self: true };
export const CALL_OPTIONS: OptionNames = { ...CALLER_OPTIONS, timeoutMs: true };

/**
 * For a function that is called `what` and takes options of these names. Rejects with `badarg` when there are others,
 * and with `no_node` when there is neither a process nor a node in this thread. `fn` gets `message` as it is now, also
 * where it runs a little later.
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
    // it is refused at once, and may try again and again
    if (self !== undefined) return givingWay(self, () => fn(self, false, message)) as Promise<T>;
    const copy = copyTerm(message);
    return withScheduler((at) => runProcess(at, (own) => fn(standIn(own), true, copy)));
  } catch (error) {
    return Promise.reject(error as Error);
  }
}

/** For what makes no sense outside of a process. @throws `badarg` */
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
 * As `inProcess` for a message that nobody answers. From outside, what is sent leaves in the order of these calls, a
 * little later, and before the calls that follow.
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
  scheduler().spawn(keepFollowed((own) => fn(standIn(own), copy)));
}

/** Before anything is sent. */
function assertGiven(options: object, names: OptionNames, what: string): void {
  assertKnown(options, names, what);
  assertTimeout(options, what);
}

/** All code of a thread that has no process is one sender. */
function standIn(self: Self): Self {
  const inner = innerOf(self);
  inner.duty = nobodyOf(inner.scheduler);
  return self;
}
