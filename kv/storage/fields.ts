/**
 * The binary encoding of ballots, cells and lifetimes, as used in messages, state transfers and files. Integers are
 * varints with seven bits per byte. Strings (keys and encoded values) take one byte per character.
 *
 * Decoding is strict, so that malformed data never reaches the protocol logic. Every violation throws `bad_frame`.
 */
import {
  KEY_COST,
  OWN_ATOMS,
  readLatin1,
  TermReader,
  TermWriter,
  WireError,
  writeLatin1,
  type ByteWriter,
} from '../../runtime/internal.ts';
import { isPid, type Pid } from '../../runtime/index.ts';
import { VALUE_BYTES_MAX } from '../key.ts';
import { isZero, ZERO } from '../paxos/ballot.ts';
import { HISTORY_MAX, withLife } from '../paxos/change.ts';
import type { Ballot, Cell, FencingRecord, Lifetime } from '../paxos/messages.ts';

/**
 * The highest round that is accepted. A node continues from any round that it receives, and must stay a safe integer.
 */
export const ROUND_MAX: number = 2 ** 52;

export function malformed(what: string): WireError {
  return new WireError(`Malformed message of the key-value store: ${what}`, 0);
}

/** Data that this node wrote is exempt from the limit on the number of atoms. */
const OWN = { isOwnNode: true, atoms: OWN_ATOMS };

/** How much of each value a key listing can carry. */
export const VALUE_HEAD_BYTES = 8;

/** Reads fields in sequence. */
export class FieldReader extends TermReader {
  /** Whether only the first `VALUE_HEAD_BYTES` of each value are read, which saves copying the rest. */
  cutsValues = false;

  /** `isOwn` means that the bytes come from this node's threads or disk, not from a peer. */
  constructor(bytes: Uint8Array, isOwn = false) {
    super(bytes, 0, bytes.length, isOwn ? OWN : undefined);
  }

  /** Creates a reader for bytes that were already validated, or that this node wrote. */
  static trusted(bytes: Uint8Array, start = 0, end: number = bytes.length): FieldReader {
    const reader = new FieldReader(bytes, true);
    // The limits are skipped, but the bytes must decode to the same terms as when they were validated.
    reader.isOwnNode = false;
    reader.position = start;
    reader.end = end;
    return reader;
  }

  get isAtEnd(): boolean {
    return this.position >= this.end;
  }
}

/** Decodes a binary field of a message. Throws `bad_frame` if it is not a `Uint8Array` or has trailing bytes. */
export function readAll<T>(bytes: unknown, read: (reader: FieldReader) => T): T {
  if (!(bytes instanceof Uint8Array)) throw malformed('a field that is not a binary');
  const reader = new FieldReader(bytes);
  const found = read(reader);
  if (!reader.isAtEnd) throw malformed('trailing bytes');
  return found;
}

/** Returns the output of `write` in a buffer of its own. */
export function fieldsOf(write: (writer: TermWriter) => void): Uint8Array {
  const writer = new TermWriter(256);
  write(writer);
  return writer.take();
}

const LOW_BITS = 0x80;

/** Writes an integer from 0 to 2^53 - 1 as a varint. */
export function writeCount(writer: ByteWriter, count: number): void {
  writer.reserve(8);
  const { buffer } = writer;
  let at = writer.position;
  let rest = count;
  while (rest >= 2 ** 31) {
    buffer[at++] = (rest & 0x7f) | LOW_BITS;
    rest = Math.floor(rest / LOW_BITS);
  }
  while (rest >= LOW_BITS) {
    buffer[at++] = (rest & 0x7f) | LOW_BITS;
    rest >>>= 7;
  }
  buffer[at++] = rest;
  writer.position = at;
}

export function readCount(reader: TermReader): number {
  let byte = reader.u8();
  if (byte < LOW_BITS) return byte;
  let count = byte & 0x7f;
  let factor = LOW_BITS;
  do {
    byte = reader.u8();
    count += (byte & 0x7f) * factor;
    factor *= LOW_BITS;
  } while (byte >= LOW_BITS && factor < 2 ** 56);
  if (byte >= LOW_BITS || !Number.isSafeInteger(count)) throw malformed('a number that is too large');
  return count;
}

