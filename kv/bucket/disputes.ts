/** Resolves the keys of a listing on which members disagree, because a write is in flight or was left unfinished. */
import type { Scheduler } from '../../runtime/internal.ts';
import { KeyMap } from '../key-map.ts';
import { sameBallot } from '../paxos/ballot.ts';
import type { Ballot, Cell, Key } from '../paxos/messages.ts';
import { runOnProposerThread } from './client.ts';
import { headOf } from './listing-pages.ts';
import type { Settled } from './requests.ts';

const READ_TIMEOUT_MS = 10_000;
const CONCURRENT_READS_MAX = 64;
/** The most times that the members are asked again about keys that keep changing, before these keys are read. */
const RELISTS_MAX = 3;

export type Cells = (readonly [Key, Cell])[];
/** The newest accepted cell of each key. `disputedAt` is its ballot if members disagree, and null otherwise. */
export type NewestCells = (readonly [key: Key, cell: Cell, disputedAt: Ballot | null])[];

/**
 * Returns the cells of a page with all disputes resolved, in their given order, or null without a quorum.
 *
 * A read resolves a dispute, but it can invalidate the ballot of an active writer. So the members are first asked
 * again, and a key that has received a newer live value meanwhile is listed without a read. A key is never omitted
 * because of a tombstone that may not be chosen.
 */
export async function settleDisputes(
  at: Scheduler,
  bucket: string,
  first: NewestCells,
  relist: () => Promise<NewestCells | null>,
): Promise<Cells | null> {
  const cells = new KeyMap<Cell>();
  const disputed = new KeyMap<Ballot>();
  for (const [key, cell, disputedAt] of first) {
    if (disputedAt === null) cells.set(key, cell);
    else disputed.set(key, disputedAt);
  }
  for (let relists = 0, isChanging = disputed.size > 0; isChanging && relists < RELISTS_MAX; relists++) {
    isChanging = false;
    for (const [key, cell, disputedAt] of (await relist()) ?? []) {
      const before = disputed.get(key);
      if (before === undefined || (disputedAt !== null && sameBallot(before, disputedAt))) continue;
      if (disputedAt === null || cell.live) {
        disputed.delete(key);
        cells.set(key, cell);
      } else {
        disputed.set(key, disputedAt);
        isChanging = true;
      }
    }
  }
  const read = async (key: Key): Promise<boolean> => {
    const request = { kind: 'get', key, timeoutMs: READ_TIMEOUT_MS } as const;
    const settled = await new Promise<Settled>((resolve) => runOnProposerThread(at, bucket, request, false, resolve));
    if (settled.kind === 'ok' && settled.cell !== null) cells.set(key, headOf(settled.cell));
    return settled.kind === 'ok';
  };
  for (const left = [...disputed.keys()]; left.length > 0;)
    if ((await Promise.all(left.splice(-CONCURRENT_READS_MAX).map(read))).includes(false)) return null;
  return first.filter(([key]) => cells.has(key)).map(([key]) => [key, cells.get(key) as Cell]);
}
