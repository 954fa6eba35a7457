/**
 * The records of the write-ahead log and of checkpoints. Each record states the new value of something, so applying
 * it twice does no harm.
 */
import { TermWriter } from '../../runtime/internal.ts';
import type { StoredRecord } from '../paxos/acceptor.ts';
import type { Ballot, Key } from '../paxos/messages.ts';
import { readEntry, writeEntry } from './entry-fields.ts';
import {
  FieldReader,
  malformed,
  readCount,
  readText,
  writeCount,
  writeText,
  WHOLE_BALLOTS,
  type BallotCoding,
} from './fields.ts';
import type { LogPosition, TableInfo } from './files.ts';
import type { Cursor } from './keys/block.ts';
import { writeEntryAt } from './keys/shards.ts';
import { NearBallots } from './near-ballots.ts';

const CREATE = 1;
const SELECT = 2;
const ENTRY = 3;
const PURGED = 4;
const CHOSEN = 5;
const LOW_WATER = 6;
const AFTER = 7;
const END = 8;
const CHANGES = 9;
/** Like `SELECT`, but the records that follow have the ballots of near-ballots.ts. */
const SELECT_NEAR = 10;

export type TableRecord =
  | StoredRecord
  | { readonly kind: 'lowWater'; readonly lowWater: Ballot; readonly clock: number }
  /** The chosen hint, which may be lost. It only spares the member from settling every key after a restart. */
  | { readonly kind: 'chosen'; readonly key: Key; readonly acceptedAt: Ballot };

/** Encodes the records of one batch. */
export class RecordWriter {
  readonly #writer: TermWriter = new TermWriter(64 * 1024);
  /** The table that the following records belong to; 0 at the start of a batch. */
  #table = 0;
  #selection = SELECT;
  readonly #ballots = new NearBallots();

  get size(): number {
    return this.#writer.position;
  }

  take(): Uint8Array {
    this.#table = 0;
    return this.#writer.take();
  }

  /** Appends a batch that has been encoded before. */
  batch(content: Uint8Array): void {
    this.#table = 0;
    this.#writer.bytes(content);
  }

  create({ id, bucket, createdEpoch }: TableInfo): void {
    this.#writer.u8(CREATE);
    writeCount(this.#writer, id);
    this.#writer.term(bucket);
    writeCount(this.#writer, createdEpoch);
  }

  record(table: number, record: TableRecord): void {
    const [writer, ballots] = [this.#select(table, SELECT_NEAR), this.#ballots];
    switch (record.kind) {
      case 'entry':
        writer.u8(ENTRY);
        return writeEntry(writer, record.key, record.entry, ballots);
      case 'purged':
        writer.u8(PURGED);
        writeText(writer, record.key);
        return ballots.write(writer, record.lowWater);
      case 'lowWater':
        writer.u8(LOW_WATER);
        ballots.write(writer, record.lowWater);
        return writeCount(writer, record.clock);
      case 'chosen':
        writer.u8(CHOSEN);
        writeText(writer, record.key);
        return ballots.write(writer, record.acceptedAt);
    }
  }

  /** The same as an `entry` record, without decoding the entry. */
  entryAt(table: number, cursor: Cursor): void {
    this.#select(table, SELECT).u8(ENTRY);
    writeEntryAt(this.#writer, cursor);
  }

  /** Begins a log segment: the log was synced up to this position. */
  after({ segment, batches }: LogPosition): void {
    this.#writer.u8(AFTER);
    writeCount(this.#writer, segment);
    writeCount(this.#writer, batches);
  }

  /** The number of changes in the log up to here, including its removed segments. */
  changes(count: number): void {
    this.#writer.u8(CHANGES);
    writeCount(this.#writer, count);
  }

  /** Ends a checkpoint. */
  end(): void {
    this.#writer.u8(END);
  }

  #select(table: number, selection: number): TermWriter {
    if (table !== this.#table || selection !== this.#selection) {
      this.#ballots.reset();
      this.#writer.u8((this.#selection = selection));
      writeCount(this.#writer, (this.#table = table));
    }
    return this.#writer;
  }
}

/** Receives the records of a batch. */
export interface Replay {
  create(info: TableInfo): void;
  record(table: number, record: TableRecord): void;
  after(position: LogPosition): void;
  changes(count: number): void;
  end(): void;
}

/** Throws `bad_frame`. */
export function readRecords(content: Uint8Array, replay: Replay): void {
  const reader = new FieldReader(content, true);
  for (let table = 0, ballots = WHOLE_BALLOTS; !reader.isAtEnd;) {
    const kind = reader.u8();
    if (kind === SELECT || kind === SELECT_NEAR)
      [table, ballots] = [readCount(reader), kind === SELECT ? WHOLE_BALLOTS : new NearBallots()];
    else if (kind === CREATE)
      replay.create({ id: readCount(reader), bucket: String(reader.term()), createdEpoch: readCount(reader) });
    else if (kind === AFTER) replay.after({ segment: readCount(reader), batches: readCount(reader) });
    else if (kind === CHANGES) replay.changes(readCount(reader));
    else if (kind === END) replay.end();
    else replay.record(table, readTableRecord(kind, reader, ballots));
  }
}

function readTableRecord(kind: number, reader: FieldReader, ballots: BallotCoding): TableRecord {
  switch (kind) {
    case ENTRY: {
      const [key, entry] = readEntry(reader, ballots);
      return { kind: 'entry', key, entry };
    }
    case PURGED:
      return { kind: 'purged', key: readText(reader), lowWater: ballots.read(reader) };
    case LOW_WATER:
      return { kind: 'lowWater', lowWater: ballots.read(reader), clock: readCount(reader) };
    case CHOSEN:
      return { kind: 'chosen', key: readText(reader), acceptedAt: ballots.read(reader) };
    default:
      throw malformed('an unknown record');
  }
}
