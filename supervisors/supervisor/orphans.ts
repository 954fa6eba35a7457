/**
 * A supervisor that is killed does not wait for its children, and those that trap exits go on for a while. Whoever has
 * to see a whole tree gone is told of them here, as far as the supervisors in between are on his thread.
 */
import type { Pid } from '../../runtime/index.ts';

type Heir = (orphans: readonly Pid[]) => void;

/** Apart from the processes, as those above may have ended first. */
interface Line {
  readonly above: Line | undefined;
  heir?: Heir;
}

const lines: WeakMap<object, Line> = new WeakMap();

export function descendFrom(parent: object | undefined, supervisor: object): void {
  lines.set(supervisor, { above: parent && lines.get(parent) });
}

/** `heir` is told what this process, and any supervisor below it, leaves behind from now on. */
export function inherit(process: object, heir: Heir): void {
  const line = lines.get(process) ?? { above: undefined };
  lines.set(process, Object.assign(line, { heir }));
}

export function bequeath(supervisor: object, children: () => readonly Pid[]): void {
  for (let line = lines.get(supervisor); line !== undefined; line = line.above) line.heir?.(children());
}
