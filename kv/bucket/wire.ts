/**
 * The encoding of register messages between nodes. A proposer's requests to one acceptor travel in batches, and so do
 * the replies:
 *
 * ```
 * { Version, request, From, RecipientId, Nonce, Epoch, Proposer, Bytes }   Bytes: code, round, key, ... per request
 * { Version, reply, Nonce, Place, Epoch, Clock, Bytes }                    Bytes: code, round, ... per reply
 * ```
 *
 * - `Nonce` is a random number that the proposer reveals only to this member, so no other node can forge its replies.
 * - `RecipientId` identifies the intended member. A node with the same name but another cluster, data directory or
 *   bucket refuses the batch.
 * - All ballots in a batch share `Epoch` and `Proposer`, so each request carries only its round. Replies go to the pid
 *   `From`, which knows its own proposer number.
 *
 * kv/storage/fields.ts encodes and validates the individual fields.
 */
import { isPid, isTuple, tuple, type Atom, type Env, type Pid, type RemoteName } from '../../runtime/index.ts';
import { nameAtom, type TermWriter } from '../../runtime/internal.ts';
import { assertVersion, PROTOCOL_VERSION, readConfig } from '../membership/messages.ts';
import { lowWaterAbove, isZero, ZERO } from '../paxos/ballot.ts';
import { withLife } from '../paxos/change.ts';
import { hashText } from '../hash.ts';
import type { Ballot, Cell, Member, RegisterReply, RegisterRequest } from '../paxos/messages.ts';
import { VOTERS_MAX } from '../paxos/quorum.ts';
import { isCount } from '../servers/shape.ts';
import { readHolding, writeHolding } from '../storage/entry-fields.ts';
import {
  FieldReader,
  malformed,
  readBallot,
  readCell,
  readCount,
  readFencing,
  readFlag,
  readLifetime,
  readText,
  ROUND_MAX,
  writeBallot,
  writeCell,
  writeCount,
  writeFencing,
  writeFlag,
  writeLifetime,
  writeText,
} from '../storage/fields.ts';
import { assertCell } from '../storage/storable.ts';

/** The most requests in a batch, not counting hints. Acceptors enforce it, because each reply may be a megabyte. */
export const REQUESTS_MAX = 64;
/**
 * The most `chosen` hints that are read from one batch, because each may make the acceptor unpack a block of 1 MiB.
 * Ignoring the rest is safe, since the protocol allows any hint to be lost.
 */
export const HINTS_MAX = 256;
/** A proposer that crashes after its Prepare blocks the key for at most this long. */
export const RESERVATION_MS_MAX = 500;

const REQUEST: Atom = nameAtom('request');
const REPLY: Atom = nameAtom('reply');

const PREPARE = 1;
const PREPARE_FAST = 2;
const ACCEPT = 3;
const READ = 4;
const CHOSEN = 5;
const FORGET = 6;
const PREPARE_RESERVING = 7;

/** The flags of a fast cell. */
const ONCE = 1;
const BOUND = 2;
const FENCED = 4;
const COMBINED = 8;
/** The cell has the round before that of its Prepare. */
const EARLY = 16;

const TAKEN = 1;
const PROMISE = 2;
const ACCEPTED = 3;
const NACK = 4;
const STATE = 5;
const OLD_EPOCH = 6;
const BEHIND = 7;
const INACTIVE = 8;

/** A 31-bit hash that identifies a member of a bucket in a cluster. */
export function recipientIdOf(cluster: string, bucket: string, { name, id }: Member): number {
  return hashText([cluster, bucket, name, id].join('\n')) >>> 1;
}

/** The two numbers with which a proposer addresses one member. */
export interface Addressee {
  readonly recipientId: number;
  readonly nonce: number;
}

export function requestTerm(from: Pid, to: Addressee, epoch: number, proposer: number, bytes: Uint8Array): unknown {
  return tuple(PROTOCOL_VERSION, REQUEST, from, to.recipientId, to.nonce, epoch, proposer, bytes);
}

