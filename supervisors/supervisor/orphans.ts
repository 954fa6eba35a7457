/**
 * Reports the children of killed supervisors. A killed supervisor does not wait for its children, and children that
 * trap exits keep running for a while. Code that waits for a whole tree to exit needs their pids. This works only if
 * all supervisors in between run on the listener's thread.
 */
import type { Pid } from '../../runtime/index.ts';

type OrphanListener = (orphans: readonly Pid[]) => void;

/** The chain of ancestors. It is separate from the processes, because an ancestor may exit first. */
interface Ancestry {
  readonly above: Ancestry | undefined;
  onOrphans?: OrphanListener;
}

const ancestries: WeakMap<object, Ancestry> = new WeakMap();

export function recordParent(parent: object | undefined, supervisor: object): void {
  ancestries.set(supervisor, { above: parent && ancestries.get(parent) });
}

/** Calls `onOrphans` with the children that this process, or any supervisor below it, leaves behind. */
export function watchOrphans(process: object, onOrphans: OrphanListener): void {
  const ancestry: Ancestry = ancestries.get(process) ?? { above: undefined };
  ancestry.onOrphans = onOrphans;
  ancestries.set(process, ancestry);
}

export function reportOrphans(supervisor: object, children: () => readonly Pid[]): void {
  for (let ancestry = ancestries.get(supervisor); ancestry !== undefined; ancestry = ancestry.above)
    ancestry.onOrphans?.(children());
}
