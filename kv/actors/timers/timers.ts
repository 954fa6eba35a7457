/** Runs the timers of one actor that are due. A timer is removed in the commit of its method. */
import { log } from '../../coordination/log-messages.ts';
import { labelOf } from '../address.ts';
import type { Receiver } from '../messages/deliverer.ts';
import { listAsFailing } from '../messages/failing.ts';
import {
  awaitsDeploy,
  backoffMs,
  CANCELED_MS,
  nextDeployCheckMs,
  OVERDUE_MS,
  pauseAfter,
  react,
  RETRY_MS_MAX,
  type Failure,
} from '../messages/failures.ts';
import { park, type ParkedRow } from '../messages/parked.ts';
import { attemptsAfter, crashOutcome, isCrash } from '../messages/quarantine.ts';
import { failureCodeOf, failureOf, hasReturned, type Outcome } from '../outcome.ts';
import type { ActorTimer } from '../storage/head.ts';
import type { ActorRecord } from '../storage/record.ts';
import { listedIdOf, timerIdOf } from '../storage/timer-id.ts';

/** Timers are started for this long. The others wait for the next round, so that other actors get their slots. */
const STEP_MS = 100;
const RETRY_MS_MIN = 1000;

/** Each timer has a turn of its own, so calls get through between them. */
export async function runTimers(actor: Receiver): Promise<void> {
  const { at, record, turns, quarantine } = actor;
  const [nowMs, untilMs] = [at.env.systemTime(), at.env.now() + STEP_MS];
  const due = record.timers.filter(({ dueMs, isSuspended }) => dueMs <= nowMs && isSuspended !== true);
  for (const timer of due.sort((a, b) => a.dueMs - b.dueMs)) {
    const inTurn = (run: typeof runTimer): Promise<unknown> =>
      turns.perform(() => quarantine.isOpen && !record.isErasing && record.timers.includes(timer) && run(actor, timer));
    await (quarantine.suspects(timer, timer.dueMs)
      ? quarantine.run(timer, () => inTurn(runSuspect))
      : inTurn(runTimer));
    if (at.env.now() >= untilMs) break;
  }
}

async function runSuspect(actor: Receiver, timer: ActorTimer): Promise<void> {
  const outcome = crashOutcome(timer);
  if (outcome !== null) return onFailure(actor, timer, { outcome, run: undefined });
  await runTimer(actor, change(actor.record, timer, { starts: (timer.starts ?? 0) + 1 }));
  await actor.record.whenDurable();
}

function runTimer(actor: Receiver, timer: ActorTimer): void | Promise<void> {
  const { name, method, args, firstDueMs } = timer;
  const callId = `${labelOf(actor.definition.type, actor.record.key, method)}/${name}@${firstDueMs}`;
  const [{ runner }, run] = [actor, { attempt: timer.failures + 1 }];
  runner.messageId = listedIdOf(timer);
  return runner.invoke({ callId, method, args, path: [], timer, stored: run }, (outcome) => {
    runner.messageId = null;
    if (!hasReturned(outcome) && actor.record.timers.includes(timer)) onFailure(actor, timer, { outcome, run });
  });
}

/**
 * A timer that throws or hangs is reported and keeps being retried. It is suspended if it ends its OS process, or if
 * the option `retry` parks it.
 */
function onFailure(actor: Receiver, timer: ActorTimer, failure: Failure): void {
  const [{ at, record, definition }, { name, method, firstDueMs }, { outcome }] = [actor, timer, failure];
  const nowMs = Math.ceil(at.env.systemTime());
  const code = failureCodeOf(outcome);
  if (code === 'aborted')
    return void change(record, timer, { dueMs: nowMs + CANCELED_MS, starts: timer.starts && timer.starts - 1 });
  const fields = { call: labelOf(definition.type, record.key, method), timer: name, ...failureOf(outcome) };
  if (awaitsDeploy(outcome)) {
    const isOverdue = nowMs >= firstDueMs + OVERDUE_MS;
    const next = change(record, timer, { dueMs: nextDeployCheckMs(firstDueMs, nowMs), starts: undefined, isOverdue });
    if (!isOverdue || timer.parkedId !== undefined) return;
    const { id } = report(record, next, outcome, nowMs).message;
    return log(at, { code: 'actor_timer_parked', ...fields, id, attempts: timer.failures, isSuspended: false });
  }
  const { attempts, starts } = attemptsAfter(timer.failures, outcome);
  // A timer that hangs has held up all calls for minutes, so a short pause would let few of them through.
  const isStuck = code === 'timeout';
  const pause = pauseAfter(actor, failure, { method, attempts }, isStuck ? RETRY_MS_MAX : RETRY_MS_MIN);
  const isSuspended = pause === 'park' || (attempts >= definition.attemptsMax && isCrash(outcome));
  // A timer has no last attempt, so short pauses must not go on without end.
  const leastMs = attempts < definition.attemptsMax ? 0 : backoffMs(at, RETRY_MS_MIN, attempts);
  const retryMs = pause === 'park' ? 0 : Math.max(pause, leastMs);
  const changes = { dueMs: nowMs + retryMs, failures: attempts, starts, isSuspended, isOverdue: undefined };
  const next = change(record, timer, { ...changes, parkedId: undefined });
  const wasParked = timer.parkedId !== undefined && timer.isOverdue !== true;
  if (!isSuspended) log(at, { code: 'actor_timer_failed', ...fields, retryMs });
  if (!(isStuck || isSuspended || wasParked || attempts >= definition.attemptsMax))
    return listAsFailing(record, {
      id: timerIdOf(timer),
      timer: name,
      method,
      error: fields.detail,
      attempts,
      retryMs: next.dueMs,
    });
  const parked = report(record, next, outcome, nowMs);
  if (!wasParked) react(actor, parked);
  if (!wasParked || isSuspended)
    log(at, { code: 'actor_timer_parked', ...fields, id: parked.message.id, attempts, isSuspended });
}

/** Lists a timer among the parked messages. */
function report(record: ActorRecord, timer: ActorTimer, outcome: Outcome, parkedMs: number): Omit<ParkedRow, 'key'> {
  const { method, args, firstDueMs: sentMs, failures: attempts } = timer;
  const id = timerIdOf(timer);
  const parked = { message: { id, method, args, sentMs, attempts }, outcome, parkedMs, isBlocking: false };
  change(record, timer, { parkedId: id });
  park(record, parked);
  return parked;
}

function change(record: ActorRecord, timer: ActorTimer, fields: Partial<ActorTimer>): ActorTimer {
  const changed = { ...timer, ...fields };
  record.timers = record.timers.map((one) => (one === timer ? changed : one));
  record.touch();
  return changed;
}
