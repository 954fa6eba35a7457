/** The options of locks. An invalid option is an `invalid_value` that names it, and nothing is requested. */
import { isPid, type Self } from '../../../runtime/index.ts';
import { findUnknownOption, refuseOption } from '../../errors.ts';
import { isWait } from '../../common/shape.ts';
import type { LockRequest } from '../service/messages.ts';
import { SHARED } from '../service/queue.ts';

export interface WaitForLock {
  /** Ends the wait. It has no effect once the lock is granted. */
  readonly signal?: AbortSignal;
  /** How long to wait for the lock and for a quorum. Default: indefinitely. To try once, use `ifAvailable`. */
  readonly timeoutMs?: number;
  /**
   * When this holder's node fails, `exclusive` (the default) admits the next holder after the lease has expired.
   * `fenced` admits it as soon as the connection is lost or two renewals are missed. The two may then overlap, so use
   * it only if every write is checked by its token.
   */
  readonly takeover?: 'exclusive' | 'fenced';
}

export interface LockOptions extends WaitForLock {
  /** The process that will hold the lock. Default: the calling process. */
  readonly self?: Self;
}

export interface WithLockOptions extends WaitForLock {
  /** Any number of `shared` holders can have the lock together. Default: `exclusive`. */
  readonly mode?: 'exclusive' | 'shared';
  /** Makes the lock a semaphore with at most this many holders. It replaces `mode`. */
  readonly permits?: number;
  /** Does not wait. The function gets null if the lock is not free. */
  readonly ifAvailable?: boolean;
  /** Takes the lock from its holders at once. Their code may still be running. */
  readonly steal?: boolean;
}

const WAIT_OPTIONS: readonly string[] = ['signal', 'timeoutMs', 'takeover'];
const LOCK_OPTIONS = [...WAIT_OPTIONS, 'self'];
const WITH_LOCK_OPTIONS = [...WAIT_OPTIONS, 'mode', 'permits', 'ifAvailable', 'steal'];

/** @throws `invalid_value` */
export function assertWait(operation: string, options: WaitForLock, known: readonly string[] = WAIT_OPTIONS): void {
  if (typeof options !== 'object' || options === null) throw refuseOption(operation, '', 'options must be an object');
  const unknown = findUnknownOption(options, known);
  if (unknown !== null) throw refuseOption(operation, unknown.name, unknown.text);
  const { signal, timeoutMs, takeover = 'exclusive' } = options;
  if (signal !== undefined && !(signal instanceof AbortSignal))
    throw refuseOption(operation, 'signal', 'signal must be an AbortSignal');
  if (timeoutMs !== undefined && !isWait(timeoutMs))
    throw refuseOption(operation, 'timeoutMs', 'timeoutMs must be a number of milliseconds');
  if (takeover !== 'exclusive' && takeover !== 'fenced')
    throw refuseOption(operation, 'takeover', "takeover must be 'exclusive' or 'fenced'");
}

/** @throws `invalid_value` */
export function assertLockOptions(operation: string, options: LockOptions): void {
  assertWait(operation, options, LOCK_OPTIONS);
  if (options.self !== undefined && !isPid((options.self as Partial<Self> | null)?.pid))
    throw refuseOption(operation, 'self', "self must be the argument of a process's function");
}

/** @throws `invalid_value` */
export function readWithLockOptions(
  operation: string,
  options: WithLockOptions,
): Pick<LockRequest, 'permits' | 'mode' | 'isFenced'> {
  assertWait(operation, options, WITH_LOCK_OPTIONS);
  const { mode, permits, ifAvailable = false, steal = false } = options;
  if (mode !== undefined && mode !== 'exclusive' && mode !== 'shared')
    throw refuseOption(operation, 'mode', "mode must be 'exclusive' or 'shared'");
  if (permits !== undefined && (!Number.isSafeInteger(permits) || permits < 1 || permits >= SHARED))
    throw refuseOption(operation, 'permits', 'permits must be a positive integer');
  if (mode !== undefined && permits !== undefined)
    throw refuseOption(operation, 'permits', 'pass either mode or permits');
  if (typeof ifAvailable !== 'boolean' || typeof steal !== 'boolean')
    throw refuseOption(operation, 'ifAvailable', 'ifAvailable and steal must be true or false');
  if (ifAvailable && steal) throw refuseOption(operation, 'steal', 'pass either ifAvailable or steal');
  return {
    permits: permits ?? (mode === 'shared' ? SHARED : 1),
    mode: steal ? 'steal' : ifAvailable ? 'ifAvailable' : 'wait',
    isFenced: options.takeover === 'fenced',
  };
}
