/** The rows of parked messages. They also report the timers and messages that keep failing but still run. */
import { termToText, textToTerm } from '../../../runtime/internal.ts';
import { shardOfActor } from '../../coordination/placement/choice.ts';
import { decodeValue } from '../../key.ts';
import { rangeOfPrefix } from '../../order.ts';
import { field, fieldsIn } from '../../shards/bytes.ts';
import type { CommittedRows } from '../../shards/committed-rows.ts';
import { scanRows } from '../../shards/pages.ts';
import { encodeMessage, messageIn, type Message } from '../message.ts';
import { shortened, valueOf, type Outcome } from '../outcome.ts';
import type { ActorRecord } from '../storage/record.ts';
import { PARKED, tagOf } from '../storage/row-keys.ts';

/**
 * A message or a timer that has used up its attempts, or a message that has waited for a deploy for a minute. Pass it
 * to `Actors.retry` or `Actors.discard`.
 */
export interface ParkedMessage {
  /** The key of the actor. */
  readonly key: string;
  readonly id: string;
  readonly method: string;
  readonly args: readonly unknown[];
  /** What the last attempt threw. */
  readonly error: unknown;
  readonly attempts: number;
  readonly parkedAt: Date;
  /** Whether the later messages of the actor wait for it. */
  readonly isBlocking: boolean;
}

export interface ParkedRow {
  readonly key: string;
  readonly message: Message;
  readonly outcome: Outcome;
  readonly parkedMs: number;
  readonly isBlocking: boolean;
}

/** Writes the row of a message that has none. `touch` must follow. */
export function park(record: ActorRecord, { message, outcome, parkedMs, isBlocking }: Omit<ParkedRow, 'key'>): void {
  const row =
    field(termToText([record.key, parkedMs, isBlocking])) + field(shortened(outcome)) + field(encodeMessage(message));
  record.rows.set(record.parkedKey(message.id), row);
  record.notes.parked = (record.notes.parked ?? 0) + 1;
}

export function parkedIn(row: string): ParkedRow {
  const [fields, outcome, message] = fieldsIn(row) as [string, string, string];
  const [key, parkedMs, isBlocking] = textToTerm(fields) as [string, number, boolean];
  return { key, message: messageIn(message), outcome, parkedMs, isBlocking };
}

/** Lists the messages of one actor, or of all. Rejects with a `StoreError`. */
export async function* listParked(
  committed: CommittedRows,
  only?: string,
  names?: ReadonlyMap<string, string>,
): AsyncGenerator<ParkedMessage, void> {
  const [shard, tag] = only === undefined ? [null, ''] : [shardOfActor(only), tagOf(only)];
  for await (const [, row] of scanRows((query) => committed.page(shard, query), rangeOfPrefix(PARKED + tag)))
    yield describeParked(parkedIn(row), names);
}

/** `names` has the current names of the methods. */
export function describeParked(row: ParkedRow, names?: ReadonlyMap<string, string>): ParkedMessage {
  const { key, message, outcome, parkedMs, isBlocking } = row;
  const { id, attempts = 0 } = message;
  const [args, error] = [decodeValue(message.args) as unknown[], valueOf(shortened(outcome))];
  const method = names?.get(message.method) ?? message.method;
  return { key, id, method, args, error, attempts, parkedAt: new Date(parkedMs), isBlocking };
}
