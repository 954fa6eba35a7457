/**
 * Reports the children of killed supervisors. A killed supervisor does not wait for its children, and children that
 * trap exits keep running for a while. Code that waits for a whole tree to exit needs their pids. This works only if
 * all supervisors in between run on the listener's thread.
 */
import type { Pid } from '../../runtime/index.ts';

type Heir = (orphans: readonly Pid[]) => void;

/** The chain of ancestors. It is separate from the processes, because an ancestor may exit first. */
interface Line {
  readonly above: Line | undefined;
  heir?: Heir;
}

const lines: WeakMap<object, Line> = new WeakMap();

export function descendFrom(parent: object | undefined, supervisor: object): void {
  lines.set(supervisor, { above: parent && lines.get(parent) });
}

/** Calls `onOrphans` with the children that this process, or any supervisor below it, leaves behind. */
export function inherit(process: object, heir: Heir): void {
  const line = lines.get(process) ?? { above: undefined };
  lines.set(process, Object.assign(line, { heir }));
}

export function bequeath(supervisor: object, children: () => readonly Pid[]): void {
  for (let line = lines.get(supervisor); line !== undefined; line = line.above) line.heir?.(children());
}