export function replyTerm(nonce: number, place: number, epoch: number, clock: number, bytes: Uint8Array): unknown {
  return tuple(PROTOCOL_VERSION, REPLY, nonce, place, epoch, clock, bytes);
}

/** Returns an unpredictable 53-bit number. */
export function createNonce(env: Env): number {
  const bytes = env.randomBytes(7);
  return bytes.reduce((number, byte) => number * 256 + byte, 0) % 2 ** 53;
}

/** A member on another node. `to` is the name of its acceptor. */
export interface RemoteMember extends Addressee {
  readonly to: RemoteName;
}

export interface RequestBatch {
  readonly from: Pid;
  readonly recipientId: number;
  readonly nonce: number;
  readonly epoch: number;
  readonly proposer: number;
  readonly bytes: Uint8Array;
  /** Set on the rest of a partly answered batch: the number of requests that were already read. */
  readonly taken?: number;
}

export interface ReplyBatch {
  readonly nonce: number;
  readonly place: number;
  readonly epoch: number;
  readonly clock: number;
  readonly bytes: Uint8Array;
}

/**
 * Returns the batch of requests in a message, or null for any other message.
 *
 * @throws `bad_frame` if the batch is malformed or has another protocol version
 */
export function readRequestTerm(term: unknown): RequestBatch | null {
  if (!isTuple(term) || term[1] !== REQUEST) return null;
  assertVersion(term[0]);
  const [, , from, recipientId, nonce, epoch, proposer, bytes] = term;
  const isValidHeader =
    term.length === 8 && isPid(from) && isCount(recipientId) && isCount(nonce) && isCount(epoch) && isCount(proposer);
  if (!isValidHeader || !(bytes instanceof Uint8Array)) throw malformed('invalid header in a batch of requests');
  return { from, recipientId, nonce, epoch, proposer, bytes };
}

/** The same as `readRequestTerm`, for replies. */
export function readReplyTerm(term: unknown): ReplyBatch | null {
  if (!isTuple(term) || term[1] !== REPLY) return null;
  assertVersion(term[0]);
  const [, , nonce, place, epoch, clock, bytes] = term;
  const isPlace =
    term.length === 7 && typeof place === 'number' && Number.isInteger(place) && place >= -1 && place < VOTERS_MAX;
  if (
    !isPlace ||
    !isCount(nonce) ||
    !isCount(epoch) ||
    !isCount(clock) ||
    clock > ROUND_MAX ||
    !(bytes instanceof Uint8Array)
  )
    throw malformed('invalid header in a batch of replies');
  return { nonce, place, epoch, clock, bytes };
}

/** Appends a request. Its ballot must be of the batch's epoch and proposer. */
export function pushRequest(writer: TermWriter, message: RegisterRequest): void {
  const { key, ballot } = message;
  switch (message.kind) {
    case 'prepare': {
      const { fast, reservation } = message;
      if (reservation !== undefined) {
        pushHeader(writer, PREPARE_RESERVING, ballot, key);
        writeCount(writer, reservation.waitedMs);
        return writeCount(writer, reservation.forMs);
      }
      pushHeader(writer, fast === null ? PREPARE : PREPARE_FAST, ballot, key);
      if (fast !== null) writeFastCell(writer, fast, ballot);
      return;
    }
    case 'accept':
      pushHeader(writer, ACCEPT, ballot, key);
      // The next ballot is encoded as its distance from this one, and 0 means that there is none.
      writeCount(writer, message.next === null ? 0 : message.next.round - ballot.round);
      return writeCell(writer, message.cell);
    case 'read':
      return pushHeader(writer, READ, ballot, key);
    case 'chosen':
      pushHeader(writer, CHOSEN, ballot, key);
      return writeFlag(writer, message.fast);
    case 'purge':
      pushHeader(writer, FORGET, ballot, key);
      return writeCount(writer, message.lowWater.round - 1 - ballot.round);
  }
}

