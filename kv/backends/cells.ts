/** Registers as the cells of the Paxos protocol, which is how voters and Redis servers hold them. */
import { rangeAfter, type KeyRange } from '../order.ts';
import { TOMBSTONE, versionOf, type Change } from '../paxos/change.ts';
import type { Cell } from '../paxos/messages.ts';
import { sortKeyOfRegister } from './register-order.ts';
import {
  KEEP,
  type ListedRegister,
  type Page,
  type PageOptions,
  type RegisterChange,
  type RegisterKey,
  type Registers,
  type RegisterState,
  type Swapped,
} from './registers.ts';

/** The result of a change function, or the error that it threw inside the proposer's step. */
export type Applied = Swapped | { readonly error: unknown };

const READS_AT_ONCE = 64;
/** A page ends when its values exceed this size. */
const PAGE_BYTES = 1 << 20;

export function stateOfCell(cell: Cell | null): RegisterState {
  return { bytes: cell?.live === true ? (cell.value as string) : null, version: versionOf(cell) };
}

/** Adapts a register change to cells. It catches errors, because an error in the proposer's step would end it. */
export function changeOfCell(change: RegisterChange): Change {
  return (cell, { round: version }) => {
    try {
      const current = stateOfCell(cell);
      const bytes = change(current);
      if (bytes === KEEP) return { draft: null, result: { current, isWritten: false } };
      const draft = bytes === null ? TOMBSTONE : { live: true, value: bytes, bind: null };
      return { draft, result: { current: { bytes, version }, isWritten: true } };
    } catch (error) {
      return { draft: null, result: { error } };
    }
  };
}

/** Acceptors list keys without their values, so each register of a page is read afterwards. */
export async function readPage(
  registers: Pick<Registers, 'read'>,
  { keys, rest }: { readonly keys: readonly RegisterKey[]; readonly rest: KeyRange | null },
  range: KeyRange,
  { valueBytes = Infinity, isReverse, ...options }: PageOptions,
): Promise<Page> {
  const read = async (key: RegisterKey): Promise<ListedRegister | null> => {
    const { bytes, version } = await registers.read(key, options);
    return bytes === null ? null : { key, version, bytes: cut(bytes, valueBytes) };
  };
  const listed: ListedRegister[] = [];
  for (let at = 0, size = 0; at < keys.length; at += READS_AT_ONCE) {
    if (size > PAGE_BYTES)
      return { registers: listed, rest: rangeAfter(range, sortKeyOfRegister(keys[at - 1] as string), isReverse) };
    for (const register of await Promise.all(keys.slice(at, at + READS_AT_ONCE).map(read))) {
      if (register === null) continue;
      listed.push(register);
      size += register.bytes.length;
    }
  }
  return { registers: listed, rest };
}

/** It copies the bytes, because a slice of a string keeps the whole string in memory. */
function cut(bytes: string, length: number): string {
  return bytes.length <= length ? bytes : Buffer.from(bytes.slice(0, length), 'latin1').toString('latin1');
}
