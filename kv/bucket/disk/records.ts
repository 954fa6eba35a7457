/**
 * What an acceptor keeps on its disk (PROTOCOL.md, 3.5), as records in the order in which it happened. Each says
 * how something stands from then on, so that reading one twice does no harm.
 */
import type { TermWriter } from '../../../runtime/internal.ts';
import { KeyTable } from '../memory/key-table.ts';
import { writeEntryAt } from '../memory/sealed-table.ts';
import { readConfig, readIncarnation } from '../config-terms.ts';
import { readEntry, writeEntry } from '../entry-fields.ts';
import {
  FieldReader,
  malformed,
  readBallot,
  readCount,
  readFlag,
  readText,
  writeBallot,
  writeCount,
  writeFlag,
  writeText,
} from '../fields.ts';
import { createAcceptor, setConfig, type Acceptor, type StoredRecord } from '../../paxos/acceptor.ts';
import { maxBallot } from '../../paxos/ballot.ts';
import type { SealedEntries } from '../../paxos/entries.ts';
import type { Ballot, Key } from '../../paxos/messages.ts';
import { sealState } from '../../paxos/transfer.ts';

const HEAD = 1;
const ENTRY = 2;
const FORGOTTEN = 3;
const CHOSEN = 4;
const DOUBT = 5;
const END = 6;
const AFTER = 7;

/** Each of them says how something stands from then on. */
export type DiskRecord =
  | StoredRecord
  /** An entry of a checkpoint, by its number. */
  | { readonly kind: 'sealed'; readonly entries: SealedEntries; readonly number: number }
  /** Who it is and where it stands: its configuration, and whether it votes in it or has a state that others merge. */
  | { readonly kind: 'head'; readonly acceptor: Acceptor }
  /** A hint that saves settling every key after a restart: it may be lost. */
  | { readonly kind: 'chosen'; readonly key: Key; readonly acceptedAt: Ballot }
  /** A ticket that this member took for lost, and the run of the node that had it. */
  | { readonly kind: 'doubt'; readonly node: string; readonly life: Ballot }
  /** The first of a log: so much of that one before it counts, and nothing between. */
  | { readonly kind: 'after'; readonly log: number; readonly batches: number }
  /** The last of a checkpoint: without it something is missing. */
  | { readonly kind: 'end' };

export function writeRecord(writer: TermWriter, record: DiskRecord): void {
  switch (record.kind) {
    case 'entry':
      writer.u8(ENTRY);
      return writeEntry(writer, record.key, record.entry);
    case 'sealed':
      writer.u8(ENTRY);
      return writeEntryAt(writer, record.entries, record.number);
    case 'forgotten':
      writer.u8(FORGOTTEN);
      writeText(writer, record.key);
      return writeBallot(writer, record.floor);
    case 'head': {
      const { me, config, active, sealed, floor, clock } = record.acceptor;
      writer.u8(HEAD);
      writer.term(me);
      writer.term(config);
      writeFlag(writer, active);
      writeFlag(writer, sealed !== null);
      writeBallot(writer, floor);
      return writeCount(writer, clock);
    }
    case 'chosen':
      writer.u8(CHOSEN);
      writeText(writer, record.key);
      return writeBallot(writer, record.acceptedAt);
    case 'doubt':
      writer.u8(DOUBT);
      writer.term(record.node);
      return writeBallot(writer, record.life);
    case 'after':
      writer.u8(AFTER);
      writeCount(writer, record.log);
      return writeCount(writer, record.batches);
    case 'end':
      return writer.u8(END);
  }
}

/** An acceptor as its records say, one after the other. */
export class Recovery {
  acceptor: Acceptor | null = null;
  /** Tickets taken for lost, in the order in which that was observed, by the run of the node that had them. */
  readonly doubts: Map<string, Ballot[]> = new Map();
  /** The checkpoint was read to its end. */
  isWhole = false;
  /** What the log that is being read says of those before. */
  after: { readonly log: number; readonly batches: number } | null = null;
  #isSealed = false;

  /** Takes a batch of records. Throws `bad_frame`. */
  take(content: Uint8Array): void {
    const reader = new FieldReader(content, undefined, true);
    while (!reader.isAtEnd) this.#record(reader);
  }

  /** Null: there was none. */
  end(): Acceptor | null {
    const { acceptor } = this;
    if (acceptor === null) return null;
    // nothing changes while it does not vote: what it holds is what it held when it was sealed
    if (this.#isSealed) acceptor.sealed = sealState(acceptor);
    return acceptor;
  }

  #record(reader: FieldReader): void {
    const kind = reader.u8();
    if (kind === HEAD) return this.#head(reader);
    const { acceptor } = this;
    if (acceptor === null) throw malformed('a record before the head of its file');
    switch (kind) {
      case ENTRY: {
        const [key, entry] = readEntry(reader);
        acceptor.keys.set(key, entry);
        acceptor.clock = Math.max(acceptor.clock, entry.promised.round);
        return;
      }
      case FORGOTTEN:
        acceptor.keys.delete(readText(reader));
        acceptor.floor = maxBallot(acceptor.floor, readBallot(reader));
        acceptor.clock = Math.max(acceptor.clock, acceptor.floor.round);
        return;
      case CHOSEN: {
        const entry = acceptor.keys.get(readText(reader));
        const { epoch, round, proposer } = readBallot(reader);
        const at = entry?.acceptedAt;
        if (entry && at?.epoch === epoch && at.round === round && at.proposer === proposer) entry.chosen = true;
        return;
      }
      case DOUBT:
        return this.#doubt(reader);
      case AFTER:
        this.after = { log: readCount(reader), batches: readCount(reader) };
        return;
      case END:
        this.isWhole = true;
        return;
      default:
        throw malformed('an unknown record');
    }
  }

  #doubt(reader: FieldReader): void {
    const node = String(reader.term());
    const lives = this.doubts.get(node) ?? [];
    lives.push(readBallot(reader));
    this.doubts.set(node, lives);
  }

  #head(reader: FieldReader): void {
    const me = readIncarnation(reader.term());
    const config = reader.term();
    const active = readFlag(reader);
    this.#isSealed = readFlag(reader);
    const floor = readBallot(reader);
    const clock = readCount(reader);
    const acceptor = (this.acceptor ??= createAcceptor(me, true, new KeyTable()));
    if (config !== null) setConfig(acceptor, readConfig(config));
    acceptor.active = active;
    acceptor.floor = maxBallot(acceptor.floor, floor);
    acceptor.clock = Math.max(acceptor.clock, clock);
  }
}
