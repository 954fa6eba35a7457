/**
 * Fencing records (PROTOCOL.md, 10.7). A key records the lock under which it was written and the highest fencing token,
 * and refuses writes with a lower token. A holder that resumes after a pause therefore cannot overwrite its successor's
 * write, regardless of clocks.
 */
import { TOMBSTONE } from './change.ts';
import type { Change, Changed } from './change.ts';
import type { Guard } from './messages.ts';

const FENCED: Changed = { draft: null, result: 'fenced' };

/** Wraps a change so that it checks and updates the fencing record. With null, the record is ignored and kept. */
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
 * Updates only the fencing record, even if the key has no value. A record of another lock is replaced, because this is
 * the only way to move a key to a different lock.
 */
export function fenceChange(guard: Guard): Change {
  return (cell) => {
    const known = cell?.guard;
    if (known?.lock === guard.lock && guard.token < known.token) return FENCED;
    const { live, value, bind } = cell?.live === true ? cell : TOMBSTONE;
    return { draft: { live, value, bind, guard }, result: 'written' };
  };
}
