/**
 * How the cells of a bucket are stored in the registers of a backend. The first byte is a tag, which tells the backend
 * what a write may overwrite without having read it. In format 1, a cell is a term, whose first byte is above all tags.
 */
import { decodeValue } from '../../key.ts';
import { sameBallot, ZERO } from '../../paxos/ballot.ts';
import { makeCell, newestChange, type Draft } from '../../paxos/change.ts';
import type { Ballot, Cell, Lifetime } from '../../paxos/messages.ts';
import {
  fieldsOf,
  readAll,
  readCell,
  readCount,
  readText,
  writeCell,
  writeCount,
  writeText,
} from '../../storage/fields.ts';
import { prefixOf, type ChangeOptions, type RegisterKey, type RegisterState } from '../registers.ts';

export interface StoredCell {
  readonly cell: Cell;
  /** The lease that a lifetime `pid` or `node` depends on. */
  readonly lease: string | null;
  /** The system time at which a tombstone was written. */
  readonly writtenMs: number;
  /** Whether another key may be bound to this incarnation of the key. */
  readonly isParent?: boolean;
}

/** The backend assigns the version of a write only when it commits. Until then, this ballot stands for it. */
export const PENDING: Ballot = { epoch: 1, round: 0, proposer: 1 };

/** This tag is followed by the value alone, and the others by a whole cell. */
const BARE = 0;
const PLAIN = 1;
const WITH_LIFETIME = 2;
/** A write-once key, or a key with a fencing record. */
const GUARDED = 3;
/** An overwrite would look like a new incarnation, and so end the keys that are bound to this one. */
const PARENT = 4;

const BUCKETS = prefixOf('$bucket');
const DUE_STEP_MS = 60_000;

export function bucketPrefix(bucket: string): RegisterKey {
  return prefixOf('$bucket', bucket);
}

export function ballotAt(version: number): Ballot {
  return { epoch: PENDING.epoch, round: version, proposer: PENDING.proposer };
}

/** Returns the bytes of the cell that results from applying `draft` to `before`. */
export function encodeCell(draft: Draft, stored: StoredCell | null, lease: string | null, systemMs: number): string {
  const before = stored?.cell ?? null;
  // A watch needs the previous change to tell whether it has missed one. Nothing needs more of the history.
  const history =
    draft.isCombined === true ? [PENDING, PENDING] : before === null ? [PENDING] : [PENDING, newestChange(before)];
  const cell = { ...makeCell(draft, before, PENDING, systemMs), history, historyCut: ZERO };
  return encode({ cell, lease, writtenMs: systemMs, isParent: cell.live && stored?.isParent === true });
}

/** Returns the bytes of the same cell with the same version, marked as a parent. */
export function encodeAsParent(stored: StoredCell): string {
  const [newest = ZERO, previous = ZERO] = stored.cell.history;
  return encode({ ...stored, cell: { ...stored.cell, history: [newest, previous] }, isParent: true });
}

function encode({ cell, lease, writtenMs, isParent }: StoredCell): string {
  const tag = cell.once || cell.fencing !== undefined ? GUARDED : cell.bind === null ? PLAIN : WITH_LIFETIME;
  const bytes = fieldsOf((writer) => {
    writer.u8(isParent === true ? PARENT : tag);
    writeText(writer, lease ?? '');
    writeCount(writer, Math.floor(writtenMs));
    writeCell(writer, cell);
  });
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1');
}

/** The overwrite that sets a value, and either replaces the lifetimes by a TTL or finds none to keep. */
export function overwriteOf(
  value: string,
  lifetime: Lifetime | null | 'kept',
  isCombined = false,
): ChangeOptions['overwrite'] {
  const whole = (bind: Lifetime | null): string => encodeCell({ live: true, value, bind, isCombined }, null, null, 0);
  if (lifetime === 'kept')
    return { bytes: isCombined ? whole(null) : String.fromCharCode(BARE) + value, tagMax: PLAIN };
  if (lifetime === null || (lifetime.pid ?? lifetime.node ?? lifetime.key) !== null) return undefined;
  return { bytes: whole(lifetime), tagMax: WITH_LIFETIME };
}

export function decodeCell({ bytes, version, previous = 0 }: RegisterState): StoredCell | null {
  if (bytes === null) return null;
  const own = ballotAt(version);
  const history = previous === 0 ? [own] : [own, ballotAt(previous)];
  if (bytes.charCodeAt(0) === BARE) return { cell: bareCell(bytes.slice(1), history), lease: null, writtenMs: 0 };
  const { cell, lease, writtenMs } = parse(bytes);
  const isParent = bytes.charCodeAt(0) === PARENT;
  const resolve = (ballot: Ballot): Ballot => (sameBallot(ballot, PENDING) ? own : ballot);
  const bind = cell.bind && { ...cell.bind, life: resolve(cell.bind.life) };
  const recent = cell.history.length > 1 ? cell.history.map(resolve) : history;
  return { cell: { ...cell, created: resolve(cell.created), history: recent, bind }, lease, writtenMs, isParent };
}

/**
 * The system time from which a sweep must look at a register: that of a tombstone, an expiry, or 0 if a lifetime can
 * end at any time. It is rounded down, so that most renewals of a TTL leave the index on it as it is.
 */
export function dueMsOf(key: RegisterKey, bytes: string | null): number | undefined {
  if (bytes === null || bytes.charCodeAt(0) === BARE || !key.startsWith(BUCKETS)) return undefined;
  const { cell, lease, writtenMs } = parse(bytes);
  if (cell.live && (lease ?? cell.bind?.key ?? null) !== null) return 0;
  const dueMs = cell.bind?.until ?? (cell.live ? Infinity : writtenMs);
  return dueMs > Number.MAX_SAFE_INTEGER ? undefined : Math.max(0, dueMs - (dueMs % DUE_STEP_MS));
}

/** A cell without a lifetime or a fencing record. It is a tombstone if `value` is null. */
export function bareCell(value: string | null, history: readonly Ballot[]): Cell {
  const created = value === null ? ZERO : (history[0] as Ballot);
  return { live: value !== null, once: false, value, created, bind: null, history, historyCut: ZERO };
}

function parse(bytes: string): StoredCell {
  if (bytes.charCodeAt(0) > PARENT) {
    const [fields, lease, writtenMs] = decodeValue(bytes) as [Uint8Array, string | null, number];
    return { cell: readAll(fields, readCell), lease, writtenMs };
  }
  return readAll(Buffer.from(bytes.slice(1), 'latin1'), (reader) => {
    const [lease, writtenMs] = [readText(reader), readCount(reader)];
    return { cell: readCell(reader), lease: lease === '' ? null : lease, writtenMs };
  });
}
