/**
 * Quorums, and the value that the replies of a quorum allow (PROTOCOL.md, 3.6 to 3.8). This is Lamport's rule of the
 * highest accepted ballot, extended by unanimous fast rounds:
 *
 * - A classic acceptance takes precedence over every fast one, regardless of ballots, because its proposer had already
 *   ruled out that a different fast value was chosen.
 * - A fast value is chosen only if all members accept it. If a quorum promises without reporting it unanimously, it is
 *   not chosen and never will be.
 */
import { isLower, isZero, sameBallot } from './ballot.ts';
import type { Ballot, Cell, Config, Holding, Member } from './messages.ts';

/** The largest cluster size. Sets of members are bit masks in one small integer. */
export const VOTERS_MAX = 30;

/** The number of members that must agree. */
export function quorumSize(size: number): number {
  return Math.floor(size / 2) + 1;
}

export function memberIndexOf(config: Config, member: Member): number {
  return config.members.findIndex((m) => sameMember(m, member));
}

export function sameMember(a: Member, b: Member): boolean {
  return a.id === b.id && a.name === b.name;
}

export interface Choice {
  readonly fast: boolean;
  readonly acceptedAt: Ballot;
  readonly cell: Cell;
}

/**
 * Returns the only cell that may have been chosen, or null if there is none. `replies` must come from at least a quorum
 * of different members.
 */
export function choice(replies: readonly Holding[]): Choice | null {
  let best: Holding | null = null;
  let unanimous = true;
  const first = replies[0] as Holding;
  for (const reply of replies) {
    if (reply.fast) {
      if (unanimous && !sameBallot(reply.acceptedAt, first.acceptedAt)) unanimous = false;
      continue;
    }
    unanimous = false;
    if (!isZero(reply.acceptedAt) && (best === null || isLower(best.acceptedAt, reply.acceptedAt))) best = reply;
  }
  if (best !== null) return { fast: false, acceptedAt: best.acceptedAt, cell: best.cell as Cell };
  return unanimous ? { fast: true, acceptedAt: first.acceptedAt, cell: first.cell as Cell } : null;
}

/**
 * Whether the replies prove that the choice is chosen (3.8). Only acceptances that were made in the current epoch
 * count. Otherwise: B alone accepts X, C alone accepts Y at a higher ballot, and a new member D inherits X from B. A
 * read of B and D returns X, and the next round finds Y at C and chooses it.
 */
export function knownChosen(chosen: Choice | null, replies: readonly Holding[], config: Config): boolean {
  if (chosen === null) return false;
  let count = 0;
  for (const reply of replies) {
    if (reply.fast !== chosen.fast || !sameBallot(reply.acceptedAt, chosen.acceptedAt)) continue;
    if (reply.chosen) return true;
    if (reply.acceptedEpoch === config.epoch && chosen.acceptedAt.epoch === config.epoch) count += 1;
  }
  return count >= (chosen.fast ? config.members.length : quorumSize(config.size));
}
