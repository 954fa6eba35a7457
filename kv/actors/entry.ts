/**
 * The entries of a mailbox. An entry is a register with messages of one sender for one actor. It is created once and
 * deleted once, so a duplicate cannot arise, however late a write arrives.
 *
 * An actor creates its entries as prepared before it writes its head, and its outbox in that head commits them. It
 * then marks them as ready, which lets it forget them.
 */
import type { Env } from '../../runtime/index.ts';
import { bytesOf, termIn, type RegisterState } from '../backends/registers.ts';
import { randomId } from '../random-id.ts';
import type { Address, Position } from './addresses.ts';
import { ITEM_BYTES_MAX } from './item-size.ts';

export interface Message {
  readonly method: string;
  /** The encoded array of arguments. */
  readonly args: string;
  /** The system time before which it must not run. */
  readonly dueMs?: number | undefined;
  readonly idempotencyKey?: string;
  /** The trace context of the sender. */
  readonly trace?: unknown;
}

export interface Outgoing {
  readonly to: Address;
  readonly message: Message;
}

/** The actor that has prepared an entry, and the version of its head that the committing write expects. */
export type Preparer = readonly [type: string, key: string, version: number];

export type Entry = readonly [messages: readonly Message[], preparer: Preparer | null];

const MESSAGES_MAX = 256;

export function encodeEntry(messages: readonly Message[], preparer: Preparer | null = null): string {
  return bytesOf([messages, preparer] satisfies Entry);
}

export function entryIn(register: Pick<RegisterState, 'bytes'>): Entry | null {
  return termIn(register) as Entry | null;
}

/** The ids of one sender's messages are in the order of their sends. */
export function idOf([, sender, number]: Position, index = 0): string {
  return sender + (number + index).toString(16).padStart(10, '0');
}

/** The number of messages from the start of a list that go into one entry. */
export function countForEntry(messages: readonly Message[]): number {
  let bytes = 0;
  const isBeyond = ({ args, idempotencyKey = '' }: Message, i: number): boolean =>
    ((bytes += args.length + idempotencyKey.length) > ITEM_BYTES_MAX || i === MESSAGES_MAX) && i > 0;
  const count = messages.findIndex(isBeyond);
  return count === -1 ? messages.length : count;
}

/** Gives the entries of one sender positions that increase, even if its clock goes back. */
export class Positions {
  /** The time in the latest position. */
  sentMs: number;
  readonly #env: Env;
  readonly #sender: string;
  #number = 0;

  /** All positions follow those that have the time `afterMs`. */
  constructor(env: Env, afterMs = 0) {
    this.#env = env;
    this.#sender = randomId(env, 10);
    this.sentMs = afterMs + 1;
  }

  next(count: number): Position {
    this.sentMs = Math.max(this.sentMs, Math.floor(this.#env.systemTime()));
    this.#number += count;
    return [this.sentMs, this.#sender, this.#number - count, count];
  }
}
