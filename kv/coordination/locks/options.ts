/** The options of locks. An invalid option causes an `invalid_value` error that names it, and no lock is requested. */
import { isPid, type Self } from '../../../runtime/index.ts';
import {
  assertValidOptions,
  BOOLEAN,
  invalidOption,
  isPositive,
  oneOf,
  SIGNAL,
  type OptionRule,
  type OptionRules,
} from '../../calls/options.ts';
import { assertArgument } from '../error-messages.ts';
import type { LockRequest } from '../lock-server/messages.ts';
import { SHARED } from '../lock-server/queue.ts';

/** The options that all functions that wait for a lock have in common. */
export interface WaitForLock {
  /** Ends the wait with `aborted`. It has no effect once the lock is granted. */
  readonly signal?: AbortSignal;
  /**
   * How many milliseconds to wait for the lock and for a quorum before rejecting with `timeout`. Default: no limit. It
   * must be above 0. To try once, use `ifAvailable`.
   */
  readonly timeoutMs?: number;
  /**
   * When this holder's node fails, `exclusive` (the default) admits the next holder after the lease has expired.
   * `fenced` admits it as soon as the connection is lost or two renewals are missed. The two may then overlap, so use
   * it only if every write is checked by its token.
   */
  readonly takeover?: 'exclusive' | 'fenced';
}

/** The options of `Paxtor.lock` and `leader.campaign`. */
export interface LockOptions extends WaitForLock {
  /** The process that will hold the lock. Default: the calling process. */
  readonly self?: Self;
}

/** The options of `withLock` and `withLocks`. */
export interface WithLockOptions extends WaitForLock {
  /** Any number of `shared` holders can have the lock together. Default: `exclusive`. */
  readonly mode?: 'exclusive' | 'shared';
  /** Makes the lock a semaphore with at most this many holders. It cannot be combined with `mode`. */
  readonly permits?: number;
  /** With true, the call does not wait, and the function gets null if the lock is not free. Default: false. */
  readonly ifAvailable?: boolean;
  /** With true, the call takes the lock from its holders at once. Their code may still be running. Default: false. */
  readonly steal?: boolean;
}

/** Even a free lock takes a round trip, so a wait of 0 ms would time out or succeed by chance. */
const TIMEOUT: OptionRule = [
  isPositive,
  'a number of milliseconds above 0 (to try once without waiting, call withLock with ifAvailable: true)',
];

export const WAIT_RULES: OptionRules = { signal: SIGNAL, timeoutMs: TIMEOUT, takeover: oneOf('exclusive', 'fenced') };
export const LOCK_RULES: OptionRules = {
  ...WAIT_RULES,
  self: [(self) => isPid((self as Partial<Self> | null)?.pid), "the argument of a process's function"],
};
const WITH_LOCK_RULES: OptionRules = {
  ...WAIT_RULES,
  mode: oneOf('exclusive', 'shared'),
  permits: [(count) => isPositive(count) && Number.isInteger(count) && count < SHARED, 'a positive integer'],
  ifAvailable: BOOLEAN,
  steal: BOOLEAN,
};

/** Refuses a name that was left out. @throws `invalid_value` */
export function assertLockName(operation: string, path: string, name: unknown, usage: string): void {
  const isGiven = name !== undefined && typeof name !== 'function';
  assertArgument(operation, path, isGiven, `a string or other plain data, as in ${usage}`);
}

/** @throws `invalid_value` */
export function readWithLockOptions(
  operation: string,
  options: WithLockOptions,
): Pick<LockRequest, 'permits' | 'mode' | 'isFenced'> {
  assertValidOptions(operation, options, WITH_LOCK_RULES);
  const { mode, permits, ifAvailable = false, steal = false } = options;
  if (mode !== undefined && permits !== undefined)
    throw invalidOption(operation, 'options.permits', 'pass either mode or permits');
  if (ifAvailable && steal) throw invalidOption(operation, 'options.steal', 'pass either ifAvailable or steal');
  return {
    permits: permits ?? (mode === 'shared' ? SHARED : 1),
    mode: steal ? 'steal' : ifAvailable ? 'ifAvailable' : 'wait',
    isFenced: options.takeover === 'fenced',
  };
}
