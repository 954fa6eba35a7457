/** How the keys of a bucket and their cells are stored in the registers of a backend. */
import { prefixOf, type RegisterKey, type Versioned } from '../registers.ts';
import { makeCell, newestChange, type Draft } from '../../paxos/change.ts';
import { sameBallot } from '../../paxos/ballot.ts';
import type { Ballot, Cell, Key } from '../../paxos/messages.ts';
import { bodyOf, commonPart, type Selector } from '../../selector.ts';
import { fieldsOf, readAll, readCell, writeCell } from '../../storage/fields.ts';

export interface StoredCell {
  readonly cell: Cell;
  /** The lease that a lifetime `pid` or `node` depends on. */
  readonly lease: string | null;
  /** The system time of the write. */
  readonly writtenMs: number;
}

/** The backend assigns the version of a write only when it commits. Until then, this ballot stands for it. */
export const PENDING: Ballot = { epoch: 1, round: 0, proposer: 1 };

export function bucketPrefix(bucket: string, selector: Selector | null = null): RegisterKey {
  return prefixOf('$bucket', bucket) + (selector === null ? '' : commonPart(selector));
}

/**
 * Converts a key of the store to a key of the backend. A key begins with its type and size. They move to the end, so
 * that the keys of a selector have a common prefix.
 */
export function toRegisterKey(prefix: RegisterKey, key: Key): RegisterKey {
  const body = bodyOf(key);
  const head = key.slice(0, key.length - body.length);
  return prefix + body + head + String.fromCharCode(head.length);
}

export function fromRegisterKey(prefix: RegisterKey, registerKey: RegisterKey): Key {
  const headAt = -1 - registerKey.charCodeAt(registerKey.length - 1);
  return registerKey.slice(headAt, -1) + registerKey.slice(prefix.length, headAt);
}

/** Returns the register value for the cell that results from applying `draft` to `before`. */
export function encodeCell(draft: Draft, before: Cell | null, lease: string | null, systemMs: number): unknown {
  // A watch needs the previous change to tell whether it has missed one. Nothing needs more of the history.
  const history = before === null ? [PENDING] : [PENDING, newestChange(before)];
  const made = makeCell(draft, before, PENDING, systemMs);
  const cell = { ...made, history, historyCut: newestChange(null) };
  return [fieldsOf((writer) => writeCell(writer, cell)), lease, systemMs];
}

export function decodeCell({ value, version }: Versioned): StoredCell {
  const [bytes, lease, writtenMs] = value as [Uint8Array, string | null, number];
  const cell = readAll(bytes, readCell);
  const resolve = (ballot: Ballot): Ballot => (sameBallot(ballot, PENDING) ? { ...PENDING, round: version } : ballot);
  const bind = cell.bind && { ...cell.bind, life: resolve(cell.bind.life) };
  return {
    cell: { ...cell, created: resolve(cell.created), history: cell.history.map(resolve), bind },
    lease,
    writtenMs,
  };
}
