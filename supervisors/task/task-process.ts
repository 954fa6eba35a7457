/**
 * The process of a task that runs on another thread or under a supervisor. The task waits until its owner sends the
 * reference for the result. If the owner exits first, the task exits with `{shutdown, Reason}`.
 */
import { assertAlive, innerOf, nameAtom, tuple2 } from '../../runtime/internal.ts';
import {
  Exit,
  isDown,
  isRef,
  isTagged,
  type Atom,
  type Pid,
  type PlacedSpawnOptions,
  type Ref,
  type Self,
} from '../../runtime/index.ts';
import { loadFunction, type ModuleStart } from '../start/load.ts';

const GO: Atom = nameAtom('$task');

export function sendGo(self: Self, pid: Pid, ref: Ref): void {
  self.send(pid, tuple2(GO, ref));
}

/** Waits for the owner's reference, runs the task and sends the result. */
export async function runWaitingTask(self: Self, owner: Pid, fn: (self: Self) => unknown): Promise<void> {
  const monitor = self.monitor(owner);
  const isDownOfOwner = isDown(monitor);
  const message = await self.receive(
    (found): found is readonly unknown[] => isDownOfOwner(found) || (isTagged(found, GO, 2) && isRef(found[1])),
  );
  if (isDownOfOwner(message)) self.exit(tuple2(Exit.shutdown, message.reason));
  self.demonitor(monitor, { flush: true });
  const ref = message[1] as Ref;
  self.send(ref, tuple2(ref, await fn(self)));
  // Exit immediately. An owner that has the result may start another task, and this task counts toward `maxChildren`.
  innerOf(self).end(Exit.normal);
}

export function startPlacedTask(self: Self, start: ModuleStart, options: PlacedSpawnOptions): Promise<Pid> {
  const { module, exported, args = [] } = start;
  return self.spawn(import.meta.url, 'runPlacedTask', [{ module, exported, args }, self.pid], options);
}

/**
 * The entry point of a task that is given by module and export. It is spawned by its export name.
 *
 * @public
 */
export function runPlacedTask(self: Self, start: ModuleStart, owner: Pid | null): Promise<unknown> {
  // Load the module only after the owner monitors the task. Otherwise a load failure would be reported as `noproc`.
  const run = async (): Promise<unknown> => {
    const fn = await loadFunction(self, start, 'task');
    assertAlive(self);
    return fn(self, ...(start.args ?? []));
  };
  return owner === null ? run() : runWaitingTask(self, owner, run);
}
