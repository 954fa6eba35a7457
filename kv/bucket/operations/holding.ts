/** The `holding` option of writes: its types, its validation and the errors of fenced writes. */
import { describeValue } from '../../../runtime/internal.ts';
import { StoreError } from '../../errors.ts';
import { decodeKey, encodeKey, invalid, type Checked } from '../../key.ts';
import type { FencingRecord } from '../../paxos/messages.ts';
import { isCount } from '../../servers/shape.ts';

/** The state of a lock as its holder sees it. */
export type HoldState =
  /** The lock is held. */
  | 'held'
  /** The lease has not been renewed for a while. If that continues, the lock is lost. */
  | 'doubtful'
  /** The lock is lost, and another holder may have acquired it. */
  | 'lost'
  /** The holder has released the lock. */
  | 'released';

/** The properties of a held lock that a fenced write needs. Every `Hold` implements this interface. */
export interface HeldLock {
  /** The key of the lock. */
  readonly key: unknown;
  /**
   * The fencing token: a safe integer that increases each time this lock is granted. A resource that remembers the
   * highest token can refuse writes with a lower one.
   */
  readonly token: number;
  /** Whether the lock is exclusive rather than shared. Only an exclusive lock can be passed as `holding`. */
  readonly isExclusive: boolean;
  /** Whether the lock is still held. */
  readonly state: HoldState;
  /**
   * Aborts when the lock is lost, with a `StoreError` of code `lock_lost` as its reason. It also aborts when this node
   * stops (`stopped`). The lock is then held for a few more seconds, so that the work can finish.
   */
  readonly signal: AbortSignal;
}

/** The option that fences a write with a lock. */
export interface UnderLock {
  /**
   * An exclusive lock that the writer holds. The key stores the lock and its token in a fencing record, and from then
   * on refuses writes with a lower token (`fenced`). A holder that was paused and lost the lock therefore cannot
   * overwrite its successor's data, regardless of clocks.
   *
   * - If the lock is already lost or released, the write fails with `lock_lost`. A write that has already started
   *   continues, and only the fencing record can refuse it.
   * - A write without `holding` is never fenced, and leaves the fencing record unchanged.
   * - An operation that writes nothing is not fenced, and does not raise the token.
   * - A key that is deleted, or fenced without a value, keeps its fencing record for 24 hours of system time.
   * - A key has one fencing record. It refuses another lock until that lock's holder calls `hold.fence(key)`.
   *
   * A key knows only the tokens that it has received. A new holder therefore also passes `holding` to the `kv.get`
   * of a value that it is going to change, which fences the key before it reads. `kv.update` needs no separate read.
   */
  readonly holding?: HeldLock;
}

export function readHolding(holding: HeldLock | undefined): Checked<FencingRecord | null> {
  if (holding === undefined) return { ok: true, value: null };
  const path = 'options.holding';
  if (typeof holding !== 'object' || holding === null || !isCount(holding.token))
    return invalid(path, 'holding must be the Hold of a lock, from withLock or Paxtor.lock');
  if (!holding.isExclusive)
    return invalid(
      path,
      'holding must be an exclusive lock, because the holders of a shared lock would fence each other',
    );
  const lock = encodeKey(holding.key);
  return lock.ok ? { ok: true, value: { lock: lock.value, token: holding.token } } : invalid(path, lock.message);
}

/** Returns the `lock_lost` error if the lock is lost or released, and otherwise null. */
export function lockLostError(holding: HeldLock | undefined): StoreError | null {
  if (holding?.state !== 'lost' && holding?.state !== 'released') return null;
  const text = `the lock ${describeValue(holding.key)} was ${holding.state}, so nothing was written`;
  return new StoreError('lock_lost', 'not-applied', text, { cause: holding.signal.reason });
}

/** The error for a write with the token `given` that the fencing record `known` refuses. */
export function fenced(stored: FencingRecord | undefined, given: FencingRecord | null): StoreError {
  const nameOf = (guard: FencingRecord | null | undefined): string =>
    guard ? describeValue(decodeKey(guard.lock)) : '(unknown)';
  const text =
    stored?.lock === given?.lock
      ? `the write was fenced: a later holder of the lock ${nameOf(stored)} has already written or fenced the key`
      : `the key is fenced by the lock ${nameOf(stored)}, not by ${nameOf(given)}; call hold.fence(key) to take the key over`;
  return new StoreError('fenced', 'not-applied', text, { details: { token: stored?.token, held: given?.token } });
}
