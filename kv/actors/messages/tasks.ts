/** Runs the messages to an actor's read-only methods, outside its turn. A task is a row until it has succeeded. */
import type { TimerHandle } from '../../../runtime/index.ts';
import { runReader, type ReadActor } from '../calls/readers.ts';
import type { Permit } from '../limits/permits.ts';
import { encodeMessage, messageIn, type Message } from '../message.ts';
import { hasReturned, type Outcome } from '../outcome.ts';
import { permitFor, runOf, type Claim } from './claim.ts';
import { withdrawReport } from './decisions.ts';
import type { Receiver } from './deliverer.ts';
import { unlistAsFailing } from './failing.ts';
import { onFailure, type Failure } from './failures.ts';
import { crashOutcome } from './quarantine.ts';
import { TaskAttempt } from './task-attempt.ts';

interface Started {
  /** The key of its row. */
  readonly key: string;
  readonly task: Message;
  readonly permit: Permit | null;
  /** Aborts when someone else removes the row. */
  readonly removed: AbortSignal;
}

const RUNNING_MAX = 16;

export class Tasks {
  /** Those whose methods are running. */
  readonly attempts: Set<TaskAttempt> = new Set();
  readonly #actor: Receiver & ReadActor;
  readonly #onDue: () => void;
  readonly #running = new Map<string, AbortController>();
  #timer: TimerHandle | null = null;

  /** `onDue` is called when a task is due beside those that are running. */
  constructor(actor: Receiver & ReadActor, onDue: () => void) {
    this.#actor = actor;
    this.#onDue = onDue;
    actor.record.mail.running = this.#running;
  }

  /** The number of tasks that could start. With 0, the actor is in the schedule only for those that are running. */
  get dueCount(): number {
    const [{ at, record }, running] = [this.#actor, this.#running];
    const [{ tasks }, nowMs] = [record.mail, at.env.systemTime()];
    let count = 0;
    this.#timer?.cancel();
    for (const { key, atMs } of tasks.loaded) {
      if (running.has(key)) continue;
      if (count + running.size >= RUNNING_MAX) return count;
      if (atMs > nowMs && running.size > 0) {
        this.#timer = at.env.setTimer(atMs - nowMs, this.#onDue, true);
        return count;
      }
      count += 1;
    }
    return count > 0 ? count : Number(running.size === 0 || (!tasks.isLoaded && running.size < RUNNING_MAX));
  }

  /** Runs one task, if one is due. It calls `onTaken` when the next may be started. */
  async runNext(claim: Claim, onTaken: () => void): Promise<void> {
    const actor = this.#actor;
    const { at, record, quarantine } = actor;
    const { tasks } = record.mail;
    if (record.nextTask === undefined && !tasks.isLoaded) {
      await tasks.load();
      record.touch();
    }
    const row = record.nextTask;
    const mayStart = quarantine.isOpen && !record.isErasing && this.#running.size < RUNNING_MAX;
    if (row === undefined || row.atMs > at.env.systemTime() || !mayStart) return;
    const task = messageIn(row.value);
    const permit = permitFor(actor, claim, task, true);
    if (permit === undefined) return;
    const removal = new AbortController();
    const started: Started = { key: row.key, task, permit, removed: removal.signal };
    this.#running.set(row.key, removal);
    onTaken();
    await (quarantine.suspects(task, row.atMs)
      ? quarantine.run(task, () => this.#runSuspect(started))
      : this.#run(started, task.starts));
    this.#running.delete(row.key);
    this.#timer?.cancel();
  }

  async #runSuspect(started: Started): Promise<void> {
    const [{ record, quarantine }, { key, task, removed }] = [this.#actor, started];
    const [outcome, starts] = [crashOutcome(task), (task.starts ?? 0) + 1];
    if (outcome !== null) return this.#inTurn(started, () => this.#finish(key, task, { outcome, run: undefined }));
    if (removed.aborted || !quarantine.isOpen) return;
    record.mail.tasks.replace(key, encodeMessage({ ...task, starts }));
    record.touch();
    await record.whenDurable();
    await this.#run(started, starts);
    await record.whenDurable();
  }

  async #run(started: Started, starts: number | undefined): Promise<void> {
    const [actor, { key, task, permit, removed }] = [this.#actor, started];
    const { definition, record, runner } = actor;
    if (!definition.readOnly.has(task.method)) return this.#inTurn(started, () => this.#runAsMessage(started));
    const attempt = new TaskAttempt(actor, key, task, starts, removed);
    const run = runOf(actor, task, permit, attempt);
    this.attempts.add(attempt);
    const outcome = await runReader(actor, runner.invocationOf(task, run), attempt.signal);
    this.attempts.delete(attempt);
    permit?.release();
    return this.#inTurn(started, () => {
      if (hasReturned(outcome)) record.keys.complete(task, outcome);
      this.#finish(key, attempt.message, { outcome, run });
    });
  }

  /** For a method that this version of the class runs in the actor's turn, or that it lacks. */
  #runAsMessage({ key, task, permit }: Started): void | Promise<void> {
    const actor = this.#actor;
    const { record, runner, definition } = actor;
    const run = runOf(actor, task, permit);
    if (task.isReaction === true || !definition.methods.has(task.method))
      return runner.deliver(task, run, (outcome: Outcome) => this.#finish(key, task, { outcome, run }));
    withdrawReport(record, task.id);
    record.mail.tasks.remove(key);
    record.addToInbox(encodeMessage(task), task.sentMs);
  }

  #inTurn({ removed }: Started, work: () => void | Promise<void>): Promise<void> {
    return this.#actor.turns.perform(() => (removed.aborted ? undefined : work()));
  }

  #finish(key: string, task: Message, end: Failure): void {
    const { record } = this.#actor;
    withdrawReport(record, task.id);
    record.mail.tasks.remove(key);
    record.touch();
    const next = hasReturned(end.outcome) ? null : onFailure(this.#actor, task, end, false);
    if (next === null) unlistAsFailing(record, task);
    else record.addTo(record.mail.tasks, next.retryMs, encodeMessage(next));
  }
}