function pushHeader(writer: TermWriter, code: number, { round }: Ballot, key: string): void {
  writer.u8(code);
  writeCount(writer, round);
  writeText(writer, key);
}

/** Passes the requests of a batch to `take` until `isEnough` is true. Returns the bytes read. @throws `bad_frame` */
export function readRequests(
  batch: RequestBatch,
  take: (message: RegisterRequest) => void,
  isEnough?: () => boolean,
): number {
  const reader = new FieldReader(batch.bytes);
  while (!reader.isAtEnd && isEnough?.() !== true) take(readRequest(reader, batch));
  return reader.position;
}

function readRequest(reader: FieldReader, { epoch, proposer }: RequestBatch): RegisterRequest {
  const code = reader.u8();
  const ballot: Ballot = { epoch, round: readRound(reader), proposer };
  const key = readText(reader);
  switch (code) {
    case PREPARE:
      return { kind: 'prepare', epoch, key, ballot, fast: null };
    case PREPARE_RESERVING: {
      const reservation = { waitedMs: readCount(reader), forMs: Math.min(readCount(reader), RESERVATION_MS_MAX) };
      return { kind: 'prepare', epoch, key, ballot, fast: null, reservation };
    }
    case PREPARE_FAST:
      return { kind: 'prepare', epoch, key, ballot, fast: readFastCell(reader, ballot) };
    case ACCEPT: {
      const next = readNext(reader, ballot);
      return { kind: 'accept', epoch, key, ballot, cell: readCell(reader), next };
    }
    case READ:
      return { kind: 'read', epoch, key, ballot };
    case CHOSEN:
      return { kind: 'chosen', epoch, key, ballot, fast: readFlag(reader) };
    case FORGET:
      return { kind: 'purge', epoch, key, ballot, lowWater: lowWaterAbove(readNext(reader, ballot) ?? ballot) };
    default:
      throw malformed('unknown request code');
  }
}

function readNext(reader: FieldReader, { epoch, round, proposer }: Ballot): Ballot | null {
  const distance = readCount(reader);
  if (round + distance > ROUND_MAX) throw malformed('the next ballot of a request is out of range');
  return distance === 0 ? null : { epoch, round: round + distance, proposer };
}

function readRound(reader: FieldReader): number {
  const round = readCount(reader);
  if (round === 0 || round > ROUND_MAX) throw malformed('the round of a request or reply is out of range');
  return round;
}

const REPLY_CODES: Readonly<Record<RegisterReply['kind'], number>> = {
  taken: TAKEN,
  promise: PROMISE,
  accepted: ACCEPTED,
  nack: NACK,
  state: STATE,
  oldEpoch: OLD_EPOCH,
  behind: BEHIND,
  inactive: INACTIVE,
};

/** Appends a reply. The member's index, epoch and clock are in the header of the batch. */
export function pushReply(writer: TermWriter, message: RegisterReply): void {
  writer.u8(REPLY_CODES[message.kind]);
  writeCount(writer, message.ballot.round);
  if (message.kind === 'promise') {
    writeHolding(writer, message);
    writeBallot(writer, message.seen ?? ZERO);
  } else if (message.kind === 'state') writeHolding(writer, message);
  else if (message.kind === 'nack') {
    writeBallot(writer, message.promised);
    writeBallot(writer, message.lowWater);
  } else if (message.kind === 'oldEpoch') writer.term(message.config);
}

/** An attempt that is waiting for replies. */
export interface PendingAttempt {
  readonly ballot: Ballot;
}

/**
 * Passes the replies of a batch to `take`. `pending` holds the running attempts by round. A reply to any other round is
 * only reported to `onLate`, unless it signals an epoch mismatch, which is always relevant.
 *
 * @throws `bad_frame`
 */
