/** What becomes of a message whose method has failed: it runs again, or it is parked until someone decides. */
import { log } from '../../coordination/log-messages.ts';
import type { ActorParts } from '../actor-parts.ts';
import { OVERDUE_MS, overdueIn } from '../mail/parked.ts';
import { failureCodeOf, failureOf, labelOf, threw, type Outcome } from '../messages.ts';
import type { ActorRecord } from '../record.ts';
import { DELAYED, PARKED, RETRY, type HeldMessage } from '../rows/ledger.ts';

const RETRY_MS_MAX = 600_000;
/** How often a message checks whether the class that it needs has been deployed. */
const DEPLOY_MS = 5000;
const ERROR_BYTES_MAX = 32 * 1024;

/** Returns the next attempt, or null if it has parked the message. Only a message that `isOrdered` can block others. */
export function onFailure(
  actor: ActorParts,
  message: HeldMessage,
  outcome: Outcome,
  isOrdered: boolean,
): (HeldMessage & { readonly dueMs: number }) | null {
  const { at, type, key, record, definition } = actor;
  const nowMs = Math.ceil(at.env.systemTime());
  const code = failureCodeOf(outcome);
  const { detail, stack } = failureOf(outcome);
  const fields = { call: labelOf(type, key, message.method), id: message.id, detail };
  if (code === 'no_method' || code === 'state_too_new') {
    if (message.awaitsDeploy === undefined) log(at, { code: 'actor_message_waits', ...fields });
    return { ...message, awaitsDeploy: message.awaitsDeploy ?? { sinceMs: nowMs, outcome }, dueMs: nowMs + DEPLOY_MS };
  }
  const attempts = message.attempts + 1;
  if (attempts < definition.attemptsMax && code !== 'key_reused') {
    const retryMs = Math.ceil(
      Math.min(definition.retryMs * 2 ** message.attempts, Math.max(RETRY_MS_MAX, definition.retryMs)),
    );
    log(at, { code: 'actor_message_failed', ...fields, retryMs, stack });
    return { ...message, attempts, awaitsDeploy: undefined, dueMs: nowMs + retryMs };
  }
  // A message that reuses a key is most likely a duplicate, on which no later message depends.
  const isBlocking = isOrdered && definition.afterParking === 'wait' && code !== 'key_reused';
  const kept = outcome.length > ERROR_BYTES_MAX ? threw(new Error(detail.slice(0, 1000))) : outcome;
  PARKED.set(record.ledger, message.id, { ...message, attempts, outcome: kept, parkedMs: nowMs, isBlocking });
  record.notes.parked = (record.notes.parked ?? 0) + 1;
  if (isBlocking) record.notes.isBlocked = true;
  log(at, { code: 'actor_message_parked', ...fields, attempts, isBlocking, stack });
  return null;
}

/** Makes all later messages wait for this one. */
export function holdForRetry({ ledger, notes }: ActorRecord, { dueMs = 0, ...message }: HeldMessage): void {
  RETRY.set(ledger, 0, message);
  notes.retryMs = dueMs;
  if (dueMs > (message.awaitsDeploy?.sinceMs ?? Infinity) + OVERDUE_MS) notes.isOverdue = true;
}

export function takeRetry({ ledger, notes }: ActorRecord): void {
  RETRY.set(ledger, 0, null);
  delete notes.retryMs;
  delete notes.isOverdue;
}

export function holdUntilDue({ ledger, notes }: ActorRecord, message: HeldMessage, dueMs: number): void {
  DELAYED.set(ledger, [dueMs, message.id], { ...message, dueMs });
  notes.delayedMs = Math.min(notes.delayedMs ?? Infinity, dueMs);
}

/**
 * Resolves to a function that discards a parked message or gives it all its attempts again, or to null if there is no
 * such message. It must be called in the actor's turn.
 */
export async function findParked(record: ActorRecord, id: string): Promise<((isRetried: boolean) => void) | null> {
  const { ledger, notes } = record;
  // It is retried every few seconds in any case.
  if ((await overdueIn(ledger, notes))?.id === id) return (isRetried) => void (isRetried || takeRetry(record));
  const row = await PARKED.get(ledger, id);
  if (row === null) return null;
  const { outcome: _outcome, parkedMs: _parkedMs, isBlocking, ...rest } = row;
  const message = { ...rest, attempts: 0, awaitsDeploy: undefined, dueMs: 0 };
  return (isRetried) => {
    PARKED.set(ledger, id, null);
    if (notes.parked === 1) delete notes.parked;
    else notes.parked = (notes.parked as number) - 1;
    if (isBlocking) delete notes.isBlocked;
    if (isRetried && isBlocking) holdForRetry(record, message);
    else if (isRetried) holdUntilDue(record, message, 0);
  };
}