function readRound(reader: FieldReader): number {
  const round = readCount(reader);
  if (round > ROUND_MAX) throw malformed('a round that is too high');
  return round;
}

/** Writes a Latin-1 string, preceded by its length. */
export function writeText(writer: ByteWriter, text: string): void {
  const { length } = text;
  writeCount(writer, length);
  writer.reserve(length);
  writeLatin1(writer.buffer, writer.position, text);
  writer.position += length;
}

export function readText(reader: TermReader): string {
  const length = readCount(reader);
  reader.need(length);
  reader.position += length;
  return readLatin1(reader.bytes, reader.position - length, reader.position);
}

export function writeFlag(writer: ByteWriter, flag: boolean): void {
  writer.u8(flag ? 1 : 0);
}

export function readFlag(reader: TermReader): boolean {
  const byte = reader.u8();
  if (byte > 1) throw malformed('an invalid boolean');
  return byte === 1;
}

/** Encodes a ballot. The proposer's number has 53 random bits, so it takes a fixed 7 bytes. `ZERO` takes one byte. */
export function writeBallot(writer: ByteWriter, { epoch, round, proposer }: Ballot): void {
  writeCount(writer, epoch);
  if (epoch === 0) return;
  writeCount(writer, round);
  writer.reserve(7);
  const at = writer.position;
  const high = Math.floor(proposer / 2 ** 32);
  writer.putU32(at, high * 2 ** 8);
  writer.putU32(at + 3, proposer >>> 0);
  writer.position = at + 7;
}

export function readBallot(reader: FieldReader): Ballot {
  const epoch = readCount(reader);
  if (epoch === 0) return ZERO;
  const round = readRound(reader);
  const high = reader.u16() * 2 ** 8 + reader.u8();
  const proposer = high * 2 ** 32 + reader.u32();
  if (!Number.isSafeInteger(proposer)) throw malformed('an invalid proposer number');
  return { epoch, round, proposer };
}

/** How the ballots of a cell or an entry are encoded. */
export interface BallotCoding {
  write(writer: ByteWriter, b: Ballot): void;
  read(reader: FieldReader): Ballot;
}

export const WHOLE_BALLOTS: BallotCoding = { write: writeBallot, read: readBallot };

/**
 * Reads elements until the end of the input. Each counts toward the message's memory limit, as it grows when decoded.
 */
export function readRest<T>(reader: FieldReader, read: (reader: FieldReader) => T): T[] {
  const list: T[] = [];
  for (; !reader.isAtEnd; reader.spend(KEY_COST)) list.push(read(reader));
  return list;
}

const LIVE = 1;
const ONCE = 2;
const VALUE = 4;
const BOUND = 8;
const FENCING = 16;
const HISTORY = 32;
const CELL_BITS = 63;

export function writeCell(writer: TermWriter, cell: Cell, ballots: BallotCoding = WHOLE_BALLOTS): void {
  const { live, once, bind, fencing, history, historyCut } = cell;
  const value = cell.value as string | null;
  const hasHistory = history.length > 0 || !isZero(historyCut);
  writer.u8(
    (live ? LIVE : 0) |
      (once ? ONCE : 0) |
      (value !== null ? VALUE : 0) |
      (bind !== null ? BOUND : 0) |
      (fencing !== undefined ? FENCING : 0) |
      (hasHistory ? HISTORY : 0),
  );
  ballots.write(writer, cell.created);
  if (hasHistory) {
    ballots.write(writer, historyCut);
    writeHistory(writer, history, ballots);
  }
  if (bind !== null) {
    writeLifetime(writer, bind);
    ballots.write(writer, bind.life);
  }
  if (fencing !== undefined) writeFencing(writer, fencing);
  if (value !== null) writeText(writer, value);
}

/** Consecutive changes often have the same proposer. Such a ballot is written as the difference between the rounds. */
function writeHistory(writer: ByteWriter, history: readonly Ballot[], ballots: BallotCoding): void {
  writeCount(writer, history.length);
  let newer = ZERO;
  for (const b of history) {
    const continuesRun = b.proposer === newer.proposer && b.epoch === newer.epoch && b.round < newer.round;
    writeCount(writer, continuesRun ? newer.round - b.round : 0);
    if (!continuesRun) ballots.write(writer, b);
    newer = b;
  }
}

