/** Bounds the calls of one thread that wait for a lock, so that they cannot exhaust its heap. */
import { HEAP_BYTES_MAX, refuseNextTurn, type Scheduler } from '../../../runtime/internal.ts';
import { coordinationError } from '../error-messages.ts';

/** A waiting call takes about a quarter of this. */
const HEAP_BYTES_PER_WAITER = 20 * 1024;
const WAITERS_MAX = Math.floor(HEAP_BYTES_MAX / HEAP_BYTES_PER_WAITER);

const countsAt: WeakMap<Scheduler, number> = new WeakMap();
const refusalsAt: WeakMap<Scheduler, Promise<never>> = new WeakMap();

/**
 * Counts a waiter until the returned function is called, or returns null if there are too many. Further calls cannot
 * queue instead: a holder that needs a second lock would wait behind the calls that wait for its first.
 */
export function admitWaiter(at: Scheduler): (() => void) | null {
  const count = countsAt.get(at) ?? 0;
  if (count >= WAITERS_MAX) return null;
  countsAt.set(at, count + 1);
  return () => void countsAt.set(at, (countsAt.get(at) as number) - 1);
}

/** The calls of one turn share a rejection, because an error for each would fill the heap too. */
export function refuseWaiter(at: Scheduler): Promise<never> {
  const refusal =
    refusalsAt.get(at) ??
    refuseNextTurn(at.env, coordinationError('lock_waiters_full', 'not-applied', { limit: WAITERS_MAX })).finally(() =>
      refusalsAt.delete(at),
    );
  refusalsAt.set(at, refusal);
  return refusal;
}
