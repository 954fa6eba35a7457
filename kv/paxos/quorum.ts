/**
 * What the replies of a quorum allow: the rule of the whole protocol (Lamport's choice of the highest accepted
 * ballot, with unanimous fast rounds beside it).
 *
 * - A classic acceptance dominates every fast one, whatever the ballots: it was made knowing that no fast
 *   value was chosen.
 * - A fast value is chosen only by all members, so a quorum that does not report it unanimously has seen that
 *   it is not chosen and, having promised, never will be.
 *
 * `null` stands for the choice "none": nothing was chosen below this ballot; differing fast values are void.
 */
import { isLower, isZero, sameBallot } from './ballot.ts';
import type { Ballot, Cell, Config, Holding, Member } from './messages.ts';

/** Members are counted by the bits of one small integer. */
export const VOTERS_MAX = 30;

/** The number of members that must agree. */
export function quorumSize(size: number): number {
  return Math.floor(size / 2) + 1;
}

export function placeOf(config: Config, member: Member): number {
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

/** `replies` come from at least a quorum of different members. */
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
 * Whether these replies prove that the choice is chosen. Only acceptances that members really made in this
 * epoch count: an inherited one says what a quorum of the former epoch allowed, not what one accepted.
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
