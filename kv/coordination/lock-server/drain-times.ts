/** How long a round of a graceful shutdown waits for the holders of locks. */
import type { LockRequest } from './messages.ts';

const FUNCTIONS_MS = 5000;
/** For singletons and the methods of actors. */
export const PROCESSES_MS = 20_000;
/** A host of actors then cancels what is still running, and hands its shards over. */
const HAND_OVER_MS = 2000;

/** Other processes hold their locks until they exit, so a shutdown waits only for singletons and hosts of actors. */
export function drainMsOf({ owner, lockKind }: LockRequest): number {
  if (lockKind === 'actors') return PROCESSES_MS + HAND_OVER_MS;
  if (lockKind === 'singleton') return PROCESSES_MS;
  return owner === null ? FUNCTIONS_MS : 0;
}
