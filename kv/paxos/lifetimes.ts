/**
 * Lifetimes (PROTOCOL.md, 5): each acceptor judges by itself that what a cell is bound to has
 * ended, and files that under the lifetime, never under the key alone. One observation erases nothing: it
 * makes this node's proposer try, and the try succeeds when a majority reports observations of its own.
 */
import { isLower, sameBallot } from './ballot.ts';
import { hasLife } from './change.ts';
import { hashText } from '../hash.ts';
import type { Acceptor, AcceptorEffect } from './acceptor.ts';
import type { Ballot, Config, Entry, Key } from './messages.ts';

/** One rank's share of the delay before an erase, so that one member usually does it for all. */
export const ERASE_RANK_MS = 20;

/** Records the observation that a lifetime has ended, unless the key has another lifetime by now. */
export function observe(acceptor: Acceptor, key: Key, life: Ballot, effects: AcceptorEffect[]): void {
  const entry = acceptor.keys.get(key);
  if (entry === undefined || !hasLife(entry.cell, life)) return;
  entry.seen = life;
  effects.push({ kind: 'eraseSoon', key, life });
}

/**
 * Withdraws this acceptor's observations, so that it judges those lifetimes again (PROTOCOL.md, 5.1).
 * Otherwise a minority that saw a lifetime end could become a quorum when the cluster shrinks. The loss of a node
 * without an anchor stays, because it cannot be observed a second time.
 */
export function withdrawObservations({ keys }: Acceptor): void {
  const observed: Key[] = [];
  for (let rest = keys.unsettled(), next = rest.next(); next.done !== true; next = rest.next()) {
    const [key, { seen, cell }] = next.value;
    const isRepeatable = cell?.bind?.node == null || cell.bind.anchor !== undefined;
    if (seen !== null && isRepeatable) observed.push(key);
  }
  for (const key of observed) (keys.get(key) as Entry).seen = null;
}

/**
 * Whether the incarnation of another key is gone as far as this acceptor knows: its entry is known to be chosen,
 * later than that incarnation's creation and not it; or it knows nothing of the key and its floor is above. That says
 * nothing during a state transfer: the floor comes first, and the key may come later.
 */
export function isIncarnationGone(acceptor: Acceptor, key: Key, created: Ballot): boolean {
  const entry = acceptor.keys.get(key);
  if (entry === undefined) return acceptor.isComplete && isLower(created, acceptor.floor);
  if (!entry.chosen || entry.cell === null || !isLower(created, entry.acceptedAt)) return false;
  return !entry.cell.live || !sameBallot(entry.cell.created, created);
}

/** How long this member waits before it tries to erase: its rank among the members, and a random part in [0, 1). */
export function eraseDelayMs(config: Config, place: number, key: Key, random: number): number {
  return (rankOf(config, place, key) + random) * ERASE_RANK_MS;
}

/** Place in the order of the members, which each key begins with another one; the same on all members. */
export function rankOf({ members: { length } }: Config, place: number, key: Key): number {
  // The low bits of the hash are the least well mixed.
  return place < 0 ? length : (place + (hashText(key) >>> 8)) % length;
}
