/** Keys of a list on which the members differ: a write is under way, or was left half done. */
import type { Scheduler } from '../../runtime/internal.ts';
import { KeyMap } from '../key-map.ts';
import { sameBallot } from '../paxos/ballot.ts';
import type { Ballot, Cell, Key } from '../paxos/messages.ts';
import { runElsewhere } from './client.ts';
import { headOf } from './listing.ts';
import type { Settled } from './requests.ts';

const READ_MS = 10_000;
const READS_AT_ONCE = 64;
/** How often the members are asked again about keys that keep changing, before those are read one by one. */
const LOOKS_MAX = 3;

export type Cells = (readonly [Key, Cell])[];
/** What was accepted last; with its ballot if it is disputed. */
export type Newest = (readonly [key: Key, cell: Cell, disputedAt: Ballot | null])[];

/**
 * A read decides, but would get in the way of a writer who is at it: so it looks again first, and a value that
 * has moved meanwhile is listed as it is. No key is left out for an end that may never be chosen.
 * Null: there is no quorum.
 */
export async function settleDisputes(
  at: Scheduler,
  bucket: string,
  first: Newest,
  lookAgain: (keys: readonly Key[]) => Promise<Newest | null>,
): Promise<Cells | null> {
  const cells: Cells = [];
  const open = new KeyMap<Ballot>();
  for (const [key, cell, disputedAt] of first) {
    if (disputedAt === null) cells.push([key, cell]);
    else open.set(key, disputedAt);
  }
  for (let looks = 0, isMoving = open.size > 0; isMoving && looks < LOOKS_MAX; looks++) {
    isMoving = false;
    for (const [key, cell, disputedAt] of (await lookAgain([...open.keys()])) ?? []) {
      const before = open.get(key);
      if (before === undefined || (disputedAt !== null && sameBallot(before, disputedAt))) continue;
      if (disputedAt === null || cell.live) {
        open.delete(key);
        cells.push([key, cell]);
      } else {
        open.set(key, disputedAt);
        isMoving = true;
      }
    }
  }
  const read = async (key: Key): Promise<boolean> => {
    const request = { kind: 'get', key, timeoutMs: READ_MS } as const;
    const settled = await new Promise<Settled>((resolve) => runElsewhere(at, bucket, request, false, resolve));
    if (settled.kind === 'ok' && settled.cell !== null) cells.push([key, headOf(settled.cell)]);
    return settled.kind === 'ok';
  };
  for (const left = [...open.keys()]; left.length > 0;)
    if ((await Promise.all(left.splice(-READS_AT_ONCE).map(read))).includes(false)) return null;
  return cells;
}
