/** Bounds the calls of one thread that wait for a lock, so that they cannot exhaust its heap. */
import { HEAP_BYTES_MAX, refuseNextTurn, runningScheduler, type Scheduler } from '../../../runtime/internal.ts';
import { ownPromise } from '../../calls/output-gate.ts';
import { coordinationError } from '../error-messages.ts';

/** A waiting call takes about a quarter of this. */
const HEAP_BYTES_PER_WAITER = 20 * 1024;
const WAITERS_MAX = Math.floor(HEAP_BYTES_MAX / HEAP_BYTES_PER_WAITER);

const countsAt: WeakMap<Scheduler, number> = new WeakMap();
const refusalsAt: WeakMap<Scheduler, Promise<never>> = new WeakMap();

/** Counts a call as `weight` waiters until the returned function is called. */
export function countWaiter(at: Scheduler, weight = 1): () => void {
  countsAt.set(at, (countsAt.get(at) ?? 0) + weight);
  return () => void countsAt.set(at, (countsAt.get(at) as number) - weight);
}

/**
 * Runs a call unless there are too many waiters. Further calls cannot queue instead: a holder that needs a second lock
 * would wait behind the calls that wait for its first.
 */
export function admitWaiter<T>(run: () => Promise<T>): Promise<T> {
  const at = runningScheduler();
  return ownPromise(at !== null && (countsAt.get(at) ?? 0) >= WAITERS_MAX ? refuse(at) : run());
}

/** The calls of one turn share a rejected promise, because an error or a promise for each would fill the heap too. */
function refuse(at: Scheduler): Promise<never> {
  const refusal =
    refusalsAt.get(at) ??
    refuseNextTurn(at.env, coordinationError('lock_waiters_full', 'not-applied', { limit: WAITERS_MAX })).finally(() =>
      refusalsAt.delete(at),
    );
  refusalsAt.set(at, refusal);
  return refusal;
}
