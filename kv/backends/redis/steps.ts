/** Requests of the register protocol as arguments of the script `steps`, and what it answers as replies. */
import type { Answering, RegisterReply, RegisterRequest } from '../../paxos/messages.ts';
import { ballotText, cellText, malformed, readBallotText, readHoldingText, readRoundText } from './texts.ts';

/** Always five. */
export function stepOf(message: RegisterRequest): readonly string[] {
  const { kind, key, ballot } = message;
  return [kind, `k${key}`, ballotText(ballot), ...partsOf(message)];
}

function partsOf(message: RegisterRequest): readonly [string, string] {
  switch (message.kind) {
    case 'prepare':
      return [message.fast === null ? '' : cellText(message.fast, true), ''];
    case 'accept':
      return [cellText(message.cell, false), message.next === null ? '' : ballotText(message.next)];
    case 'read':
      return ['', ''];
    case 'chosen':
      return [message.fast ? '1' : '0', ''];
    case 'forget':
      return [ballotText(message.floor), ''];
  }
}

/** What may be answered to each: the first part, and how many there are. Null: nothing. */
const ANSWERS: Readonly<Record<RegisterRequest['kind'], Readonly<Record<string, number>> | null>> = {
  prepare: { taken: 2, promise: 4, nack: 4 },
  accept: { accepted: 2, nack: 4 },
  read: { state: 4 },
  chosen: null,
  forget: null,
};

/** Null: none is due. */
export function readReply(
  answer: readonly string[],
  to: RegisterRequest['kind'],
  asked: Omit<Answering, 'clock'>,
): RegisterReply | null {
  const [kind = '', clock = '', first = '', second = ''] = answer;
  const lengths = ANSWERS[to];
  if (lengths === null && answer.length === 0) return null;
  if (lengths?.[kind] !== answer.length) throw malformed(`the answer of a Redis server to '${to}'`);
  const answering: Answering = { ...asked, clock: readRoundText(clock) };
  switch (kind) {
    case 'taken':
    case 'accepted':
      return { kind, ...answering };
    case 'promise': {
      const holding = readHoldingText(first, '');
      const life = holding.cell?.bind?.life;
      const seen = second === '1' ? (life ?? null) : null;
      return { kind, ...answering, ...holding, seen };
    }
    case 'state':
      return { kind, ...answering, ...readHoldingText(first, second) };
    default:
      return { kind: 'nack', ...answering, promised: readBallotText(first), floor: readBallotText(second) };
  }
}