export function readReplies(
  batch: ReplyBatch,
  pending: ReadonlyMap<number, PendingAttempt>,
  take: (message: RegisterReply) => void,
  onLate?: (round: number) => void,
): void {
  const { epoch, bytes } = batch;
  const reader = new FieldReader(bytes);
  while (!reader.isAtEnd) {
    const code = reader.u8();
    const round = readRound(reader);
    const attempt = pending.get(round);
    const reply = readReply(reader, batch, code, attempt?.ballot ?? { epoch, round, proposer: 0 });
    if ((reply.kind === 'promise' || reply.kind === 'state') && reply.cell !== null) assertCell(reply.cell);
    if (attempt !== undefined || code === OLD_EPOCH || code === BEHIND) take(reply);
    else onLate?.(round);
  }
}

function readReply(reader: FieldReader, batch: ReplyBatch, code: number, ballot: Ballot): RegisterReply {
  const { place: from, epoch, clock } = batch;
  switch (code) {
    case TAKEN:
      return { kind: 'taken', from, epoch, ballot, clock };
    case PROMISE: {
      const { acceptedAt, fast, cell, chosen, acceptedEpoch, lowWaterBefore } = readHolding(reader);
      const observed = readBallot(reader);
      return {
        kind: 'promise',
        from,
        epoch,
        ballot,
        clock,
        acceptedAt,
        fast,
        cell,
        chosen,
        acceptedEpoch,
        lowWaterBefore,
        seen: isZero(observed) ? null : observed,
      };
    }
    case ACCEPTED:
      return { kind: 'accepted', from, epoch, ballot, clock };
    case NACK:
      return { kind: 'nack', from, epoch, ballot, clock, promised: readBallot(reader), lowWater: readBallot(reader) };
    case STATE: {
      const { acceptedAt, fast, cell, chosen, acceptedEpoch, lowWaterBefore } = readHolding(reader);
      return {
        kind: 'state',
        from,
        epoch,
        ballot,
        clock,
        acceptedAt,
        fast,
        cell,
        chosen,
        acceptedEpoch,
        lowWaterBefore,
      };
    }
    case OLD_EPOCH:
      return { kind: 'oldEpoch', from, epoch, ballot, clock, config: readConfig(reader.term()) };
    case BEHIND:
      return { kind: 'behind', from, epoch, ballot, clock };
    case INACTIVE:
      return { kind: 'inactive', from, epoch, ballot, clock };
    default:
      throw malformed('unknown reply code');
  }
}

/** A fast cell creates its key, so its ballots follow from that of the Prepare. */
function writeFastCell(writer: TermWriter, { once, value, created, bind, history, fencing }: Cell, b: Ballot): void {
  writer.u8(
    (once ? ONCE : 0) |
      (bind !== null ? BOUND : 0) |
      (fencing !== undefined ? FENCED : 0) |
      (history.length > 0 ? COMBINED : 0) |
      (created.round < b.round ? EARLY : 0),
  );
  writeText(writer, value as string);
  if (bind !== null) writeLifetime(writer, bind);
  if (fencing !== undefined) writeFencing(writer, fencing);
}

const NO_HISTORY: readonly Ballot[] = [];

function readFastCell(reader: FieldReader, b: Ballot): Cell {
  const bits = reader.u8();
  const created = (bits & EARLY) === 0 ? b : { epoch: b.epoch, round: b.round - 1, proposer: b.proposer };
  if (bits >= 2 * EARLY || created.round === 0) throw malformed('invalid flags of a fast cell');
  const value = readText(reader);
  const bind = (bits & BOUND) === 0 ? null : withLife(readLifetime(reader), created);
  const history = (bits & COMBINED) === 0 ? NO_HISTORY : [created, created];
  const cell: Cell = { live: true, once: (bits & ONCE) !== 0, value, created, bind, history, historyCut: ZERO };
  return (bits & FENCED) === 0 ? cell : { ...cell, fencing: readFencing(reader) };
}
