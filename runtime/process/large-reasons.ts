/** A large exit reason is there once on a thread, and leaves it whole only so often. */
import { copyAround } from '../term/copy.ts';
import { countParts, isLarge } from '../term/is-large.ts';

const PARTS_MAX = 1000;
/** A large reason goes whole to so many elsewhere, and to more until they have got so many parts together. */
const WHOLE_MIN = 4;
const SENT_PARTS_MAX = 1_000_000;

/** What of a large reason has left this thread whole. */
interface Spent {
  times: number;
  parts: number;
}

/** In signals, and in reports. */
export interface Tally {
  readonly told: Spent;
  readonly reported: Spent;
}

/** Large reasons. That of a process which ends for one has it inside, and the same tally. */
const shared: WeakMap<object, Tally> = new WeakMap();

export const isLargeReason = (reason: unknown): boolean => isLarge(reason, PARTS_MAX);

/** Undefined for a small one. */
export function share(reason: unknown): Tally | undefined {
  const known = shared.get(reason as object);
  if (known !== undefined || !isLargeReason(reason)) return known;
  const tally = { told: { times: 0, parts: 0 }, reported: { times: 0, parts: 0 } };
  if (typeof reason === 'object') shared.set(reason as object, tally);
  return tally;
}

/** A copy of all but the large reasons of others in it. @throws `not_sendable` */
export function copyReason(reason: unknown): unknown {
  let tally: Tally | undefined;
  const copy = copyAround(reason, (part) => {
    tally ??= shared.get(part);
    return shared.has(part);
  });
  if (tally !== undefined) shared.set(copy as object, tally);
  return copy;
}

/** False: it may not leave whole any more. Counted each time, as who wraps a reason may add much to it. */
export function spend(spent: Spent, reason: unknown): boolean {
  if (spent.parts <= SENT_PARTS_MAX) spent.parts += countParts(reason, SENT_PARTS_MAX + 1);
  return ++spent.times <= WHOLE_MIN || spent.parts <= SENT_PARTS_MAX;
}

/** Counts a report for another thread. False: the term is a large reason that has been in enough of them. */
export function spendReport(term: unknown): boolean {
  const tally = shared.get(term as object);
  return tally === undefined || spend(tally.reported, term);
}
