/**
 * What a member holds for a key, as bytes: in its answers, in snapshots, on its disk, and in memory while it sleeps.
 */
import { SOMEBODY } from '../../runtime/codec/byte-reader.ts';
import { TermWriter } from '../../runtime/codec/term-writer.ts';
import { isZero, ZERO } from '../paxos/ballot.ts';
import type { Ballot, Entry, Holding, Key, KeyedEntry, Observation } from '../paxos/messages.ts';
import {
  FieldReader,
  malformed,
  readBallot,
  readCell,
  readCount,
  readText,
  textSince,
  writeBallot,
  writeBare,
  writeCell,
  writeCount,
  writeText,
} from './fields.ts';

const FAST = 1;
const CHOSEN = 2;
const ACCEPTED = 4;
const HOLDING_BITS = 7;

export function writeHolding(writer: TermWriter, holding: Holding): void {
  const { acceptedAt, fast, cell, chosen, acceptedEpoch, floorBefore } = holding;
  writer.u8((fast ? FAST : 0) | (chosen ? CHOSEN : 0) | (cell !== null ? ACCEPTED : 0));
  writeBallot(writer, floorBefore);
  if (cell === null) return;
  writeBallot(writer, acceptedAt);
  // of what is known to be chosen nobody counts the acceptances: so members that have the same say the same
  writeCount(writer, chosen ? 0 : acceptedEpoch);
  writeCell(writer, cell);
}

/** What a member holds that has only promised has no ballot, no cell, and nothing more. */
export function readHolding(reader: FieldReader): Holding {
  const bits = reader.u8();
  const isAccepted = (bits & ACCEPTED) !== 0;
  if (bits > HOLDING_BITS || (bits !== 0 && !isAccepted)) throw malformed('what a member holds');
  const floorBefore = readBallot(reader);
  if (!isAccepted) return { acceptedAt: ZERO, fast: false, cell: null, chosen: false, acceptedEpoch: 0, floorBefore };
  const acceptedAt = readBallot(reader);
  if (isZero(acceptedAt)) throw malformed('a cell without its ballot');
  const acceptedEpoch = readCount(reader);
  const cell = readCell(reader);
  return { acceptedAt, fast: (bits & FAST) !== 0, cell, chosen: (bits & CHOSEN) !== 0, acceptedEpoch, floorBefore };
}

/** An entry, or as a text one that is packed already. Observations are never kept, nor handed on. */
type Standing = (Holding & { readonly promised: Ballot }) | string;

/** In snapshots and on disks. */
export function writeEntry(writer: TermWriter, key: string, entry: Standing): void {
  writeText(writer, key);
  writeStanding(writer, entry);
}

function writeStanding(writer: TermWriter, entry: Standing): void {
  if (typeof entry === 'string') return writeBare(writer, entry);
  writeBallot(writer, entry.promised);
  writeHolding(writer, entry);
}

const NOTHING_SEEN: readonly Observation[] = [];

export function readEntry(reader: FieldReader): KeyedEntry {
  const key = readText(reader);
  return [key, readStanding(reader)];
}

/** An entry as `packEntry` would give it, and what it is but for its value. */
export type PackedEntry = readonly [key: Key, packed: string, entry: Entry];

export function readPacked(reader: FieldReader): PackedEntry {
  reader.skimsValues = true;
  const key = readText(reader);
  const start = reader.position;
  const entry = readStanding(reader);
  return [key, textSince(reader, start), entry];
}

/** All that are left. */
export function readEntries<T = KeyedEntry>(
  reader: FieldReader,
  read: (reader: FieldReader) => T = readEntry as (reader: FieldReader) => T,
): T[] {
  const entries: T[] = [];
  while (!reader.isAtEnd) entries.push(read(reader));
  return entries;
}

const packing: TermWriter = new TermWriter(4096);

/**
 * An entry in as little room as there is, without its observations; of a text, its bytes. They are there until the next
 * call.
 */
export function packEntry(entry: Entry | string): TermWriter {
  packing.position = 0;
  writeStanding(packing, entry);
  return packing;
}

/** Who gave its pids is not kept: they count as given by another node. */
export function unpackEntry(packed: string): Entry {
  const reader = new FieldReader(packEntry(packed).buffer, undefined, true);
  reader.giver = SOMEBODY;
  return readStanding(reader);
}

function readStanding(reader: FieldReader): Entry {
  const promised = readBallot(reader);
  const { acceptedAt, fast, cell, chosen, acceptedEpoch, floorBefore } = readHolding(reader);
  return { promised, acceptedAt, fast, cell, chosen, acceptedEpoch, floorBefore, seen: NOTHING_SEEN };
}
