/** A compare-and-set by version, as a change of a cell. */
import { TOMBSTONE, versionOf, type Change, type Changed } from '../paxos/change.ts';

const CONFLICT: Changed = { draft: null, result: 0 };

/** Version 0 matches every key without a value. The result is the new version, or 0 after a conflict. */
export function swapChange(version: number, value: string | null): Change {
  const draft = value === null ? TOMBSTONE : { live: true, value, bind: null };
  return (cell, { round }) => {
    const matches = version === 0 ? cell?.live !== true : versionOf(cell) === version;
    return matches ? { draft, result: round } : CONFLICT;
  };
}
