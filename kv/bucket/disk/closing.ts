/** Files that acceptors of a thread are still closing, although they have ended. */
import type { Scheduler } from '../../../runtime/process/scheduler.ts';

const closing: WeakMap<Scheduler, Promise<unknown>> = new WeakMap();

export function noteClosing(at: Scheduler, closed: Promise<void>): void {
  closing.set(
    at,
    Promise.allSettled([allClosed(at), closed]).then(() => undefined),
  );
}

export function allClosed(at: Scheduler): Promise<unknown> {
  return closing.get(at) ?? Promise.resolve();
}
