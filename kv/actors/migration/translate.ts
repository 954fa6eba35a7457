/** Puts each piece of an actor of format 1 or 2 into its record. `touch` must follow. */
import { decodeValue } from '../../key.ts';
import { firstStringOf } from '../../order.ts';
import type { Row } from '../../shards/pages.ts';
import { encodeEvent } from '../events/event-log.ts';
import { encodeMessage, type Message } from '../message.ts';
import { park } from '../messages/parked.ts';
import { encodeKeyRow } from '../storage/idempotency.ts';
import type { ActorRecord } from '../storage/record.ts';
import { eventKey, IDEMPOTENCY_KEYS, storagePrefix } from '../storage/row-keys.ts';
import {
  idOf,
  LEDGER,
  type HeldMessage,
  type OldEntry,
  type OldEventRow,
  type OldHead,
  type OldKeyRow,
  type OldParkedRow,
} from './old-format.ts';

/** How long format 1 has kept an idempotency key, and how long format 2 has not reported a wait for a deploy. */
const FORMAT_1_KEY_MS: number = 24 * 3_600_000;
const OVERDUE_MS = 60_000;

/** It may be repeated for one actor. */
export function copyHead(record: ActorRecord, { state, layout, timers, results, notes = {} }: OldHead): void {
  const [, , keys, keysForgottenMs] = results;
  [record.state, record.layout, record.timers] = [state, layout, timers];
  if (keysForgottenMs > 0) record.notes.keysForgottenMs = keysForgottenMs;
  if (notes.repairs !== undefined) record.notes.repairs = notes.repairs;
  if (notes.events !== undefined) record.notes.events = notes.events;
  if (notes.expiresMs !== undefined) record.keepUntil(notes.expiresMs);
  for (const [digest, sentAtMs, ...rest] of keys) copyKey(record, digest, [sentAtMs + FORMAT_1_KEY_MS, ...rest]);
}

export function copyStorageRow(record: ActorRecord, [key, value]: Row): void {
  record.rows.set(storagePrefix(record.tag, 0) + key, value);
  record.notes.rowWrites = 1;
}

/** The inbox must still be empty, because the failed message goes ahead of all others. */
export function copyLedgerRow(record: ActorRecord, [key, row]: Row, { notes = {} }: OldHead): void {
  const value = decodeValue(row);
  switch (key[0]) {
    case LEDGER.key:
      return copyKey(record, firstStringOf(key.slice(1)), value as OldKeyRow);
    case LEDGER.event: {
      const [untilMs, number, event, before] = value as OldEventRow;
      record.keepUntil(untilMs);
      return record.rows.set(eventKey(record.tag, number), encodeEvent({ untilMs, number, event, before }));
    }
    case LEDGER.delayed:
    case LEDGER.task: {
      const [held, { delayed, tasks }] = [value as HeldMessage, record.mail];
      return record.addTo(key[0] === LEDGER.task ? tasks : delayed, held.dueMs ?? 0, encodeMessage(messageOf(held)));
    }
    case LEDGER.parked: {
      const { outcome, parkedMs, isBlocking, ...held } = value as OldParkedRow;
      // A parked message may still have the note of an earlier wait for a deploy.
      park(record, { message: { ...messageOf(held), awaitsDeployMs: undefined }, outcome, parkedMs, isBlocking });
      if (isBlocking) record.notes.blockedBy = held.id;
      return;
    }
    case LEDGER.retry:
      return copyFailed(record, value as HeldMessage, notes);
    default:
  }
}

/** The messages of an entry that its receiver has not taken. */
export function messagesIn(
  { position, messages }: OldEntry,
  receiver: OldHead | null,
): (readonly [message: Message, isDelayed: boolean])[] {
  const id = idOf(position);
  const taken = receiver?.taken?.find((one) => idOf(one[0]) === id)?.[1] ?? 0;
  return messages
    .map((sent, i) => {
      const held = { ...sent, id: idOf(position, i), sentMs: sent.dueMs ?? position[0], attempts: 0 };
      return [messageOf(held), sent.dueMs !== undefined] as const;
    })
    .slice(taken < 0 ? Infinity : taken);
}

function copyKey(record: ActorRecord, digest: string, [untilMs, outcome, args]: OldKeyRow): void {
  record.rows.set(IDEMPOTENCY_KEYS + record.tag + digest, encodeKeyRow(Math.ceil(untilMs), outcome, args ?? null));
  record.keepUntil(Math.ceil(untilMs));
}

function copyFailed(record: ActorRecord, held: HeldMessage, notes: NonNullable<OldHead['notes']>): void {
  const message = { ...messageOf(held), retryMs: notes.retryMs ?? 0 };
  record.addToInbox(encodeMessage(message), message.sentMs);
  record.notes.retryMs = message.retryMs;
  if (notes.isOverdue !== true || held.awaitsDeploy === undefined) return;
  const { sinceMs, outcome } = held.awaitsDeploy;
  park(record, { message, outcome, parkedMs: sinceMs + OVERDUE_MS, isBlocking: true });
  record.notes.overdueId = message.id;
}

function messageOf(held: HeldMessage): Message {
  const { id, method, args, sentMs, idempotencyKey, trace, isStarted } = held;
  const [attempts, awaitsDeployMs] = [held.attempts === 0 ? undefined : held.attempts, held.awaitsDeploy?.sinceMs];
  return { id, method, args, sentMs, idempotencyKey, trace, isStarted, attempts, awaitsDeployMs };
}
