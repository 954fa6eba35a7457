/** The order of registers. The keys of a bucket keep the order that they have in every mode (order.ts). */
import type { Atom } from '../../runtime/index.ts';
import { canonicalKey, nameAtom } from '../../runtime/internal.ts';
import { decodeKey } from '../key.ts';
import { sortKeyOf, sortPrefixOf, type SortKey } from '../order.ts';
import type { Key } from '../paxos/messages.ts';
import { bodyOf } from '../selector.ts';
import { prefixOf, type RegisterKey } from './registers.ts';

const BUCKETS: RegisterKey = prefixOf('$bucket');
const TUPLE_OF_TWO = 'h\x02';
const SMALL_ATOM = 'w';

/** Consecutive keys nearly always belong to the same bucket. */
let recent: { readonly prefix: RegisterKey; readonly sortPrefix: SortKey } | null = null;

/** Different registers have different sort keys. Backends store them, so the result must never change. */
export function sortKeyOfRegister(key: RegisterKey): SortKey {
  if (!key.startsWith(BUCKETS)) return sortKeyOf(key);
  if (recent === null || !key.startsWith(recent.prefix)) {
    const prefix = key.slice(0, endOfAtom(key, BUCKETS.length));
    recent = { prefix, sortPrefix: sortPrefixOfAtoms(prefix.slice(TUPLE_OF_TWO.length)) };
  }
  return recent.sortPrefix + sortKeyOf(fromRegisterKey(recent.prefix, key));
}

/** What precedes the sort key of a bucket's key in the sort key of its register. */
export function bucketSortPrefix(bucket: string): SortKey {
  return sortPrefixOfAtoms(canonicalKey(nameAtom('$bucket')) + canonicalKey(nameAtom(bucket)));
}

/** The name of the bucket that a register belongs to. */
export function bucketOfRegister(key: RegisterKey): string {
  return (decodeKey(key.slice(BUCKETS.length, endOfAtom(key, BUCKETS.length))) as Atom).name;
}

/** Converts a key of a bucket to the key of its register. The type and size at the start of the key move to the end. */
export function toRegisterKey(prefix: RegisterKey, key: Key): RegisterKey {
  const body = bodyOf(key);
  const head = key.slice(0, key.length - body.length);
  return prefix + body + head + String.fromCharCode(head.length);
}

export function fromRegisterKey(prefix: RegisterKey, registerKey: RegisterKey): Key {
  const headAt = -1 - registerKey.charCodeAt(registerKey.length - 1);
  return registerKey.slice(headAt, -1) + registerKey.slice(prefix.length, headAt);
}

function sortPrefixOfAtoms(twoAtoms: string): SortKey {
  return sortPrefixOf({ kind: 'prefix', prefix: TUPLE_OF_TWO + twoAtoms });
}

/** The tag of an atom is followed by its size in one byte, or in two bytes if the atom is large. */
function endOfAtom(key: string, at: number): number {
  if (key.charAt(at) === SMALL_ATOM) return at + 2 + key.charCodeAt(at + 1);
  return at + 3 + 256 * key.charCodeAt(at + 1) + key.charCodeAt(at + 2);
}
