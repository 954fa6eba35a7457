/**
 * Finds a ticket or an observation by its life. Thousands may hold one lock, and end together with their node: each of
 * them is then looked for among all.
 */
import { sameBallot, tokenOf } from './ballot.ts';
import type { Ballot } from './messages.ts';

type Lives = readonly { readonly life: Ballot }[];

/** Mostly one or two are looked for, which needs no index; all among so many take milliseconds. */
const SEARCHED_MAX = 1024;
/** The lists are replaced, never changed. */
const indexes: WeakMap<Lives, ReadonlyMap<string, number>> = new WeakMap();

/** Below zero when none has that life. */
export function indexOfLife(list: Lives, life: Ballot): number {
  if (list.length <= SEARCHED_MAX) return list.findIndex((one) => sameBallot(one.life, life));
  if (!indexes.has(list)) indexes.set(list, new Map(list.map((one, at) => [tokenOf(one.life), at])));
  return indexes.get(list)?.get(tokenOf(life)) ?? -1;
}
