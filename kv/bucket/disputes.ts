/** Resolves the keys of a listing on which members disagree, because a write is in flight or was left unfinished. */
import type { Scheduler } from '../../runtime/internal.ts';
import { KeyMap } from '../key-map.ts';
import { sameBallot } from '../paxos/ballot.ts';
import type { Ballot, Cell, Key } from '../paxos/messages.ts';
import { runElsewhere } from './client.ts';
import { headOf } from './listing.ts';
import type { Settled } from './requests.ts';

const READ_MS = 10_000;
const READS_AT_ONCE = 64;
/** The most times that the members are asked again about keys that keep changing, before these keys are read. */
const LOOKS_MAX = 3;

export type Cells = (readonly [Key, Cell])[];
/** The newest accepted cell of each key. `disputedAt` is its ballot if members disagree, and null otherwise. */
export type Newest = (readonly [key: Key, cell: Cell, disputedAt: Ballot | null])[];

/**
 * Returns the cells of a page with all disputes resolved, or null without a quorum.
 *
 * A read resolves a dispute, but it can invalidate the ballot of an active writer. So the members are first asked
 * again, and a key that has received a newer live value meanwhile is listed without a read. A key is never omitted
 * because of a tombstone that may not be chosen.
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
