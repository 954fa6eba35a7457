/**
 * A stand-in for the `global` registry that stores its names on the scenario's node. The kit checks how servers use a
 * registry, not how a registry reaches agreement across nodes.
 */
import { scheduler as defaultScheduler } from '../../../runtime/node/default-scheduler.ts';
import type { Scheduler } from '../../../runtime/process/scheduler.ts';
import type { Self } from '../../../runtime/process/self.ts';
import type { Pid } from '../../../runtime/term/pid.ts';
import { setGlobalRegistry, type NameRegistry } from '../../../supervisors/start/names.ts';

/** The scheduler of the running scenario. Null on a worker thread, which has only its default scheduler. */
let current: Scheduler | null = null;

const keyOf = (name: unknown): string => `$global_${String(name)}`;

export const kitRegistry: NameRegistry = {
  name: 'global',
  module: import.meta.url,
  exported: 'kitRegistry',
  whereis: (name): Pid | undefined => (current ?? defaultScheduler()).whereis(keyOf(name)),
  register(name, self: Self): boolean {
    if (self.whereis(keyOf(name)) !== undefined) return false;
    self.register(keyOf(name));
    return true;
  },
  unregister: (name, self: Self): void => self.unregister(keyOf(name)),
};

/** Makes this thread resolve global names through the given scheduler, or through its default scheduler if null. */
export function useGlobalNames(scheduler: Scheduler | null): void {
  current = scheduler;
  setGlobalRegistry(kitRegistry);
}
