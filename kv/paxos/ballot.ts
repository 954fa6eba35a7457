/**
 * Ballots: numbers of attempts, compared in the order epoch, round, proposer. Never by round alone: a
 * proposer may start a new epoch with a low round, and two proposers may use the same round.
 */
import type { Ballot } from './messages.ts';

export const ZERO: Ballot = { epoch: 0, round: 0, proposer: 0 };

/** Below zero when `a` is lower, 0 when they are the same ballot. */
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

/** True for "no acceptance": no attempt has the round 0. */
export function isZero(a: Ballot): boolean {
  return a.round === 0 && a.epoch === 0 && a.proposer === 0;
}

export function maxBallot(a: Ballot, b: Ballot): Ballot {
  return isLower(a, b) ? b : a;
}

/** The lowest full ballot above every ballot of `b`'s round: what a floor is raised to when `b` is forgotten. */
export function floorAbove(b: Ballot): Ballot {
  return { epoch: b.epoch, round: b.round + 1, proposer: 0 };
}

/**
 * The lowest floor that is not below either of these in epoch or in round (6.2). With `maxBallot`, a key that is purged
 * at round 900 of epoch 1 could be created again at round 5 once the floor had moved on to round 4 of epoch 2.
 */
export function maxFloor(a: Ballot, b: Ballot): Ballot {
  const [lower, higher] = isLower(a, b) ? [a, b] : [b, a];
  return higher.round >= lower.round ? higher : { ...higher, round: lower.round };
}

/** One short line for logs and traces: `epoch.round.proposer`. */
export function describeBallot(b: Ballot): string {
  return isZero(b) ? '-' : `${b.epoch}.${b.round}.${b.proposer.toString(36)}`;
}
