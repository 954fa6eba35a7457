/**
 * Beats (PROTOCOL.md, 10): a node that has tickets tells every member again and again that it is there, and each
 * answers with what it holds against the node's tickets.
 *
 *   { Version, beat, From, Seal, Ticket, Epoch, Number, Known }
 *   { Version, beaten, Ticket, Place, Epoch, Number, Count, Lives }
 *
 * `Known` is how many of this member's observations the sender needs no more, `Count` how many there are: those between
 * follow.
 */
import { isPid, isTuple, tuple, type Atom, type Pid } from '../../runtime/index.ts';
import { nameAtom } from '../../runtime/internal.ts';
import { assertVersion, PROTOCOL_VERSION } from '../membership/messages.ts';
import type { Ballot } from '../paxos/messages.ts';
import { isCount } from '../server/shape.ts';
import { fieldsOf, malformed, readAll, readBallot, readList, writeBallot, writeList } from '../storage/fields.ts';
import type { Addressee } from './wire.ts';

const BEAT: Atom = nameAtom('beat');
const BEATEN: Atom = nameAtom('beaten');
/** A node may have a hundred thousand tickets: the rest comes with the next answer. */
export const OBSERVATIONS_MAX = 1000;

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
