/** Options of locks: a wrong one is an `invalid_value` that names it, and nothing is asked for. */
import { isPid, type Self } from '../../runtime/index.ts';
import { findUnknownOption, refuseOption } from '../errors.ts';
import type { Manner } from '../paxos/tickets.ts';

export interface WaitForLock {
  /** Gives up waiting; once the lock is there it changes nothing. */
  readonly signal?: AbortSignal;
  /**
   * How long to wait for the lock, asking for it included: to try once there is `ifAvailable`. Default: for ever.
   * While others run out of their time, who is about to may be passed by those behind him (docs/locks.md).
   */
  readonly timeoutMs?: number;
  /**
   * When a holder's node is not heard: `exclusive` (default) lets the next one in when the holder must have stopped by
   * its own clock. `fenced` does as soon as its connection is lost, or after four beats that nobody heard (400 ms): for
   * holders whose writes are checked by their token.
   */
  readonly takeover?: 'exclusive' | 'fenced';
}

export interface LockOptions extends WaitForLock {
  /** The process that is to have the lock; default: the calling one. */
  readonly self?: Self;
}

export interface WithLockOptions extends WaitForLock {
  /** `shared`: together with other shared ones. Default `exclusive`. */
  readonly mode?: 'exclusive' | 'shared';
  /** Together with so many at most, this one included: a semaphore, when all say the same. Instead of `mode`. */
  readonly permits?: number;
  /** Do not wait: the function gets null when the lock is not free. */
  readonly ifAvailable?: boolean;
  /** Take it from whoever has it: their hold is lost at once, while their code may still run. */
  readonly steal?: boolean;
}

/** Among so many holders a shared one bears to be. */
export const SHARED: number = 2 ** 32;
const TAKEOVERS: readonly unknown[] = [undefined, 'exclusive', 'fenced'];
const OF_WAIT: readonly string[] = ['signal', 'timeoutMs', 'takeover'];
const OF_LOCK: readonly string[] = [...OF_WAIT, 'self'];
const OF_WITH_LOCK: readonly string[] = [...OF_WAIT, 'mode', 'permits', 'ifAvailable', 'steal'];

export interface ReadWithLock {
  readonly permits: number;
  readonly manner: Manner;
}

/** @throws `invalid_value` */
export function assertLockOptions(of: string, options: LockOptions): void {
  assertWait(of, options, OF_LOCK);
  if (options.self !== undefined && !isPid((options.self as Partial<Self> | null)?.pid))
    throw refuseOption(of, 'self', 'self must be that of a process, as its function gets it');
}

/** @throws `invalid_value` */
export function readWithLockOptions(of: string, options: WithLockOptions): ReadWithLock {
  assertWait(of, options, OF_WITH_LOCK);
  const { mode, permits, ifAvailable = false, steal = false } = options;
  if (mode !== undefined && mode !== 'exclusive' && mode !== 'shared')
    throw refuseOption(of, 'mode', "mode must be 'exclusive' or 'shared'");
  if (permits !== undefined && (!Number.isSafeInteger(permits) || permits < 1 || permits >= SHARED))
    throw refuseOption(of, 'permits', 'permits must be a whole number from 1');
  if (mode !== undefined && permits !== undefined)
    throw refuseOption(of, 'permits', 'give mode or permits: exclusive is permits 1, and shared no bound');
  if (typeof ifAvailable !== 'boolean' || typeof steal !== 'boolean')
    throw refuseOption(of, 'ifAvailable', 'ifAvailable and steal must be true or false');
  if (ifAvailable && steal)
    throw refuseOption(
      of,
      'steal',
      'ifAvailable and steal cannot be asked for together: a stolen lock is always there',
    );
  const manner = steal ? 'steal' : ifAvailable ? 'ifAvailable' : 'wait';
  return { permits: permits ?? (mode === 'shared' ? SHARED : 1), manner };
}

export function assertWait(of: string, options: WaitForLock, known: readonly string[] = OF_WAIT): void {
  if (typeof options !== 'object' || options === null) throw refuseOption(of, '', 'options must be an object');
  const unknown = findUnknownOption(options, known);
  if (unknown !== null) throw refuseOption(of, unknown.name, unknown.text);
  const { signal, timeoutMs, takeover } = options;
  if (signal !== undefined && !(signal instanceof AbortSignal))
    throw refuseOption(of, 'signal', 'signal must be an AbortSignal');
  if (timeoutMs !== undefined && !(typeof timeoutMs === 'number' && timeoutMs >= 0))
    throw refuseOption(of, 'timeoutMs', 'timeoutMs must be a number of milliseconds');
  if (!TAKEOVERS.includes(takeover)) throw refuseOption(of, 'takeover', "takeover must be 'exclusive' or 'fenced'");
}
