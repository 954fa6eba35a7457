/** Measures how long a singleton with `idleMs` has been without work. Every message counts, whatever its kind. */
import type { Pid } from '../../../runtime/index.ts';
import type { Scheduler } from '../../../runtime/internal.ts';

/** The minimum time before the first message, because the call that caused the start may still be in flight. */
const FIRST_USE_MS = 1000;

/** Returns a function that tells how long the process has to stay idle before it may stop. */
export function watchIdleness(at: Scheduler, pid: Pid, idleMs: number): () => number {
  const process = at.find(pid);
  if (process === undefined) return () => Infinity;
  let dueMs = at.env.now() + Math.max(idleMs, FIRST_USE_MS);
  const onUse = (): void => void (dueMs = at.env.now() + idleMs);
  // Only this process is observed, so that the delivery to all others costs nothing more.
  const deliver = process.deliver.bind(process);
  process.deliver = (message, context) => (onUse(), deliver(message, context));
  return () => {
    if (process.mailCount > 0 || (process.server?.pendingCallback ?? null) !== null) onUse();
    return Math.max(0, dueMs - at.env.now());
  };
}
