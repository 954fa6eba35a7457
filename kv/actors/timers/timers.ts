/** Runs the timers of one actor that are due. A timer is removed in the commit of its method. */
import { createHash } from 'node:crypto';
import { log } from '../../coordination/log-messages.ts';
import { labelOf } from '../address.ts';
import type { Receiver } from '../messages/deliverer.ts';
import { CANCELED_MS, nextDeployCheckMs, RETRY_MS_MAX } from '../messages/failures.ts';
import { park } from '../messages/parked.ts';
import { attemptsAfter, crashOutcome, isCrash } from '../messages/quarantine.ts';
import { failureCodeOf, failureOf, hasReturned, type Outcome } from '../outcome.ts';
import type { ActorTimer } from '../storage/head.ts';
import type { ActorRecord } from '../storage/record.ts';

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
      turns.perform(() => quarantine.isOpen && record.timers.includes(timer) && run(actor, timer));
    await (quarantine.suspects(timer, timer.dueMs)
      ? quarantine.run(timer, () => inTurn(runSuspect))
      : inTurn(runTimer));
    if (at.env.now() >= untilMs) break;
  }
}

async function runSuspect(actor: Receiver, timer: ActorTimer): Promise<void> {
  const crash = crashOutcome(timer);
  if (crash !== null) return onFailure(actor, timer, crash);
  await runTimer(actor, change(actor.record, timer, { starts: (timer.starts ?? 0) + 1 }));
  await actor.record.whenDurable();
}

function runTimer(actor: Receiver, timer: ActorTimer): void | Promise<void> {
  const { name, method, args, firstDueMs } = timer;
  const callId = `${labelOf(actor.definition.type, actor.record.key, method)}/${name}@${firstDueMs}`;
  const { runner } = actor;
  runner.messageId = timer.parkedId ?? null;
  return runner.invoke({ callId, method, args, path: [], timer }, (outcome) => {
    runner.messageId = null;
    if (!hasReturned(outcome) && actor.record.timers.includes(timer)) onFailure(actor, timer, outcome);
  });
}

/** A timer that throws or hangs is reported and keeps being retried. One that ends its OS process is suspended. */
function onFailure({ at, record, definition }: Receiver, timer: ActorTimer, outcome: Outcome): void {
  const { name, method, args, firstDueMs } = timer;
  const nowMs = Math.ceil(at.env.systemTime());
  const code = failureCodeOf(outcome);
  if (code === 'state_too_new')
    return void change(record, timer, { dueMs: nextDeployCheckMs(firstDueMs, nowMs), starts: undefined });
  if (code === 'aborted')
    return void change(record, timer, { dueMs: nowMs + CANCELED_MS, starts: timer.starts && timer.starts - 1 });
  const { attempts, starts } = attemptsAfter(timer.failures, outcome);
  // A timer that hangs has held up all calls for minutes, so a short pause would let few of them through.
  const isStuck = code === 'timeout';
  const retryMs = isStuck ? RETRY_MS_MAX : Math.min(RETRY_MS_MIN * 2 ** (attempts - 1), RETRY_MS_MAX);
  const isParked = isStuck || attempts >= definition.attemptsMax || timer.parkedId !== undefined;
  const isSuspended = attempts >= definition.attemptsMax && isCrash(outcome);
  const fields = { call: labelOf(definition.type, record.key, method), timer: name, ...failureOf(outcome) };
  const next = change(record, timer, {
    dueMs: nowMs + retryMs,
    failures: attempts,
    starts,
    isSuspended,
    parkedId: undefined,
  });
  if (!isSuspended) log(at, { code: 'actor_timer_failed', ...fields, retryMs });
  if (!isParked) return;
  const id = createHash('sha256').update(`${name}@${firstDueMs}`, 'utf16le').digest('hex').slice(0, 30);
  change(record, next, { parkedId: id });
  park(record, {
    message: { id, method, args, sentMs: firstDueMs, attempts },
    outcome,
    parkedMs: nowMs,
    isBlocking: false,
  });
  if (timer.parkedId === undefined || isSuspended)
    log(at, { code: 'actor_timer_parked', ...fields, id, attempts, isSuspended });
}

function change(record: ActorRecord, timer: ActorTimer, fields: Partial<ActorTimer>): ActorTimer {
  const changed = { ...timer, ...fields };
  record.timers = record.timers.map((one) => (one === timer ? changed : one));
  record.touch();
  return changed;
}
