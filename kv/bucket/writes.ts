/** The writes of `kv`, as changes of a cell. */
import { sameBallot } from '../paxos/ballot.ts';
import { bindOf, newestChange, TOMBSTONE, type Change, type Changed, type Expected } from '../paxos/change.ts';
import type { Cell, Lifetime } from '../paxos/messages.ts';

const DONE: Changed = { draft: null, result: 'written' };
const UNEXPECTED: Changed = { draft: null, result: 'unexpected' };
const ABSENT: Changed = { draft: null, result: 'absent' };
const WRITE_ONCE: Changed = { draft: null, result: 'write_once' };

/**
 * Writes `value` if the precondition holds. A null value deletes the key. `lifetime` is the key's new lifetime, null
 * for none, or `'kept'` to continue the current one.
 */
export function writeChange(expected: Expected, value: unknown, lifetime: Lifetime | null | 'kept'): Change {
  return (cell) => {
    const isLive = cell !== null && cell.live;
    if (isLive && cell.once) return WRITE_ONCE;
    if (!isExpected(cell, expected)) return UNEXPECTED;
    if (value === null) return isLive ? { draft: TOMBSTONE, result: 'written' } : ABSENT;
    const bind = lifetime === 'kept' ? bindOf(cell) : lifetime;
    return { draft: { live: true, value, bind }, result: 'written' };
  };
}

/** Replaces the lifetime of a register, or removes it if `lifetime` is null. The value stays. */
export function touchChange(lifetime: Lifetime | null): Change {
  return (cell) => {
    if (cell === null || !cell.live) return ABSENT;
    if (cell.once) return WRITE_ONCE;
    if (lifetime === null && cell.bind === null) return DONE;
    return { draft: { live: true, value: cell.value, bind: lifetime }, result: 'written' };
  };
}

function isExpected(cell: Cell | null, expected: Expected): boolean {
  if (expected === 'any') return true;
  if (cell === null || !cell.live) return expected === 'absent';
  return expected !== 'absent' && sameBallot(newestChange(cell), expected);
}
