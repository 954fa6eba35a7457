/** Runs the messages in the inbox of one actor, in order. A message leaves the inbox in the commit of its effects. */
import type { Runner } from '../calls/runner.ts';
import type { Turns } from '../calls/turns.ts';
import { encodeMessage, messageIn, type Message } from '../message.ts';
import { failureCodeOf, hasReturned, type Outcome } from '../outcome.ts';
import type { Queued } from '../storage/row-queue.ts';
import { withdrawReport } from './decisions.ts';
import { onFailure, type FailingActor } from './failures.ts';
import { park } from './parked.ts';
import { crashOutcome, type Quarantine } from './quarantine.ts';

export interface Receiver extends FailingActor {
  readonly runner: Runner;
  readonly turns: Turns;
  readonly quarantine: Quarantine;
}

/** An actor gives up its slot after this time, so that a backlog does not keep other actors waiting. */
const STEP_MS = 100;
const MESSAGES_PER_STEP = 512;
/** After this time, a message that waits for a deploy is reported like a parked one. Its method may be gone. */
const OVERDUE_MS = 60_000;

/** Runs the first messages of the inbox. Calls alternate with them. */
export async function deliverMessages(actor: Receiver): Promise<void> {
  const { at, record, turns, quarantine } = actor;
  const { inbox } = record.mail;
  const untilMs = at.env.now() + STEP_MS;
  let left = MESSAGES_PER_STEP;
  /** The message that may run now. It must be durable, or a crash that it causes could not be counted. */
  const next = (): Queued | null => {
    const [first] = inbox.loaded;
    const mayRun = !record.isHeld && quarantine.isOpen && left > 0;
    return mayRun && first !== undefined && first.group <= record.rows.durable ? first : null;
  };
  const deliverUnsuspected = (): void | Promise<void> => {
    for (let row; (row = next()) !== null;) {
      const message = messageIn(row.value);
      if (quarantine.suspects(message, row.atMs)) return;
      left -= 1;
      const delivered = deliver(actor, row.key, message);
      if (delivered instanceof Promise || turns.mustYield) return delivered;
    }
  };
  if (inbox.loaded.length === 0 && inbox.count > 0) {
    await inbox.load();
    record.touch();
  }
  const group = inbox.loaded[0]?.group ?? 0;
  if (group > record.rows.durable) await new Promise<void>((resolve) => record.rows.after(group, resolve));
  if (record.notes.expiresMs !== undefined)
    for (const { value } of inbox.loaded) actor.runner.keys.prefetch(messageIn(value));
  for (let row; (row = next()) !== null && at.env.now() <= untilMs;) {
    const [{ key }, message] = [row, messageIn(row.value)];
    if (!quarantine.suspects(message, row.atMs)) await turns.perform(deliverUnsuspected);
    else
      await quarantine.run(message, () =>
        turns.perform(() => (next()?.key === key ? deliverSuspect(actor) : undefined)),
      );
  }
}

async function deliverSuspect(actor: Receiver): Promise<void> {
  const { record } = actor;
  const { key, value } = record.mail.inbox.loaded[0] as Queued;
  const message = messageIn(value);
  const crash = crashOutcome(message);
  if (crash !== null) return finish(actor, key, message, crash);
  record.mail.inbox.replace(key, encodeMessage({ ...message, starts: (message.starts ?? 0) + 1 }));
  record.touch();
  await record.whenDurable();
  await deliver(actor, key, message);
  await record.whenDurable();
}

function deliver(actor: Receiver, key: string, message: Message): void | Promise<void> {
  const { at, record, definition } = actor;
  const nowMs = message.retryMs === undefined ? Infinity : at.env.systemTime();
  // A message that was retried by an operator has gone ahead of this one.
  if ((message.retryMs ?? 0) > nowMs)
    return holdUntil(actor, key, { ...message, starts: undefined }, message.retryMs as number);
  const onOutcome = (outcome: Outcome): void => finish(actor, key, message, outcome);
  if (!definition.readOnly.has(message.method)) return actor.runner.deliver(message, onOutcome);
  const task = encodeMessage({ ...message, isStarted: true, retryMs: undefined, awaitsDeployMs: undefined });
  return actor.runner.deliver(message, onOutcome, () =>
    record.addTo(record.mail.tasks, Math.floor(at.env.systemTime()), task),
  );
}

function finish(actor: Receiver, key: string, message: Message, outcome: Outcome): void {
  const { record } = actor;
  withdrawReport(record, message.id);
  record.touch();
  // With `too_old`, the key has been used, and only its result is gone.
  const isDone = hasReturned(outcome) || failureCodeOf(outcome) === 'too_old';
  const next = isDone ? null : onFailure(actor, message, outcome, true);
  if (next === null) return record.mail.inbox.remove(key);
  holdUntil(actor, key, next, next.retryMs);
  const parkedMs = (next.awaitsDeployMs ?? Infinity) + OVERDUE_MS;
  if (parkedMs > next.retryMs || record.notes.overdueId !== undefined) return;
  park(record, { message: next, outcome, parkedMs, isBlocking: true });
  record.notes.overdueId = next.id;
}

/** Makes all later messages wait for this one. */
function holdUntil({ record }: Receiver, key: string, message: Message, retryMs: number): void {
  record.mail.inbox.replace(key, encodeMessage(message));
  record.notes.retryMs = retryMs;
  record.touch();
}
