/** Follows a message from any node, through the row of its idempotency key. It activates nothing. */
import { abortWith, sleep, type Scheduler } from '../../../runtime/internal.ts';
import { assertArgument } from '../../coordination/error-messages.ts';
import { shardOfActor } from '../../coordination/placement/choice.ts';
import { registersAt } from '../../coordination/registers.ts';
import { retryUntilAvailable } from '../../coordination/retry.ts';
import { aborted } from '../../errors.ts';
import { decodeValue } from '../../key.ts';
import { Mailboxes } from '../../shards/mailboxes.ts';
import { within } from '../../waiting.ts';
import type { SentMessage } from '../actor.ts';
import { assertActorKey, labelOf, type Address } from '../address.ts';
import { actorError } from '../error-messages.ts';
import { messageIn, parcelsIn, type Message } from '../message.ts';
import { valueOf } from '../outcome.ts';
import { argumentsDigestOf, KEY_DIGEST_LENGTH, keyDigestOf, keyRowIn } from '../storage/idempotency.ts';
import { IDEMPOTENCY_KEYS, tagOf } from '../storage/row-keys.ts';
import { channelAt } from './channel.ts';
import { cleaned } from './events.ts';
import { flushLogs } from './logs.ts';

/** What `Actors.status` knows about a message. */
export type MessageStatus<Result = unknown> =
  | {
      /** A message is also `waiting` between its attempts. */
      readonly status: 'waiting' | 'running' | 'parked';
      /** The attempts that have failed. */
      readonly attempts: number;
      /** What the latest attempt threw, unless another one is running. */
      readonly error?: unknown;
      /** What a task has saved last. */
      readonly progress?: unknown;
    }
  | {
      readonly status: 'done';
      readonly result: Result;
      /** Set instead of the result if that is not plain data, or is larger than 256 KiB. */
      readonly error?: unknown;
    }
  | {
      /** A message is `unknown` after `retentionMs`, after an erasure, and until its transaction has committed. */
      readonly status: 'canceled' | 'unknown';
    };

/** Where the status of a message is. `args` is the digest of its arguments. */
export interface Followed extends Address {
  readonly row: string;
  readonly args: string;
}

const ID = /^[\da-f]{54}$/;
const DIGESTS_LENGTH = 33;
/** How often a message is looked for while no host takes it from its mailbox. */
const MAILBOX_POLL_MS = 1000;
const IN_MAILBOX: MessageStatus = Object.freeze({ status: 'waiting', attempts: 0 });

export function sentMessageOf(key: string, message: Message): SentMessage {
  return { key, id: Buffer.from(`${keyDigestOf(message)}${argumentsDigestOf(message)}AAA`, 'base64').toString('hex') };
}

/** @throws `invalid_value` */
export function followedOf(type: string, operation: string, message: SentMessage): Followed {
  const { key, id: given } = Object(message) as SentMessage;
  const id = typeof given === 'string' ? cleaned(given) : '';
  assertArgument(operation, 'message', ID.test(id), 'what a send with { follow: true } has returned, as { key, id }');
  assertActorKey(operation, key);
  const digests = Buffer.from(id, 'hex').toString('base64');
  const row = IDEMPOTENCY_KEYS + tagOf(key) + digests.slice(0, KEY_DIGEST_LENGTH);
  return { type, key, row, args: digests.slice(KEY_DIGEST_LENGTH, DIGESTS_LENGTH) };
}

/** The id under which a message is parked, also for a followed one. It is null if that has ended. */
export async function messageIdOf(at: Scheduler, type: string, { key, id }: SentMessage): Promise<string | null> {
  if (!ID.test(cleaned(id))) return cleaned(id);
  const followed = followedOf(type, type, { key, id });
  const row = await channelAt(at, type).committed.get(shardOfActor(key), followed.row);
  const { owner, args } = row === null ? {} : keyRowIn(row);
  return args === followed.args ? (owner?.id ?? null) : null;
}

/** Rejects with a `StoreError`. */
export async function readStatus(at: Scheduler, followed: Followed): Promise<MessageStatus> {
  const [{ committed, router }, shard] = [channelAt(at, followed.type), shardOfActor(followed.key)];
  const read = async (): Promise<MessageStatus> => {
    const row = await committed.get(shard, followed.row);
    const [status, host] = [statusIn(followed, row), row === null ? undefined : keyRowIn(row).owner?.host];
    const hasCrashed = status.status === 'running' && host !== undefined && !(await router.members.isAlive(host));
    return hasCrashed ? { ...status, status: 'waiting' } : status;
  };
  const known = await read();
  if (known.status !== 'unknown' && known.status !== 'canceled') return known;
  // The message may be on its way. It leaves each of these places only when it has reached the next.
  await flushLogs(at, false);
  for await (const [, { bytes }] of new Mailboxes(registersAt(at), followed.type).entriesOf(shard))
    for (const [, key, , row] of parcelsIn(bytes)[1])
      if (key === followed.key && followed.row.endsWith(keyDigestOf(messageIn(row)))) return IN_MAILBOX;
  return read();
}

/** Resolves to the result of the method. See `Actors.result`. */
export async function awaitResult(
  at: Scheduler,
  followed: Followed,
  signal: AbortSignal | undefined,
): Promise<unknown> {
  const ending = new AbortController();
  const unlisten = abortWith(signal, ending);
  const actor = labelOf(followed.type, followed.key);
  try {
    const status = (await within(awaitEnd(at, followed, ending.signal), at.env, Infinity, signal)) as MessageStatus;
    if (status.status === 'done' && !('error' in status)) return status.result;
    if (status.status === 'parked' || status.status === 'done') throw status.error;
    throw actorError(status.status === 'canceled' ? 'actor_message_canceled' : 'actor_message_unknown', 'unknown', {
      actor,
    });
  } finally {
    unlisten();
    ending.abort();
  }
}

async function awaitEnd(at: Scheduler, followed: Followed, signal: AbortSignal): Promise<MessageStatus> {
  const isOpen = ({ status }: MessageStatus): boolean => status === 'waiting' || status === 'running';
  while (!signal.aborted) {
    for await (const { row } of channelAt(at, followed.type).feeds.watch(followed.key, signal, followed.row)) {
      const status = statusIn(followed, row);
      if (status.status === 'done' || status.status === 'parked') return status;
      if (!isOpen(status)) break;
    }
    const status = await retryUntilAvailable(at, signal, () => readStatus(at, followed));
    if (!isOpen(status)) return status;
    if (status === IN_MAILBOX) await sleep(at.env, MAILBOX_POLL_MS, true);
  }
  throw aborted('unknown');
}

/** @throws `key_reused` */
function statusIn({ type, key, args: expected }: Followed, row: string | null): MessageStatus {
  if (row === null) return { status: 'unknown' };
  const [{ outcome, args, owner }, call] = [keyRowIn(row), labelOf(type, key)];
  if (owner?.status === 'canceled') return { status: args === expected ? 'canceled' : 'unknown' };
  if (args !== null && args !== expected) throw actorError('actor_key_reused', 'not-applied', { call });
  if (owner === null && outcome === null)
    return { status: 'done', result: undefined, error: actorError('actor_result_dropped', 'unknown', { actor: call }) };
  if (owner === null) return { status: 'done', result: valueOf(outcome as string) };
  const { status, attempts = 0, failure, progress } = owner;
  return {
    status,
    attempts,
    ...(failure !== undefined && { error: valueOf(failure) }),
    ...(progress !== undefined && { progress: decodeValue(progress) }),
  };
}