function readHistory(reader: FieldReader, ballots: BallotCoding): Ballot[] {
  const length = readCount(reader);
  if (length > HISTORY_MAX) throw malformed('a cell history that is too long');
  const history: Ballot[] = [];
  for (let b = ZERO; history.length < length; history.push(b)) {
    const below = readCount(reader);
    if (below > b.round) throw malformed('a negative round');
    b = below === 0 ? ballots.read(reader) : { epoch: b.epoch, round: b.round - below, proposer: b.proposer };
  }
  return history;
}

const NO_HISTORY: readonly Ballot[] = [];

export function readCell(reader: FieldReader, ballots: BallotCoding = WHOLE_BALLOTS): Cell {
  const bits = reader.u8();
  if (bits > CELL_BITS || (bits & (LIVE | ONCE)) === ONCE) throw malformed('invalid cell flags');
  const created = ballots.read(reader);
  const historyCut = (bits & HISTORY) === 0 ? ZERO : ballots.read(reader);
  const history = (bits & HISTORY) === 0 ? NO_HISTORY : readHistory(reader, ballots);
  const bind = (bits & BOUND) === 0 ? null : withLife(readLifetime(reader), ballots.read(reader));
  const fencing = (bits & FENCING) === 0 ? null : readFencing(reader);
  const value = (bits & VALUE) === 0 ? null : readValue(reader);
  const cell: Cell = {
    live: (bits & LIVE) !== 0,
    once: (bits & ONCE) !== 0,
    value,
    created,
    bind,
    history,
    historyCut,
  };
  return fencing === null ? cell : { ...cell, fencing };
}

export function assertValueSize(bytes: number): void {
  if (bytes > VALUE_BYTES_MAX) throw malformed(`a value of more than ${VALUE_BYTES_MAX} bytes`);
}

function readValue(reader: FieldReader): string {
  if (!reader.cutsValues) return readText(reader);
  const length = readCount(reader);
  assertValueSize(length);
  reader.need(length);
  const start = reader.position;
  reader.position += length;
  return readLatin1(reader.bytes, start, start + Math.min(length, VALUE_HEAD_BYTES));
}

export function writeFencing(writer: ByteWriter, { lock, token }: FencingRecord): void {
  writeText(writer, lock);
  writeCount(writer, token);
}

export function readFencing(reader: TermReader): FencingRecord {
  return { lock: readText(reader), token: readCount(reader) };
}

const PID = 1;
const NODE = 2;
const KEY = 4;
const UNTIL = 8;
const ANCHOR = 16;
const LIFETIME_BITS = 31;

export function writeLifetime(writer: TermWriter, { pid, node, key, until, anchor }: Lifetime): void {
  writer.u8(
    (pid !== null ? PID : 0) |
      (node !== null ? NODE : 0) |
      (key !== null ? KEY : 0) |
      (until !== null ? UNTIL : 0) |
      (anchor !== undefined ? ANCHOR : 0),
  );
  if (pid !== null) writer.value(pid, 0);
  if (node !== null) writer.value(node, 0);
  if (key !== null) {
    writeText(writer, key.key);
    writeBallot(writer, key.created);
  }
  if (until !== null) writer.value(until, 0);
  if (anchor !== undefined) writer.value(anchor, 0);
}

export function readLifetime(reader: FieldReader): Lifetime {
  const bits = reader.u8();
  if (bits > LIFETIME_BITS) throw malformed('invalid lifetime flags');
  const pid = (bits & PID) === 0 ? null : readPid(reader);
  const node = (bits & NODE) === 0 ? null : reader.term();
  if (node !== null && typeof node !== 'string') throw malformed('an invalid node name in a lifetime');
  const key = (bits & KEY) === 0 ? null : { key: readText(reader), created: readBallot(reader) };
  const until = (bits & UNTIL) === 0 ? null : reader.term();
  if (until !== null && (typeof until !== 'number' || !Number.isFinite(until)))
    throw malformed('an invalid expiry in a lifetime');
  if ((bits & ANCHOR) !== 0) return { pid, node, key, until, anchor: readPid(reader) };
  return { pid, node, key, until };
}

function readPid(reader: TermReader): Pid {
  const pid = reader.term();
  if (!isPid(pid)) throw malformed('an invalid pid in a lifetime');
  return pid;
}
