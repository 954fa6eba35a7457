/** The tables that intern the requests, replies, offers, incarnations and results of one search. */
import { ZERO } from '../../../kv/paxos/ballot.ts';
import { ballotText, cellText, Interner } from './intern.ts';
import type { Outcome } from '../../../kv/paxos/decide.ts';
import type { Ballot, Cell, RegisterReply, RegisterRequest } from '../../../kv/paxos/messages.ts';
import type { Value } from '../linearizable.ts';

export interface Request {
  readonly message: RegisterRequest;
  /** The index of the operation that sent the request and receives its replies. */
  readonly slot: number;
}

/** A cell at a ballot, as members accept it. */
export interface Offer {
  readonly b: Ballot;
  readonly fast: boolean;
  readonly cell: Cell;
}

/** An incarnation of the key. */
export interface Incarnation {
  readonly created: Ballot;
  /** The index of the operation that created the incarnation. */
  readonly creator: number;
}

export interface Answer {
  readonly kind: Outcome['kind'];
  /** Undefined if the outcome has no result. */
  readonly result: Value | undefined;
  /** The incarnation that the result refers to. */
  readonly created: Ballot | null;
}

export const NO_REPLY = -1;

export class InternTables {
  readonly requests: Interner<Request> = new Interner('requests');
  /** `from` and `clock` are 0, because a reply is stored with its sender and the scenario defines the rounds. */
  readonly replies: Interner<RegisterReply> = new Interner('replies');
  readonly offers: Interner<Offer> = new Interner('offers');
  readonly lives: Interner<Incarnation> = new Interner('incarnations');
  /** The number 0 means that the operation has no result yet. */
  readonly answers: Interner<Answer | null> = new Interner('answers');

  constructor() {
    this.answers.id('', () => null);
  }

  request(slot: number, message: RegisterRequest): number {
    return this.requests.id(`${slot} ${requestText(message)}`, () => ({ slot, message }));
  }

  reply(message: RegisterReply): number {
    const normalized = { from: 0, clock: 0, ...(message.kind === 'nack' ? { promised: ZERO, lowWater: ZERO } : {}) };
    return this.replies.id(replyText(message), () => ({ ...message, ...normalized }));
  }

  offer(b: Ballot, fast: boolean, cell: Cell): number {
    return this.offers.id(`${ballotText(b)} ${fast} ${cellText(cell)}`, () => ({ b, fast, cell }));
  }

  life(cell: Cell): number {
    const creator = (cell.value as readonly number[])[0] as number;
    return this.lives.id(`${ballotText(cell.created)} ${creator}`, () => ({ created: cell.created, creator }));
  }

  answer(answer: Answer): number {
    const result = answer.result === undefined ? '?' : answer.result === null ? '-' : `[${String(answer.result)}]`;
    const created = answer.created === null ? '' : ` of ${ballotText(answer.created)}`;
    return this.answers.id(`${answer.kind} ${result}${created}`, () => answer);
  }
}

export function requestText(m: RegisterRequest): string {
  const head = `${m.kind} ${ballotText(m.ballot)}${m.epoch === m.ballot.epoch ? '' : ` in epoch ${m.epoch}`}`;
  switch (m.kind) {
    case 'prepare':
      return m.fast === null ? head : `${head} with ${cellText(m.fast)}`;
    case 'accept':
      return `${head} ${cellText(m.cell)}${m.next === null ? '' : `, next ${ballotText(m.next)}`}`;
    case 'purge':
      return `${head}, lowWater ${ballotText(m.lowWater)}`;
    case 'chosen':
      return `${head}${m.fast ? ' fast' : ''}`;
    case 'read':
      return head;
  }
}

export function replyText(m: RegisterReply): string {
  const head = `${m.kind} ${ballotText(m.ballot)} e${m.epoch}`;
  if (m.kind !== 'promise' && m.kind !== 'state') return head;
  const held = `${head} holding ${m.fast ? 'fast ' : ''}${ballotText(m.acceptedAt)} ${cellText(m.cell)}`;
  const marks = `${m.chosen ? ' chosen' : ''} acceptedEpoch ${m.acceptedEpoch} lowWaterBefore ${ballotText(m.lowWaterBefore)}`;
  if (m.kind === 'state') return `${held}${marks}`;
  return `${held}${marks}${m.seen === null ? '' : ` seen ${ballotText(m.seen)}`}`;
}
