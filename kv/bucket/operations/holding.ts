/** The option `holding` of writes: a hold as the guard that goes with them, or why it cannot be one. */
import { describeValue } from '../../../runtime/internal.ts';
import { StoreError } from '../../errors.ts';
import { decodeKey, encodeKey, invalid, type Checked } from '../../key.ts';
import type { Guard } from '../../paxos/messages.ts';
import { isCount } from '../../common/shape.ts';

export type HoldState =
  /** Nobody else has it. */
  | 'held'
  /** A quorum has not been heard for a while; if that goes on the lock is lost. */
  | 'doubtful'
  /** Somebody else may have it. */
  | 'lost'
  | 'released';

/** What a write has to know of the lock that it is made under. The `Hold` of a lock is one. */
export interface HeldLock {
  readonly key: unknown;
  /**
   * The fencing token: a safe integer that increases each time this lock is granted. A resource that remembers the
   * highest token can refuse writes with a lower one.
   */
  readonly token: number;
  /** Nobody else holds the lock at the same time. Only such a hold can guard writes (`holding`). */
  readonly isExclusive: boolean;
  readonly state: HoldState;
  /**
   * Aborts when the lock is lost; `reason` is a StoreError, `lock_lost`. And when this node stops (`stopped`): the lock
   * is held on for some seconds, so that work can be finished.
   */
  readonly signal: AbortSignal;
}

export interface UnderLock {
  /**
   * A lock that the writer holds. The key remembers it with its token, and from then on refuses what comes with a lower
   * one (`fenced`): a holder that was paused, lost the lock and wakes up overwrites nothing, whatever the clocks did.
   *
   * - The lock must be exclusive. Lost or released, it is refused without asking anybody (`lock_lost`). A write that
   *   was begun before goes on, with `noQuorum: 'retry'` for as long as it takes: only the key can refuse that.
   * - A write without `holding` is made as ever, and leaves the guard as it is. What has nothing to write is
   *   not refused, and raises no token.
   * - A key that ended remembers its guard for 24 hours, as by an `until` of who ended it; so does one that is fenced
   *   without a value. Only this rests on clocks: one that is wrong by hours can make it that much shorter.
   * - A key has one guard: another lock is refused, until its holder takes the key over with `hold.fence(key)`.
   *
   * The key only knows what it was told: each key is an agreement of its own, and a write cannot look into the lock.
   * Whoever has got the lock calls `hold.fence(key)` before it reads what it is going to change.
   */
  readonly holding?: HeldLock;
}

export function readHolding(holding: HeldLock | undefined): Checked<Guard | null> {
  if (holding === undefined) return { ok: true, value: null };
  const path = 'options.holding';
  if (typeof holding !== 'object' || holding === null || !isCount(holding.token))
    return invalid(path, 'holding must be the hold of a lock, from withLock or Paxtor.lock');
  if (!holding.isExclusive)
    return invalid(path, 'holding must be an exclusive lock: the holders of a shared one would shut each other out');
  const lock = encodeKey(holding.key);
  return lock.ok ? { ok: true, value: { lock: lock.value, token: holding.token } } : invalid(path, lock.message);
}

/** Why the holder must not write any more; null: it may. */
export function lossOf(holding: HeldLock | undefined): StoreError | null {
  if (holding?.state !== 'lost' && holding?.state !== 'released') return null;
  const text = `the lock of ${describeValue(holding.key)} is ${holding.state}, so nothing is written under it`;
  return new StoreError('lock_lost', 'not-applied', text, { cause: holding.signal.reason });
}

/** What a key says that knows of a later holder, or of another lock. */
export function fenced(known: Guard | undefined, given: Guard | null): StoreError {
  const nameOf = (guard: Guard | null | undefined): string => (guard ? describeValue(decodeKey(guard.lock)) : 'nobody');
  const text =
    known?.lock === given?.lock
      ? `a later holder of the lock ${nameOf(known)} has written the key or fenced it, so this holder has lost the lock`
      : `the key is guarded by the lock ${nameOf(known)}, not by ${nameOf(given)}: hold.fence(key) changes that`;
  return new StoreError('fenced', 'not-applied', text, { details: { token: known?.token, held: given?.token } });
}
