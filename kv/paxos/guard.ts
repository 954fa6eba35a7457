/**
 * Guards (PROTOCOL.md, 10.7): a key remembers the lock under which it was written, with the highest token, and refuses
 * what comes with a lower one. So a holder that wakes up late cannot overwrite what the next one wrote, whatever the
 * clocks did.
 */
import { TOMBSTONE } from './change.ts';
import type { Change, Changed } from './change.ts';
import type { Guard } from './messages.ts';

const FENCED: Changed = { draft: null, result: 'fenced' };

/** The change as a holder makes it; null: as anybody does, which leaves the guard of the key as it is. */
export function guarded(change: Change, guard: Guard | null): Change {
  if (guard === null) return change;
  return (cell, b) => {
    const { draft, result } = change(cell, b);
    if (draft === null) return { draft, result };
    const known = cell?.guard;
    const isFenced = known !== undefined && (known.lock !== guard.lock || guard.token < known.token);
    return isFenced ? FENCED : { draft: { ...draft, guard }, result };
  };
}

/**
 * Only raises the token, also where nothing is. A key that another lock guards is this one's from now on: otherwise it
 * could never get another lock.
 */
export function fenceChange(guard: Guard): Change {
  return (cell) => {
    const known = cell?.guard;
    if (known?.lock === guard.lock && guard.token < known.token) return FENCED;
    const { live, value, bind } = cell?.live === true ? cell : TOMBSTONE;
    return { draft: { live, value, bind, guard }, result: 'written' };
  };
}
