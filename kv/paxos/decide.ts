/**
 * Decides what a proposer does with the promises of a quorum (PROTOCOL.md, 3.11 to 3.13). The decision is made once per
 * ballot, from one fixed set of replies. The order of the checks matters.
 */
import { isLower, sameBallot } from './ballot.ts';
import { EMPTY, hasLife, historyOf, isPurgeable, makeCell, mayHaveDropped } from './change.ts';
import { choice, knownChosen, quorumSize } from './quorum.ts';
import type { Change } from './change.ts';
import type { Choice } from './quorum.ts';
import type { Ballot, Cell, Config, Report } from './messages.ts';

export type OperationKind = 'put' | 'change' | 'read' | 'erase' | 'collect' | 'settle';

/** How an operation ended. `cell` is the cell that was written or found, or null if none was chosen. */
export type Outcome =
  | { readonly kind: 'ok'; readonly result: unknown; readonly cell: Cell | null }
  /** Too few members were reachable. The operation has not taken effect and never will. */
  | { readonly kind: 'no_quorum' }
  /** The operation may have taken effect, or may still do so. */
  | { readonly kind: 'unknown' }
  /** The change took effect with this result, but was overwritten since. The cell that it wrote is not available. */
  | { readonly kind: 'applied'; readonly result: unknown }
  /** An erase lacked a quorum of observations, or a collect found a key that cannot be purged. */
  | { readonly kind: 'gave_up' };

/** A ballot at which the operation offered its own change, and the result of that change. */
export interface Offer {
  readonly ballot: Ballot;
  readonly result: unknown;
}

/** The part of an operation that `decide` needs. `offers` has the oldest offer first. */
export interface DecisionInput {
  readonly kind: OperationKind;
  readonly change: Change;
  /** For an erase, the lifetime that has ended. Otherwise null. */
  readonly life: Ballot | null;
  readonly ballot: Ballot;
  readonly offers: readonly Offer[];
  readonly systemMs?: number;
}

export type Decision =
  | { readonly kind: 'done'; readonly outcome: Outcome }
  /** Get this cell accepted, and then answer. `own` is true if the cell contains a new change of this operation. */
  | { readonly kind: 'write'; readonly cell: Cell; readonly own: boolean; readonly outcome: Outcome };

export const UNKNOWN: Outcome = { kind: 'unknown' };
export const GAVE_UP: Outcome = { kind: 'gave_up' };

export function decide(operation: DecisionInput, replies: readonly Report[], config: Config): Decision {
  const { ballot: b, offers } = operation;
  const chosen = choice(replies);
  const cell = chosen === null ? null : chosen.cell;
  const clear = areOffersSuperseded(offers, chosen);
  const known = clear && knownChosen(chosen, replies, config);
  const found = cell === null ? -1 : historyOf(cell).findIndex((h) => isOwnBallot(h, operation));
  if (cell !== null && found >= 0) {
    const outcome = outcomeOfOffer(operation, cell, found);
    return known ? { kind: 'done', outcome } : { kind: 'write', cell, own: false, outcome };
  }
  const oldest = offers[0];
  // The offer may have been applied, and then pushed out of the history by later changes (3.13).
  const isDropped = oldest !== undefined && cell !== null && mayHaveDropped(cell, oldest.ballot);
  if (isDropped || mayHavePurged(offers, replies, config)) return { kind: 'done', outcome: UNKNOWN };
  if (operation.kind === 'collect') return decideCollect(cell);
  const changed = operation.change(cell, b);
  if (changed.draft === null) {
    const outcome: Outcome = { kind: 'ok', result: changed.result, cell };
    // A `settle` also writes a cell that is known to be chosen, for members that missed it or hold a losing value.
    const isSettled = known && operation.kind !== 'settle';
    if (isSettled || (cell === null && clear)) return { kind: 'done', outcome };
    return { kind: 'write', cell: cell ?? EMPTY, own: false, outcome };
  }
  if (operation.kind === 'erase' && countObservations(operation.life, replies) < quorumSize(config.size))
    return withoutEvidence(operation.life as Ballot, cell as Cell, replies);
  const next = makeCell(changed.draft, cell, b, operation.systemMs);
  return { kind: 'write', cell: next, own: true, outcome: { kind: 'ok', result: changed.result, cell: next } };
}

