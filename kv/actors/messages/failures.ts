/** What becomes of a message whose method has failed: it runs again, or it is parked until someone decides. */
import type { Scheduler } from '../../../runtime/internal.ts';
import { log } from '../../coordination/log-messages.ts';
import { labelOf } from '../address.ts';
import type { Message } from '../message.ts';
import type { Definition } from '../options.ts';
import { failureCodeOf, failureOf, type Outcome } from '../outcome.ts';
import type { ActorRecord } from '../storage/record.ts';
import { park } from './parked.ts';
import { attemptsAfter } from './quarantine.ts';

export interface FailingActor {
  readonly at: Scheduler;
  readonly definition: Definition;
  readonly record: ActorRecord;
}

export const RETRY_MS_MAX = 600_000;
/** Work that has been canceled waits this long, so that an operator's repair gets the next turn. */
export const CANCELED_MS = 1000;

/** When work that has waited for a deploy since some time checks again. */
export function nextDeployCheckMs(sinceMs: number, nowMs: number): number {
  return Math.ceil(nowMs + Math.min(60_000, Math.max(5000, (nowMs - sinceMs) / 20)));
}

/** Returns the next attempt, or null if it has parked the message. Only a message that `isOrdered` can block others. */
export function onFailure(
  { at, definition, record }: FailingActor,
  message: Message,
  outcome: Outcome,
  isOrdered: boolean,
): (Message & { readonly retryMs: number }) | null {
  const nowMs = Math.ceil(at.env.systemTime());
  const code = failureCodeOf(outcome);
  if (code === 'aborted') return { ...message, retryMs: nowMs + CANCELED_MS };
  const { detail, stack } = failureOf(outcome);
  const fields = { call: labelOf(definition.type, record.key, message.method), id: message.id, detail };
  if (code === 'no_method' || code === 'state_too_new') {
    if (message.awaitsDeployMs === undefined) log(at, { code: 'actor_message_waits', ...fields });
    const { awaitsDeployMs = nowMs } = message;
    return { ...message, awaitsDeployMs, starts: undefined, retryMs: nextDeployCheckMs(awaitsDeployMs, nowMs) };
  }
  const { attempts, starts } = attemptsAfter(message.attempts ?? 0, outcome);
  const failed = { ...message, attempts, starts, awaitsDeployMs: undefined, retryMs: undefined };
  if (attempts < definition.attemptsMax && code !== 'key_reused') {
    const delayMs = Math.ceil(
      Math.min(definition.retryMs * 2 ** (attempts - 1), Math.max(RETRY_MS_MAX, definition.retryMs)),
    );
    log(at, { code: 'actor_message_failed', ...fields, retryMs: delayMs, stack });
    return { ...failed, retryMs: nowMs + delayMs };
  }
  // A message that reuses a key is most likely a duplicate, on which no later message depends.
  const isBlocking = isOrdered && definition.afterParking === 'wait' && code !== 'key_reused';
  park(record, { message: failed, outcome, parkedMs: nowMs, isBlocking });
  if (isBlocking) record.notes.blockedBy = message.id;
  log(at, { code: 'actor_message_parked', ...fields, attempts, isBlocking, stack });
  return null;
}
