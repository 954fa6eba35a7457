/** How the parts of a store that starts tell who waits for it (node/start-watch.ts) that it goes on. */
import { nameAtom, nobodyOf, type Scheduler } from '../../runtime/internal.ts';
import type { Atom } from '../../runtime/index.ts';

export const START_WATCH: Atom = nameAtom('$start');

/** Another step begins, which waits for `what`. Outside of a start nobody hears it. */
export function tellStep(at: Scheduler, what: string): void {
  const watch = at.whereis(START_WATCH);
  if (watch !== undefined) at.send(nobodyOf(at), watch, what);
}
