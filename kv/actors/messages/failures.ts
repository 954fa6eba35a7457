/** What becomes of a message whose method has failed: it runs again, or it is parked until someone decides. */
import type { Pid } from '../../../runtime/index.ts';
import { describeValue, messageOf, type Scheduler } from '../../../runtime/internal.ts';
import { log } from '../../coordination/log-messages.ts';
import { randomId } from '../../random-id.ts';
import { labelOf } from '../address.ts';
import type { Definition } from '../definition.ts';
import { encodeMessage, type Message } from '../message.ts';
import { DELAY } from '../options.ts';
import { failureCodeOf, failureOf, valueOf, type Outcome } from '../outcome.ts';
import { tryEncode } from '../state/snapshot.ts';
import type { StoredRun } from '../state/transaction.ts';
import type { ActorRecord } from '../storage/record.ts';
import { listAsFailing } from './failing.ts';
import { describeParked, park, type ParkedRow } from './parked.ts';
import { attemptsAfter } from './quarantine.ts';

export interface FailingActor {
  readonly at: Scheduler;
  /** That of its object. A later call of `actors` replaces that of its host, which decides about lanes and permits. */
  readonly definition: Definition;
  readonly hostDefinition: Definition;
  readonly hostPid: Pid;
  readonly record: ActorRecord;
}

export interface Failure {
  readonly outcome: Outcome;
  /** Undefined if the method has not run. */
  readonly run: StoredRun | undefined;
}

type Retried = Message & { readonly retryMs: number };

export const RETRY_MS_MAX = 600_000;
/** Work that has been canceled waits this long, so that an operator's repair gets the next turn. */
export const CANCELED_MS = 1000;
/** After this time, work that waits for a deploy is reported like a parked message. Its method may be gone. */
export const OVERDUE_MS = 60_000;
/** The share of a pause that is random, so that work which has failed together does not run again together. */
const JITTER = 0.25;

/** When work that has waited for a deploy since some time checks again. */
export function nextDeployCheckMs(sinceMs: number, nowMs: number): number {
  return Math.ceil(nowMs + Math.min(60_000, Math.max(5000, (nowMs - sinceMs) / 20)));
}

export function awaitsDeploy(outcome: Outcome): boolean {
  const code = failureCodeOf(outcome);
  return code === 'no_method' || code === 'state_too_new';
}

/** The pause after a failed attempt, as the option `retry` says or else by exponential backoff. */
export function pauseAfter(
  { at, definition, record }: FailingActor,
  { outcome, run }: Failure,
  { method, attempts = 1 }: Pick<Message, 'method' | 'attempts'>,
  firstMs: number,
): number | 'park' {
  const { retry, methods, type } = definition;
  const { key } = record;
  let detail: string | null = null;
  try {
    const choice: unknown = retry?.(run?.error ?? valueOf(outcome), {
      key,
      method: methods.get(method) ?? method,
      attempt: attempts,
    });
    if (choice === 'park') return choice;
    if (DELAY[0](choice)) return Math.max(0, Math.ceil(choice as number));
    if (choice instanceof Promise) choice.catch(() => undefined);
    // NaN is what a missing Retry-After header becomes.
    if (choice != null && !Number.isNaN(choice))
      detail = `It must return ${DELAY[1]}, 'park' or undefined, not ${describeValue(choice)}.`;
  } catch (error) {
    detail = messageOf(error);
  }
  if (detail !== null) log(at, { code: 'actor_option_failed', option: 'retry', actor: labelOf(type, key), detail });
  return backoffMs(at, firstMs, attempts);
}

export function backoffMs(at: Scheduler, firstMs: number, attempts: number): number {
  const ms = Math.min(firstMs * 2 ** (attempts - 1), Math.max(RETRY_MS_MAX, firstMs));
  return Math.ceil(ms * (1 - JITTER * at.env.random()));
}

/** Returns the next attempt, or null if it has parked the message. Only a message that `isOrdered` can block others. */
export function onFailure(actor: FailingActor, message: Message, failure: Failure, isOrdered: boolean): Retried | null {
  const { at, definition, record } = actor;
  const { outcome } = failure;
  const nowMs = Math.ceil(at.env.systemTime());
  const code = failureCodeOf(outcome);
  const retried = (next: Retried, cause?: Outcome): Retried => (record.keys.report(next, 'waiting', cause), next);
  if (code === 'aborted') return retried({ ...message, retryMs: nowMs + CANCELED_MS });
  const { detail, stack } = failureOf(outcome);
  const fields = { call: labelOf(definition.type, record.key, message.method), id: message.id, detail };
  if (awaitsDeploy(outcome)) {
    if (message.awaitsDeployMs === undefined) log(at, { code: 'actor_message_waits', ...fields });
    const { awaitsDeployMs = nowMs } = message;
    const next = { ...message, awaitsDeployMs, starts: undefined, retryMs: nextDeployCheckMs(awaitsDeployMs, nowMs) };
    const parkedMs = awaitsDeployMs + OVERDUE_MS;
    if (parkedMs > next.retryMs || record.notes.overdueId !== undefined) return retried(next, outcome);
    park(record, { message: next, outcome, parkedMs, isBlocking: isOrdered });
    record.notes.overdueId = next.id;
    return retried(next, outcome);
  }
  const { attempts, starts } = attemptsAfter(message.attempts ?? 0, outcome);
  const failed = { ...message, attempts, starts, awaitsDeployMs: undefined, retryMs: undefined };
  const isLast = attempts >= definition.attemptsMax || code === 'key_reused';
  const delayMs = isLast ? 'park' : pauseAfter(actor, failure, failed, definition.retryMs);
  if (delayMs !== 'park') {
    log(at, { code: 'actor_message_failed', ...fields, retryMs: delayMs, stack });
    const [{ id, method }, retryMs] = [message, nowMs + delayMs];
    listAsFailing(record, { id, timer: null, method, error: detail, attempts, retryMs });
    return retried({ ...failed, retryMs }, outcome);
  }
  // A message that reuses a key is most likely a duplicate, on which no later message depends.
  const isBlocking = isOrdered && definition.afterParking === 'wait' && code !== 'key_reused';
  const parked = { message: failed, outcome, parkedMs: nowMs, isBlocking };
  park(record, parked);
  react(actor, parked);
  record.keys.report(failed, 'parked', outcome);
  if (isBlocking) record.notes.blockedBy = message.id;
  log(at, { code: 'actor_message_parked', ...fields, attempts, isBlocking, stack });
  return null;
}

/** Queues the method `onParked`, in the commit that parks the message. */
export function react({ at, definition, record }: FailingActor, parked: Omit<ParkedRow, 'key'>): void {
  const { onParked, storedNames, methods } = definition;
  if (onParked === undefined || parked.message.isReaction === true) return;
  const described = describeParked({ ...parked, key: record.key }, methods);
  // The description nests its values deeper than they were, which can exceed the limit of the codec.
  const args =
    tryEncode([described]) ??
    (tryEncode([{ ...described, args: [], error: failureOf(parked.outcome).detail }]) as string);
  const [method, sentMs] = [storedNames.get(onParked) as string, parked.parkedMs];
  record.addTo(
    record.mail.tasks,
    sentMs,
    encodeMessage({ id: randomId(at.env, 15), method, args, sentMs, isReaction: true }),
  );
}
