/** A durable message, as it travels and as it waits in a row. */
import { termToText, textToTerm } from '../../runtime/internal.ts';
import { bytesOfText, field, fieldsIn, numberAt, sortable, SORTABLE_BYTES, textOfBytes } from '../shards/bytes.ts';
import type { Address } from './address.ts';

export interface Message {
  /** It is unique, and in lower case. */
  readonly id: string;
  readonly method: string;
  /** The encoded array of arguments. */
  readonly args: string;
  /** The sender's system time. A delayed message counts as sent when it is due. */
  readonly sentMs: number;
  readonly idempotencyKey?: string | undefined;
  /** The trace context of the sender. */
  readonly trace?: unknown;
  /** The runs that have failed. */
  readonly attempts?: number | undefined;
  /** After a failure, the system time of the next run. */
  readonly retryMs?: number | undefined;
  /** The runs in a row that were recorded before they began, and have not ended (messages/quarantine.ts). */
  readonly starts?: number | undefined;
  /** Its method or the actor's state version has been unknown to the host since this system time. */
  readonly awaitsDeployMs?: number | undefined;
  /** It has been a task, and has used up its idempotency key by that. */
  readonly isStarted?: true | undefined;
  /** Its sender follows it, through the row of its idempotency key (storage/idempotency.ts). */
  readonly isFollowed?: true | undefined;
  /** For a delayed message with an idempotency key, the system time of the send. */
  readonly keyedMs?: number | undefined;
  /** The encoded value that a task has saved. */
  readonly progress?: string | undefined;
  /** It is the `onParked` of another message. It waits among the tasks, because the inbox may be blocked. */
  readonly isReaction?: true | undefined;
}

export interface Outgoing {
  readonly to: Address;
  readonly message: Message;
  readonly isDelayed: boolean;
}

/** A message on its way to a shard. The positions of a stream increase, and compare as strings. */
export type Parcel = readonly [position: string, key: string, isDelayed: boolean, message: string];

/** The ids of the streams of logs begin with this. Other streams have random ids in hexadecimal. */
export const LOG_STREAM = 'L';

const OPTIONAL = [
  'idempotencyKey',
  'trace',
  'attempts',
  'retryMs',
  'starts',
  'awaitsDeployMs',
  'isStarted',
  'isFollowed',
  'keyedMs',
  'progress',
  'isReaction',
] as const;

export function encodeMessage(message: Message): string {
  const { id, method, args, sentMs } = message;
  let others: Record<string, unknown> | null = null;
  for (const name of OPTIONAL) if (message[name] !== undefined) (others ??= {})[name] = message[name];
  const rest = others && termToText(others);
  return sortable(Math.max(0, Math.floor(sentMs))) + field(id) + field(bytesOfText(method)) + field(args) + field(rest);
}

export function messageIn(row: string): Message {
  const [id, method, args, rest] = fieldsIn(row, SORTABLE_BYTES) as [string, string, string, string | null];
  const message = { id, method: textOfBytes(method), args, sentMs: numberAt(row, 0) };
  return rest === null ? message : Object.assign(message, textToTerm(rest));
}

export function encodeParcel([position, key, isDelayed, message]: Parcel): string {
  return field(position) + field(bytesOfText(key)) + field(isDelayed ? '' : null) + field(message);
}

/** Decodes parcels that follow a name: that of their stream in a mailbox, or that of their type in an outbox. */
export function parcelsIn(bytes: string): readonly [name: string | null, parcels: Parcel[]] {
  const [name = null, ...fields] = fieldsIn(bytes);
  const parcels: Parcel[] = [];
  for (let i = 0; i < fields.length; i += 4)
    parcels.push([
      fields[i] as string,
      textOfBytes(fields[i + 1] as string),
      fields[i + 2] !== null,
      fields[i + 3] as string,
    ]);
  return [name, parcels];
}
