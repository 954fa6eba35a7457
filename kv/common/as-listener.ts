/** Listeners of the application are called by processes of ours, which must not end by what ends "the caller". */
import type { Self } from '../../runtime/index.ts';
import { currentSelf, innerOf, runAs, type Scheduler } from '../../runtime/internal.ts';
import { markInternal } from './processes.ts';

const listeners: WeakMap<Scheduler, Self> = new WeakMap();

/** Calls `tell` at once, as a process that this thread keeps for that: a new one when the last has ended. */
export function asListener(tell: () => void): void {
  const self = currentSelf();
  if (self === undefined || !innerOf(self).alive) return tell();
  const { scheduler } = innerOf(self);
  const kept = listeners.get(scheduler);
  runAs(kept !== undefined && innerOf(kept).alive ? kept : startListener(scheduler), tell);
}

function startListener(scheduler: Scheduler): Self {
  const made = scheduler.create(async (self) => {
    markInternal(self);
    for (;;) await self.receive();
  });
  made.duty = 'servant';
  scheduler.begin(made);
  listeners.set(scheduler, made);
  return made;
}
