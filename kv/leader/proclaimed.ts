/**
 * What the leaders of an election have said, the newest of it, in one register. Only the leader writes there. Who
 * observes also finds what he was not told of in time.
 */
import { isTagged, type Atom } from '../../runtime/index.ts';
import { nameAtom, tuple2 } from '../../runtime/internal.ts';
import { isCount, isText, listOf, object } from '../server/shape.ts';

/** What a leader said of itself, when it was elected or since. */
export interface Proclaimed<T = unknown> {
  readonly value: T;
  /** Counts what was said in this election, from 1. */
  readonly number: number;
  /** Of the leader: the same as long as it leads, and higher for each later one. */
  readonly token: string;
  readonly node: string;
}

const isList = listOf(object({ number: isCount, token: isText, node: isText }));

/** Every node may write there: anything else counts as nothing said. */
export const readProclaimed = (found: unknown): readonly Proclaimed[] => (isList(found) ? (found as Proclaimed[]) : []);

/** So much is kept for those who are late. */
export const KEPT_MAX = 32;
/** Largest encoded value. */
export const BYTES_MAX: number = 16 * 1024;

const LEADER: Atom = nameAtom('$leader');
export const PROCLAIMED: Atom = nameAtom('$proclaimed');

/** Under which key an election has its lock. */
export function lockKeyOf(name: unknown): unknown {
  return tuple2(LEADER, name);
}

/** Which election has that lock; null: it is not one. */
export function leaderOf(lockKey: unknown): { readonly name: unknown } | null {
  return isTagged(lockKey, LEADER, 2) ? { name: lockKey[1] } : null;
}

export function proclaimedKeyOf(name: unknown): unknown {
  return tuple2(PROCLAIMED, name);
}
