/** Runs the messages to an actor's read-only methods, outside its turn. A task is a row until it has succeeded. */
import type { TimerHandle } from '../../../runtime/index.ts';
import { runReader, type ReadActor } from '../calls/readers.ts';
import { encodeMessage, messageIn, type Message } from '../message.ts';
import { hasReturned, type Outcome } from '../outcome.ts';
import type { Queued } from '../storage/row-queue.ts';
import type { Receiver } from './deliverer.ts';
import { onFailure } from './failures.ts';
import { crashOutcome } from './quarantine.ts';

interface Running {
  readonly id: string;
  readonly discarded: AbortController;
}

const RUNNING_MAX = 16;

export class Tasks {
  readonly #actor: Receiver & ReadActor;
  readonly #onDue: () => void;
  /** By the key of the row. */
  readonly #running = new Map<string, Running>();
  #timer: TimerHandle | null = null;

  /** `onDue` is called when a task is due beside those that are running. */
  constructor(actor: Receiver & ReadActor, onDue: () => void) {
    this.#actor = actor;
    this.#onDue = onDue;
  }

  /** Whether the actor is in the schedule only because of tasks that are running. */
  get isBusy(): boolean {
    if (this.#running.size === 0) return false;
    if (this.#running.size === RUNNING_MAX) return true;
    const { at, record } = this.#actor;
    const next = this.#next;
    if (next === undefined) return record.mail.tasks.isLoaded;
    const delayMs = next.atMs - at.env.systemTime();
    this.#timer?.cancel();
    this.#timer = delayMs > 0 ? at.env.setTimer(delayMs, this.#onDue, true) : null;
    return delayMs > 0;
  }

  /** Runs one task, if one is due. It calls `onStarted` when the next may be started. */
  async runNext(onStarted: () => void): Promise<void> {
    const { at, record, quarantine, turns } = this.#actor;
    const { tasks } = record.mail;
    if (this.#next === undefined && !tasks.isLoaded) {
      await tasks.load();
      record.touch();
    }
    const row = this.#next;
    if (row === undefined || row.atMs > at.env.systemTime() || !quarantine.isOpen) return;
    const task = messageIn(row.value);
    const running: Running = { id: task.id, discarded: new AbortController() };
    const { signal } = running.discarded;
    this.#running.set(row.key, running);
    onStarted();
    const run = async (): Promise<void> => {
      const outcome = await this.#attempt(task, signal);
      await turns.perform(() => signal.aborted || this.#finish(row.key, task, outcome));
    };
    const runSuspect = async (): Promise<void> => {
      const crash = crashOutcome(task);
      if (crash !== null) return turns.perform(() => void (signal.aborted || this.#finish(row.key, task, crash)));
      if (signal.aborted || !quarantine.isOpen) return;
      tasks.replace(row.key, encodeMessage({ ...task, starts: (task.starts ?? 0) + 1 }));
      record.touch();
      await run();
      await record.whenDurable();
    };
    await (quarantine.suspects(task, row.atMs) ? quarantine.run(task, runSuspect) : run());
    this.#running.delete(row.key);
    this.#timer?.cancel();
  }

  /** Aborts a task whose row an operator has just removed, so that its end does not remove the row again. */
  onDiscarded(id: string): void {
    for (const running of this.#running.values()) if (running.id === id) running.discarded.abort();
  }

  get #next(): Queued | undefined {
    return this.#actor.record.mail.tasks.loaded.find(({ key }) => !this.#running.has(key));
  }

  /** Resolves to null if this version of the class runs the method in the actor's turn. */
  async #attempt(task: Message, signal: AbortSignal): Promise<Outcome | null> {
    const { definition, runner } = this.#actor;
    if (definition.readOnly.has(task.method)) return runReader(this.#actor, runner.invocationOf(task), signal);
    return runner.refusalOf(task.method);
  }

  #finish(key: string, task: Message, outcome: Outcome | null): void {
    const { record } = this.#actor;
    record.mail.tasks.remove(key);
    record.touch();
    if (outcome === null) return record.addToInbox(encodeMessage(task), task.sentMs);
    const next = hasReturned(outcome) ? null : onFailure(this.#actor, task, outcome, false);
    if (next !== null) record.addTo(record.mail.tasks, next.retryMs, encodeMessage(next));
  }
}
