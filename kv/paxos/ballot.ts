/**
 * Ballots, which number the attempts. They are compared by epoch, then round, then proposer (PROTOCOL.md, 2.1). The
 * round alone is not enough: a proposer may start a new epoch with a low round, and two proposers may use the same
 * round.
 */
import type { Ballot } from './messages.ts';

export const ZERO: Ballot = { epoch: 0, round: 0, proposer: 0 };

/** Returns a negative number if `a` is lower, 0 if the ballots are equal, and a positive number otherwise. */
export function compareBallots(a: Ballot, b: Ballot): number {
  if (a.epoch !== b.epoch) return a.epoch - b.epoch;
  if (a.round !== b.round) return a.round - b.round;
  return a.proposer - b.proposer;
}

export function sameBallot(a: Ballot, b: Ballot): boolean {
  return a === b || (a.round === b.round && a.proposer === b.proposer && a.epoch === b.epoch);
}

export function isLower(a: Ballot, b: Ballot): boolean {
  return compareBallots(a, b) < 0;
}

/** Whether this is `ZERO`, which stands for "no ballot". No attempt uses round 0. */
export function isZero(a: Ballot): boolean {
  return a.round === 0 && a.epoch === 0 && a.proposer === 0;
}

export function maxBallot(a: Ballot, b: Ballot): Ballot {
  return isLower(a, b) ? b : a;
}

/** The lowest ballot above all ballots of `b`'s round. A purge at `b` raises the low-water mark to it (6.2). */
export function lowWaterAbove(b: Ballot): Ballot {
  return { epoch: b.epoch, round: b.round + 1, proposer: 0 };
}

/**
 * Combines two low-water marks by taking the maximum of the epoch and of the round separately (6.2). With `maxBallot`,
 * a key that was purged at round 900 of epoch 1 could be created again at round 5, and so with a lower version, once
 * the mark had moved on to round 4 of epoch 2.
 */
export function maxLowWater(a: Ballot, b: Ballot): Ballot {
  const [lower, higher] = isLower(a, b) ? [a, b] : [b, a];
  return higher.round >= lower.round ? higher : { ...higher, round: lower.round };
}

/** Formats a ballot for logs and traces as `epoch.round.proposer`. */
export function describeBallot(b: Ballot): string {
  return isZero(b) ? '-' : `${b.epoch}.${b.round}.${b.proposer.toString(36)}`;
}
