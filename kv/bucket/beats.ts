/**
 * Beats (PROTOCOL.md, 10): a node that has tickets tells every member again and again that it is there, and each
 * answers with what it holds against the node's tickets.
 *
 *   { Version, beat, From, Seal, Ticket, Epoch, Number, Known }
 *   { Version, beaten, Ticket, Place, Epoch, Number, Count, Lives }
 *   { Version, moved, SealOrTicket, Config }       to a member or from one, who may stand in the epoch before
 *
 * `Known` is how many of this member's observations the sender needs no more, `Count` how many there are: those between
 * follow.
 */
import { isPid, isTuple, tuple, type Atom, type Pid } from '../../runtime/index.ts';
import { nameAtom } from '../../runtime/internal.ts';
import { PROTOCOL_VERSION } from '../cluster/messages/system-messages.ts';
import type { Acceptor } from '../paxos/acceptor.ts';
import type { Ballot, Config } from '../paxos/messages.ts';
import { assertVersion, type Addressee } from './wire.ts';
import { isCount, readConfig } from './config-terms.ts';
import { fieldsOf, malformed, readAll, readBallot, readList, writeBallot, writeList } from '../storage/fields.ts';

const BEAT: Atom = nameAtom('beat');
const BEATEN: Atom = nameAtom('beaten');
const MOVED: Atom = nameAtom('moved');
/** A node may have a hundred thousand tickets: the rest comes with the next answer. */
export const OBSERVATIONS_MAX = 1000;

/** Does it count as hearing a node? Also while all merge, if it voted before: holders cannot wait for that (10.8). */
export function vouches({ active, place, sealed, config }: Acceptor): boolean {
  return active || (place >= 0 && sealed !== null && config?.forced !== true);
}

export interface Beat extends Addressee {
  readonly from: Pid;
  readonly epoch: number;
  readonly number: number;
  readonly known: number;
}

export interface Beaten {
  readonly ticket: number;
  readonly place: number;
  readonly epoch: number;
  readonly number: number;
  readonly count: number;
  readonly lives: readonly Ballot[];
}

export function beatTerm({ from, seal, ticket, epoch, number, known }: Beat): unknown {
  return tuple(PROTOCOL_VERSION, BEAT, from, seal, ticket, epoch, number, known);
}

export function beatenTerm({ ticket, place, epoch, number, count, lives }: Beaten): unknown {
  const bytes = fieldsOf((writer) => writeList(writer, lives, writeBallot));
  return tuple(PROTOCOL_VERSION, BEATEN, ticket, place, epoch, number, count, bytes);
}

/** Null for another message. Throws `bad_frame`. */
export function readBeat(term: unknown): Beat | null {
  if (!isTuple(term) || term[1] !== BEAT) return null;
  assertVersion(term[0]);
  const [, , from, ...numbers] = term;
  if (!isPid(from) || numbers.length !== 5 || !numbers.every(isCount)) throw malformed('a beat');
  const [seal, ticket, epoch, number, known] = numbers as [number, number, number, number, number];
  return { from, seal, ticket, epoch, number, known };
}

/** Throws `bad_frame`. */
export function readBeaten(term: unknown): Beaten | null {
  if (!isTuple(term) || term[1] !== BEATEN) return null;
  assertVersion(term[0]);
  const numbers = term.slice(2, 7);
  if (term.length !== 8 || !numbers.every(isCount)) throw malformed('the answer to a beat');
  const [ticket, place, epoch, number, count] = numbers as [number, number, number, number, number];
  const lives = readAll(term[7], (reader) => readList(reader, readBallot));
  return { ticket, place, epoch, number, count, lives };
}

export interface Moved {
  /** The seal of the member that it is for, or the ticket of the beat that it answers. */
  readonly proof: number;
  readonly config: Config;
}

export function movedTerm({ proof, config }: Moved): unknown {
  return tuple(PROTOCOL_VERSION, MOVED, proof, config);
}

export function isMovedTerm(term: unknown): term is readonly unknown[] {
  return isTuple(term) && typeof term[0] === 'number' && term[1] === MOVED;
}

/** Throws `bad_frame`. */
export function readMoved([version, , proof, config]: readonly unknown[]): Moved {
  assertVersion(version);
  if (!isCount(proof)) throw malformed('the news of a configuration');
  return { proof, config: readConfig(config) };
}
