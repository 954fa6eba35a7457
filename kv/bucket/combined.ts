/** Marks a write as the result of several updates, so that a watch reports a gap before it (PROTOCOL.md, 2.4). */
import type { Change } from '../paxos/change.ts';

export function asCombined(change: Change): Change {
  return (cell, b) => {
    const { draft, result } = change(cell, b);
    return { draft: draft && { ...draft, isCombined: true }, result };
  };
}
