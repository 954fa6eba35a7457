/**
 * A short encoding for the ballots of one batch of the log. They come from few proposers and have similar rounds, so
 * most take two bytes instead of sixteen: the number of an earlier ballot of the same proposer and epoch, and the
 * difference between the rounds.
 */
import type { ByteWriter } from '../../runtime/internal.ts';
import { ZERO } from '../paxos/ballot.ts';
import type { Ballot } from '../paxos/messages.ts';
import {
  malformed,
  readBallot,
  readCount,
  writeBallot,
  writeCount,
  type BallotCoding,
  type FieldReader,
} from './fields.ts';

const NONE = 0;
const WHOLE = 1;
const FIRST_RECENT = 2;
const RECENT_MAX = 16;

/** The writer and the reader each use one, and must reset them at the same places. */
export class NearBallots implements BallotCoding {
  /** The last ballot of each proposer. */
  #recent: Ballot[] = [];

  reset(): void {
    this.#recent = [];
  }

  write(writer: ByteWriter, b: Ballot): void {
    if (b.epoch === 0) return writer.u8(NONE);
    const recent = this.#recent;
    for (let i = 0; i < recent.length; i++) {
      const { epoch, round, proposer } = recent[i] as Ballot;
      if (proposer !== b.proposer || epoch !== b.epoch) continue;
      recent[i] = b;
      writer.u8(FIRST_RECENT + i);
      return writeCount(writer, b.round >= round ? 2 * (b.round - round) : 2 * (round - b.round) - 1);
    }
    writer.u8(WHOLE);
    writeBallot(writer, this.#add(b));
  }

  read(reader: FieldReader): Ballot {
    const code = reader.u8();
    if (code === NONE) return ZERO;
    if (code === WHOLE) return this.#add(readBallot(reader));
    const before = this.#recent[code - FIRST_RECENT];
    if (before === undefined) throw malformed('a ballot that refers to no earlier one');
    const distance = readCount(reader);
    const round = before.round + (distance % 2 === 0 ? distance / 2 : -(distance + 1) / 2);
    return (this.#recent[code - FIRST_RECENT] = { epoch: before.epoch, round, proposer: before.proposer });
  }

  #add(b: Ballot): Ballot {
    if (this.#recent.length === RECENT_MAX) this.reset();
    this.#recent.push(b);
    return b;
  }
}
