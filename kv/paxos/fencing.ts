/**
 * Fencing records (PROTOCOL.md, 10.7). A key records the lock under which it was written and the highest fencing token,
 * and refuses writes with a lower token. A holder that resumes after a pause therefore cannot overwrite its successor's
 * write, regardless of clocks.
 */
import { TOMBSTONE } from './change.ts';
import type { Change, Changed } from './change.ts';
import type { FencingRecord } from './messages.ts';

const FENCED: Changed = { draft: null, result: 'fenced' };

/** Wraps a change so that it checks and updates the fencing record. With null, the record is ignored and kept. */
export function withFencing(change: Change, fencing: FencingRecord | null): Change {
  if (fencing === null) return change;
  return (cell, b) => {
    const { draft, result } = change(cell, b);
    if (draft === null) return { draft, result };
    const known = cell?.fencing;
    const isFenced = known !== undefined && (known.lock !== fencing.lock || fencing.token < known.token);
    return isFenced ? FENCED : { draft: { ...draft, fencing }, result };
  };
}

/**
 * Updates only the fencing record, even if the key has no value. A record of another lock is replaced, because this is
 * the only way to move a key to a different lock.
 */
export function fenceChange(fencing: FencingRecord): Change {
  return (cell) => {
    const known = cell?.fencing;
    if (known?.lock === fencing.lock && fencing.token < known.token) return FENCED;
    const { live, value, bind } = cell?.live === true ? cell : TOMBSTONE;
    return { draft: { live, value, bind, fencing }, result: 'written' };
  };
}
