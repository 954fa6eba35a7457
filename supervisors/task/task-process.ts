/**
 * Tasks that do not start in their owner's hands - on another thread, under a supervisor: the process waits until its
 * owner has told it the reference that its result is to go to. If the owner ends first, so does the task, with
 * `{shutdown, Reason}`.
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

/** The body of a task that waits for its owner. */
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
  // at once: who has the result may ask its supervisor for the place
  innerOf(self).end(Exit.normal);
}

export function startPlacedTask(self: Self, start: ModuleStart, options: PlacedSpawnOptions): Promise<Pid> {
  const { module, exported, args = [] } = start;
  return self.spawn(import.meta.url, 'runPlacedTask', [{ module, exported, args }, self.pid], options);
}

/**
 * The body of a task that was placed on a thread, started by its name.
 *
 * @public
 */
export function runPlacedTask(self: Self, start: ModuleStart, owner: Pid | null): Promise<unknown> {
  // loaded when the owner watches, who else would hear only `noproc` of a failure
  const run = async (): Promise<unknown> => {
    const fn = await loadFunction(self, start, 'task');
    assertAlive(self);
    return fn(self, ...(start.args ?? []));
  };
  return owner === null ? run() : runWaitingTask(self, owner, run);
}
