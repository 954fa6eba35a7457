/**
 * Decides a plain read (PROTOCOL.md, 4), which takes one round trip and changes nothing. A read returns only a cell
 * that is known to be chosen, even if it is a tombstone. Otherwise it waits for more replies, and finally falls back to
 * a classic attempt.
 */
import { isLower, sameBallot } from './ballot.ts';
import { choice, knownChosen, quorumSize } from './quorum.ts';
import type { Choice } from './quorum.ts';
import type { Cell, Config, Holding } from './messages.ts';

/** `cell` is null if no cell is chosen. */
export type ReadDecision = { readonly kind: 'done'; readonly cell: Cell | null } | { readonly kind: 'unsettled' };

export function decideRead(replies: readonly Holding[], config: Config): ReadDecision {
  if (replies.length < quorumSize(config.size)) return { kind: 'unsettled' };
  const chosen = choice(replies);
  if (chosen === null) return { kind: 'done', cell: null };
  if (mayBePurged(chosen, replies, config)) return { kind: 'unsettled' };
  return knownChosen(chosen, replies, config) ? { kind: 'done', cell: chosen.cell } : { kind: 'unsettled' };
}

/**
 * Whether the choice may have been erased and purged while the read was running (4.2). A read obtains no promises, so
 * its replies describe different moments:
 *
 * 1. X is erased before the read starts, but the tombstone has not reached C.
 * 2. C replies with X and the hint that X was chosen.
 * 3. The tombstone reaches C, and all members purge the key.
 * 4. A replies that it has nothing, so X is the choice. Only A's low-water mark reveals the purge.
 *
 * This cannot happen if a quorum reports the choice, because one of its members would have had the tombstone.
 */
function mayBePurged({ acceptedAt, fast }: Choice, replies: readonly Holding[], config: Config): boolean {
  let holders = 0;
  let hasPurged = false;
  for (const reply of replies) {
    if (reply.fast === fast && sameBallot(reply.acceptedAt, acceptedAt)) holders += 1;
    else if (isLower(acceptedAt, reply.lowWaterBefore)) hasPurged = true;
  }
  return hasPurged && holders < quorumSize(config.size);
}
