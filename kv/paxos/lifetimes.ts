/**
 * Observing the end of lifetimes (PROTOCOL.md, 5). Each acceptor decides independently that a cell's lifetime has
 * ended, and records this observation for that lifetime, not for the key. One observation erases nothing. It only makes
 * the node's proposer attempt an erase, which succeeds when a quorum reports the same observation.
 */
import { isLower, sameBallot } from './ballot.ts';
import { hasLife } from './change.ts';
import { hashText } from '../hash.ts';
import type { Acceptor, AcceptorEffect } from './acceptor.ts';
import type { Ballot, Config, Entry, Key } from './messages.ts';

/** The delay before an erase, per rank. The delay lets one member usually do the erase for all. */
export const ERASE_RANK_MS = 20;

/** Records that a lifetime has ended, unless the key has a different lifetime by now. */
export function observe(acceptor: Acceptor, key: Key, life: Ballot, effects: AcceptorEffect[]): void {
  const entry = acceptor.keys.get(key);
  if (entry === undefined || !hasLife(entry.cell, life)) return;
  entry.seen = life;
  effects.push({ kind: 'eraseSoon', key, life });
}

/**
 * Withdraws this acceptor's observations, so that it evaluates those lifetimes again (PROTOCOL.md, 5.1). Otherwise a
 * minority that saw a lifetime end could become a quorum when the cluster shrinks. The loss of a node without an anchor
 * is kept, because it cannot be observed a second time.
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
 * Whether this acceptor knows that the incarnation `created` of a key has ended. That is the case if a later tombstone
 * or incarnation is known to be chosen, or if the key is unknown and the low-water mark is above `created`. The second
 * test is invalid during a state transfer, where the mark may arrive before the key.
 */
export function isIncarnationGone(acceptor: Acceptor, key: Key, created: Ballot): boolean {
  const entry = acceptor.keys.get(key);
  if (entry === undefined) return acceptor.isComplete && isLower(created, acceptor.lowWater);
  if (!entry.chosen || entry.cell === null || !isLower(created, entry.acceptedAt)) return false;
  return !entry.cell.live || !sameBallot(entry.cell.created, created);
}

/** Returns how long this member waits before it attempts an erase (5.3). `random` is in [0, 1). */
export function eraseDelayMs(config: Config, memberIndex: number, key: Key, random: number): number {
  return (rankOf(config, memberIndex, key) + random) * ERASE_RANK_MS;
}

/** Returns a member's rank for a key. The order of the members is rotated by the key's hash, so all members agree. */
export function rankOf({ members: { length } }: Config, memberIndex: number, key: Key): number {
  // The low bits of the hash are poorly mixed.
  return memberIndex < 0 ? length : (memberIndex + (hashText(key) >>> 8)) % length;
}