/**
 * Whether a member may have purged the key after the first offer (3.13). Without this check: the offer is chosen, the
 * replies are lost, the key is erased and purged, and the retry creates it again.
 *
 * A purge of any key raises the low-water mark. But a purge of this key needs a tombstone on every member (6.1), so it
 * is ruled out by one member that still holds the offer.
 */
export function mayHavePurged(offers: readonly Offer[], replies: readonly Report[], { epoch }: Config): boolean {
  const oldest = offers[0];
  if (oldest === undefined) return false;
  const isHeld = replies.some((reply) => reply.acceptedEpoch === epoch && sameBallot(reply.acceptedAt, oldest.ballot));
  return !isHeld && replies.some((reply) => isLower(oldest.ballot, reply.lowWaterBefore));
}

/** Counts the replies whose members have themselves observed the end of the lifetime. */
export function countObservations(life: Ballot | null, replies: readonly Report[]): number {
  return life === null ? 0 : replies.filter(({ seen }) => seen !== null && sameBallot(seen, life)).length;
}

/**
 * Whether no earlier offer of the operation can still be chosen: it made none, or the choice is a classic acceptance
 * above all of them. Only then may it answer without a write. Otherwise: A alone accepts the offer, the retry finds
 * nothing at B and C and answers accordingly, and a later round finds the offer at A and chooses it.
 */
function areOffersSuperseded(offers: readonly Offer[], chosen: Choice | null): boolean {
  const newest = offers[offers.length - 1];
  return newest === undefined || (chosen !== null && !chosen.fast && isLower(newest.ballot, chosen.acceptedAt));
}

function isOwnBallot(h: Ballot, operation: DecisionInput): boolean {
  return sameBallot(h, operation.ballot) || operation.offers.some((offer) => sameBallot(h, offer.ballot));
}

/** Returns the outcome of an operation that finds its own change at `index` in the cell's history. */
function outcomeOfOffer(operation: DecisionInput, cell: Cell, index: number): Outcome {
  const at = historyOf(cell)[index] as Ballot;
  const offer = operation.offers.find((o) => sameBallot(o.ballot, at));
  if (index === 0) {
    return { kind: 'ok', result: offer === undefined ? operation.change(null, at).result : offer.result, cell };
  }
  // The change was applied and then overwritten. A put can rebuild the cell that it created, but a change cannot.
  if (operation.kind === 'change') return { kind: 'applied', result: offer?.result };
  const { draft, result } = operation.change(null, at);
  return { kind: 'ok', result, cell: draft === null ? cell : makeCell(draft, null, at) };
}

function decideCollect(cell: Cell | null): Decision {
  if (!isPurgeable(cell)) return { kind: 'done', outcome: GAVE_UP };
  const empty: Cell = cell === null ? EMPTY : { ...EMPTY, history: historyOf(cell), historyCut: cell.historyCut };
  return { kind: 'write', cell: empty, own: false, outcome: { kind: 'ok', result: undefined, cell: empty } };
}

/**
 * Decides an erase that lacks a quorum of observations (5.2). A member without the cell cannot have monitored its
 * lifetime, so the cell is written to it. That member then observes the end and starts its own erase.
 */
function withoutEvidence(life: Ballot, cell: Cell, replies: readonly Report[]): Decision {
  const everywhere = replies.every((reply) => hasLife(reply.cell, life));
  return everywhere ? { kind: 'done', outcome: GAVE_UP } : { kind: 'write', cell, own: false, outcome: GAVE_UP };
}
