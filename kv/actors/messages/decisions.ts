/** Retries a parked message or timer, and discards a message wherever it waits. */
import { rangeOfPrefix } from '../../order.ts';
import { scanRows } from '../../shards/pages.ts';
import { encodeMessage, messageIn, type Message } from '../message.ts';
import type { ActorRecord } from '../storage/record.ts';
import type { RowQueue } from '../storage/row-queue.ts';
import { listedIdOf } from '../storage/timer-id.ts';
import { unlistAsFailing } from './failing.ts';
import { parkedIn } from './parked.ts';

/** The changes that can be made to one message. `touch` must follow. */
export interface Decisions {
  /** Null if the message is not parked. */
  readonly retry: (() => void) | null;
  readonly discard: () => void;
  /** Undefined for a timer. */
  readonly message?: Message;
}

/** Resolves to null if the actor has no such message. No message may leave a queue meanwhile. */
export async function findMessage(record: ActorRecord, id: string): Promise<Decisions | null> {
  const { notes, mail, rows, keys } = record;
  const timer = record.timers.find((one) => listedIdOf(one) === id);
  if (timer !== undefined) {
    const again = {
      ...timer,
      dueMs: 0,
      failures: 0,
      parkedId: undefined,
      isSuspended: undefined,
      isOverdue: undefined,
    };
    return {
      retry: () => (record.timers = record.timers.map((one) => (one === timer ? again : one))),
      discard: () => (record.timers = record.timers.filter((one) => one !== timer)),
    };
  }
  const row = notes.parked === undefined ? null : await rows.get(record.parkedKey(id));
  const parked = row === null ? null : await keys.verified(parkedIn(row).message);
  // A message that waits for a deploy is still in the inbox.
  if (parked !== null && parked.awaitsDeployMs === undefined) {
    const retry = (): void => {
      record.unpark(id);
      delete notes.retryMs;
      const message = encodeMessage({ ...parked, attempts: undefined });
      keys.report({ ...parked, attempts: undefined }, 'waiting');
      if (parked.isReaction === true) record.addTo(mail.tasks, parked.sentMs, message);
      else if (mail.inbox.count === 0) record.addToInbox(message, parked.sentMs);
      else record.addTo(mail.inbox, Math.max(0, mail.inbox.firstMs - 1), message);
    };
    return { retry, discard: () => (record.unpark(id), keys.report(parked, 'canceled')), message: parked };
  }
  for (const queue of [mail.inbox, mail.tasks, mail.delayed].filter(({ count }) => count > 0))
    for await (const [key, value] of scanRows(rows.page, rangeOfPrefix(queue.prefix))) {
      if (messageIn(value).id !== id) continue;
      const message = await keys.verified(messageIn(value));
      const discard = (): void => removeQueued(record, queue, key, message);
      const retry = (): void => {
        queue.replace(key, encodeMessage({ ...message, retryMs: undefined }));
        delete notes.retryMs;
      };
      return { retry: parked === null || queue !== mail.inbox ? null : retry, discard, message };
    }
  return null;
}

/**
 * Resolves to a function that discards a message together with its duplicates, which would run once its key is free.
 * Resolves to null if one of them has the id of the running message.
 */
export async function planCancel(
  record: ActorRecord,
  id: string,
  runningId: string | null,
): Promise<(() => void) | null> {
  const found = await findMessage(record, id);
  if (found?.message === undefined) return null;
  const { method, idempotencyKey } = found.message;
  const all = new Map([[id, found.discard]]);
  const { inbox, delayed } = record.mail;
  for (const queue of idempotencyKey === id ? [] : [inbox, delayed].filter(({ count }) => count > 0))
    for await (const [key, row] of scanRows(record.rows.page, rangeOfPrefix(queue.prefix))) {
      const other = messageIn(row);
      if (other.id !== id && other.method === method && other.idempotencyKey === idempotencyKey)
        all.set(other.id, () => removeQueued(record, queue, key, { ...other, isFollowed: undefined }));
    }
  return runningId !== null && all.has(runningId) ? null : () => all.forEach((discard) => discard());
}

function removeQueued(record: ActorRecord, queue: RowQueue, key: string, message: Message): void {
  record.mail.running?.get(key)?.abort();
  queue.remove(key);
  record.keys.report(message, 'canceled');
  if (queue === record.mail.inbox && message.retryMs !== undefined) delete record.notes.retryMs;
  withdrawReport(record, message.id);
  unlistAsFailing(record, message);
}

/** Deletes the row that reports a message which waits for a deploy. */
export function withdrawReport(record: ActorRecord, id: string): void {
  if (record.notes.overdueId !== id) return;
  record.unpark(id);
  delete record.notes.overdueId;
}
