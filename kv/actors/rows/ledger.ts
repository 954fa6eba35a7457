/** The rows that quorate keeps for an actor. Unlike the actor's own storage, they outlive `destroy()`. */
import { canonicalKey } from '../../../runtime/internal.ts';
import { bytesOf } from '../../backends/registers.ts';
import { decodeValue } from '../../key.ts';
import { rangeAfter, rangeOfPrefix, sortKeyOf, type KeyRange, type SortKey } from '../../order.ts';
import type { Position, Serial } from '../addresses.ts';
import type { Message } from '../entry.ts';
import type { Outcome } from '../messages.ts';
import type { Rows } from './rows.ts';
import type { Subtree } from './tree.ts';

/** A message that the actor has taken from its mailbox, and has not finished. */
export interface HeldMessage extends Message {
  readonly id: string;
  /** The system time of the send. A delayed message counts as sent when it is due. */
  readonly sentMs: number;
  readonly attempts: number;
  /** Its method or the actor's state version has been unknown to the host since then. */
  readonly awaitsDeploy?: { readonly sinceMs: number; readonly outcome: Outcome } | undefined;
  /** It has been a task, and has used up its idempotency key by that. */
  readonly isStarted?: true;
}

export interface ParkedRow extends HeldMessage {
  readonly outcome: Outcome;
  readonly parkedMs: number;
  readonly isBlocking: boolean;
}

/** The outcome is null if it was dropped for its size. `args` is a digest, which format 1 does not have. */
export type KeyRow = readonly [untilMs: number, outcome: Outcome | null, args?: string];

/** `before` is the digest of the log before this event (event-log.ts). */
export type EventRow = readonly [untilMs: number, number: number, event: string, before: string];

const ROWS_PER_READ = 64;

/** The rows of one kind. Their keys begin with a letter, which is stored and must never change. */
export class Section<Name, Value> {
  readonly range: KeyRange;
  readonly #letter: string;

  constructor(letter: string) {
    this.#letter = letter;
    this.range = rangeOfPrefix(letter);
  }

  keyOf(name: Name): SortKey {
    return this.#letter + sortKeyOf(canonicalKey(name));
  }

  /** The result is a promise only if a page has to be read. */
  get(ledger: Rows, name: Name): Value | null | Promise<Value | null> {
    const found = ledger.get(this.keyOf(name));
    return (found instanceof Promise ? found.then(decodeValue) : decodeValue(found)) as Value | null;
  }

  async list(ledger: Rows, limit: number, after: SortKey | null = null): Promise<(readonly [SortKey, Value])[]> {
    const rows = await ledger.list(after === null ? this.range : rangeAfter(this.range, after), limit);
    return rows.map(([key, value]) => [key, decodeValue(value) as Value]);
  }

  async *values(ledger: Rows): AsyncGenerator<Value, void> {
    for (let after: SortKey | null = null; ;) {
      const rows: (readonly [SortKey, Value])[] = await this.list(ledger, ROWS_PER_READ, after);
      for (const [key, value] of rows) {
        after = key;
        yield value;
      }
      if (rows.length < ROWS_PER_READ) return;
    }
  }

  set(ledger: Rows, name: Name, value: Value | null): void {
    ledger.set(this.keyOf(name), value === null ? null : bytesOf(value));
  }

  /** Sets a name that has never had a row. */
  add(ledger: Rows, name: Name, value: Value): void {
    ledger.add(this.keyOf(name), bytesOf(value));
  }
}

type Queue = Section<readonly [dueMs: number, id: string], HeldMessage & { readonly dueMs: number }>;

/** By the digest of a method and an idempotency key. */
export const KEYS: Section<string, KeyRow> = new Section('k');
export const EVENTS: Section<number, EventRow> = new Section('e');
export const DELAYED: Queue = new Section('d');
/** The messages to read-only methods, which run outside the actor's turn. */
export const TASKS: Queue = new Section('t');
/** The one message that has failed and that all later ones wait for. */
export const RETRY: Section<0, HeldMessage> = new Section('r');
export const PARKED: Section<string, ParkedRow> = new Section('p');
/** The entries that the actor has committed, and that their receivers may not know of yet. */
export const OUTBOX: Section<Position, readonly [type: string, key: string, position: Position]> = new Section('o');
/** What no committed tree uses anymore. */
export const GARBAGE: Section<Serial, readonly [pages: readonly Serial[], trees: readonly Subtree[]]> = new Section(
  'g',
);
