/**
 * The binary encoding of an acceptor's entries, as used in replies, state transfers, files and the packed key table.
 */
import { TermWriter } from '../../runtime/internal.ts';
import { isZero, sameBallot, ZERO } from '../paxos/ballot.ts';
import type { Ballot, Entry, Holding, KeyedEntry } from '../paxos/messages.ts';
import {
  FieldReader,
  malformed,
  readBallot,
  readCell,
  readCount,
  readRest,
  readText,
  writeBallot,
  writeCell,
  writeCount,
  writeText,
  WHOLE_BALLOTS,
  type BallotCoding,
} from './fields.ts';

const FAST = 1;
const CHOSEN = 2;
const ACCEPTED = 4;
const HOLDING_BITS = 7;

export function writeHolding(writer: TermWriter, holding: Holding, ballots: BallotCoding = WHOLE_BALLOTS): void {
  const { acceptedAt, fast, cell, chosen, acceptedEpoch, lowWaterBefore } = holding;
  writer.u8((fast ? FAST : 0) | (chosen ? CHOSEN : 0) | (cell !== null ? ACCEPTED : 0));
  ballots.write(writer, lowWaterBefore);
  if (cell === null) return;
  ballots.write(writer, acceptedAt);
  // The epoch is irrelevant once the cell is known to be chosen. Without it, equal cells have equal bytes on all
  // members.
  writeCount(writer, chosen ? 0 : acceptedEpoch);
  writeCell(writer, cell, ballots);
}

/** Throws `bad_frame`. A member that has only promised sends nothing after its low-water mark. */
export function readHolding(reader: FieldReader, ballots: BallotCoding = WHOLE_BALLOTS): Holding {
  const bits = reader.u8();
  const isAccepted = (bits & ACCEPTED) !== 0;
  if (bits > HOLDING_BITS || (bits !== 0 && !isAccepted)) throw malformed('invalid entry flags');
  const lowWaterBefore = ballots.read(reader);
  if (!isAccepted)
    return { acceptedAt: ZERO, fast: false, cell: null, chosen: false, acceptedEpoch: 0, lowWaterBefore };
  const acceptedAt = ballots.read(reader);
  if (isZero(acceptedAt)) throw malformed('a cell without its ballot');
  const acceptedEpoch = readCount(reader);
  const cell = readCell(reader, ballots);
  return { acceptedAt, fast: (bits & FAST) !== 0, cell, chosen: (bits & CHOSEN) !== 0, acceptedEpoch, lowWaterBefore };
}

/** The part of an entry that is stored and transferred. It excludes the observation. */
type StoredEntry = Holding & { readonly promised: Ballot };

/** Writes a key and its entry for a state transfer or a file. */
export function writeEntry(writer: TermWriter, key: string, entry: StoredEntry, ballots?: BallotCoding): void {
  writeText(writer, key);
  writeStoredEntry(writer, entry, ballots);
}

function writeStoredEntry(writer: TermWriter, entry: StoredEntry, ballots: BallotCoding = WHOLE_BALLOTS): void {
  // A ballot takes 16 bytes, and the promise of most keys is their acceptance.
  ballots.write(writer, sameBallot(entry.promised, entry.acceptedAt) ? ZERO : entry.promised);
  writeHolding(writer, entry, ballots);
}

export function readEntry(reader: FieldReader, ballots?: BallotCoding): KeyedEntry {
  const key = readText(reader);
  return [key, readStoredEntry(reader, ballots)];
}

/** Reads entries until the end of the input. */
export function readEntries(reader: FieldReader): KeyedEntry[] {
  return readRest(reader, readEntry);
}

const packing: TermWriter = new TermWriter(4096);

/**
 * Encodes an entry for the packed key table: as `writeEntry` does without the key, followed by the observation if there
 * is one. The returned bytes are valid until the next call.
 */
export function packEntry(entry: Entry): TermWriter {
  packing.position = 0;
  writeStoredEntry(packing, entry);
  if (entry.seen !== null) writeBallot(packing, entry.seen);
  return packing;
}

export function unpackEntry(bytes: Uint8Array, start: number, end: number): Entry {
  return readPacked(FieldReader.trusted(bytes, start, end));
}

/** Like `unpackEntry`, but the value is cut after `VALUE_HEAD_BYTES`. */
export function unpackWithValueHead(bytes: Uint8Array, start: number, end: number): Entry {
  const reader = FieldReader.trusted(bytes, start, end);
  reader.cutsValues = true;
  return readPacked(reader);
}

function readPacked(reader: FieldReader): Entry {
  const entry = readStoredEntry(reader);
  if (!reader.isAtEnd) entry.seen = readBallot(reader);
  return entry;
}

function readStoredEntry(reader: FieldReader, ballots: BallotCoding = WHOLE_BALLOTS): Entry {
  const written = ballots.read(reader);
  const { acceptedAt, fast, cell, chosen, acceptedEpoch, lowWaterBefore } = readHolding(reader, ballots);
  const promised = isZero(written) ? acceptedAt : written;
  return { promised, acceptedAt, fast, cell, chosen, acceptedEpoch, lowWaterBefore, seen: null };
}
