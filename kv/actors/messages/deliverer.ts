/** Runs the messages in the inbox of one actor, in order. A message leaves the inbox in the commit of its effects. */
import type { Runner } from '../calls/runner.ts';
import type { Turns } from '../calls/turns.ts';
import type { Permit } from '../limits/permits.ts';
import { encodeMessage, messageIn, type Message } from '../message.ts';
import { failureCodeOf, hasReturned, type Outcome } from '../outcome.ts';
import type { Queued } from '../storage/row-queue.ts';
import { permitFor, runOf, type Claim } from './claim.ts';
import { withdrawReport } from './decisions.ts';
import { unlistAsFailing } from './failing.ts';
import { onFailure, type Failure, type FailingActor } from './failures.ts';
import { crashOutcome, type Quarantine, type WorkingShard } from './quarantine.ts';

export interface Receiver extends FailingActor {
  readonly runner: Runner;
  readonly turns: Turns;
  readonly quarantine: Quarantine;
  readonly shard: WorkingShard;
}

/** The first message of an inbox, when it may run. */
interface Next {
  readonly row: Queued;
  readonly message: Message;
  readonly permit: Permit | null;
}

/** An actor gives up its slot after this time, so that a backlog does not keep other actors waiting. */
const STEP_MS = 100;
export const MESSAGES_PER_STEP = 512;

const turnWaits: WeakMap<Turns, number> = new WeakMap();

/** Runs the first messages of the inbox. Calls alternate with them. */
export async function deliverMessages(actor: Receiver, claim: Claim): Promise<void> {
  const { at, record, turns, quarantine } = actor;
  const { inbox } = record.mail;
  const untilMs = at.env.now() + STEP_MS;
  let left = MESSAGES_PER_STEP;
  /** The message must be durable, or a crash that it causes could not be counted. */
  const next = (): Next | null => {
    const [row] = inbox.loaded;
    const hasTurn = left === MESSAGES_PER_STEP || (left > 0 && !claim.isContended());
    if (record.isHeld || !quarantine.isOpen || !hasTurn || row === undefined || row.group > record.rows.durable)
      return null;
    const message = messageIn(row.value);
    const permit = permitFor(actor, claim, message, false);
    return permit === undefined ? null : { row, message, permit };
  };
  const deliverUnsuspected = (): void | Promise<void> => {
    for (let first; (first = next()) !== null && !quarantine.suspects(first.message, first.row.atMs);) {
      const starts = first.permit?.starts;
      left -= 1;
      const delivered = deliver(actor, first);
      if (delivered instanceof Promise) claim.permit?.keep(Number(claim.permit.starts === starts));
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
    for (const { value } of inbox.loaded) record.keys.prefetch(messageIn(value));
  for (let first; (first = next()) !== null && at.env.now() <= untilMs;) {
    const { row, message } = first;
    const isSuspect = quarantine.suspects(message, row.atMs);
    if (isSuspect) claim.permit?.keep(1);
    const inTurn = (now = next()): unknown => now?.row.key === row.key && deliverSuspect(actor, now);
    await (isSuspect
      ? quarantine.run(message, () => performWith(actor, claim, inTurn))
      : performWith(actor, claim, deliverUnsuspected));
  }
}

/**
 * A permit must not wait behind a slow call, which may itself be waiting for a message of the type. Each wait may be
 * twice as long as the last, so that the messages of an actor that is always busy still run.
 */
function performWith({ at, turns }: Receiver, { permit }: Claim, work: () => unknown): Promise<unknown> {
  if (permit === null || turns.isIdle) return turns.perform(work);
  const waitMs = turnWaits.get(turns) ?? STEP_MS;
  const timer = at.timers.add(waitMs, () => (turnWaits.set(turns, 2 * waitMs), permit.release()));
  permit.keep(1);
  return turns.perform(() => (at.timers.drop(timer) && turnWaits.delete(turns), work()));
}

async function deliverSuspect(actor: Receiver, next: Next): Promise<void> {
  const [{ record }, { row, message }] = [actor, next];
  const outcome = crashOutcome(message);
  if (outcome !== null) return finish(actor, row.key, await record.keys.verified(message), { outcome, run: undefined });
  record.mail.inbox.replace(row.key, encodeMessage({ ...message, starts: (message.starts ?? 0) + 1 }));
  record.touch();
  await record.whenDurable();
  await deliver(actor, next);
  await record.whenDurable();
}

function deliver(actor: Receiver, { row, message: stored, permit }: Next): void | Promise<void> {
  const [{ at, record, definition, runner }, { key }] = [actor, row];
  const nowMs = stored.retryMs === undefined ? Infinity : at.env.systemTime();
  // A message that was retried by an operator has gone ahead of this one.
  if ((stored.retryMs ?? 0) > nowMs)
    return holdUntil(actor, key, { ...stored, starts: undefined }, stored.retryMs as number);
  const start = (message: Message): void | Promise<void> => {
    const run = definition.readOnly.has(message.method) ? undefined : runOf(actor, message, permit);
    const onOutcome = (outcome: Outcome): void => finish(actor, key, message, { outcome, run });
    return runner.deliver(message, run ?? (() => startTask(actor, key, message)), onOutcome);
  };
  const verified = record.keys.verified(stored);
  return verified instanceof Promise
    ? verified.then((one) => (runner.instance.undoLateChanges(), start(one)))
    : start(verified);
}

function startTask({ at, record }: Receiver, key: string, message: Message): void {
  const task: Message = { ...message, isStarted: true, retryMs: undefined, awaitsDeployMs: undefined };
  withdrawReport(record, message.id);
  record.mail.inbox.remove(key);
  record.keys.report(task, 'waiting');
  record.addTo(record.mail.tasks, Math.floor(at.env.systemTime()), encodeMessage(task));
}

function finish(actor: Receiver, key: string, message: Message, end: Failure): void {
  const { record } = actor;
  withdrawReport(record, message.id);
  record.touch();
  // With `too_old`, the key has been used, and only its result is gone.
  const isDone = hasReturned(end.outcome) || failureCodeOf(end.outcome) === 'too_old';
  const next = isDone ? null : onFailure(actor, message, end, true);
  if (next !== null) return holdUntil(actor, key, next, next.retryMs);
  record.mail.inbox.remove(key);
  unlistAsFailing(record, message);
}

/** Makes all later messages wait for this one. */
function holdUntil({ record }: Receiver, key: string, message: Message, retryMs: number): void {
  record.mail.inbox.replace(key, encodeMessage(message));
  record.notes.retryMs = retryMs;
  record.touch();
}
