/** One attempt of a task. Its events and its progress join the open commit at once, without the actor's turn. */
import { abortWith, onAbort } from '../../../runtime/internal.ts';
import type { StoreError } from '../../errors.ts';
import { labelOf } from '../address.ts';
import { actorError } from '../error-messages.ts';
import { appendEvents } from '../events/event-log.ts';
import { encodeMessage, type Message } from '../message.ts';
import { ITEM_BYTES, WRITTEN_BYTES_MAX, type RunningTask } from '../state/transaction.ts';
import type { Receiver } from './deliverer.ts';

export class TaskAttempt implements RunningTask {
  /** The task as its row has it, except for a start that the quarantine has recorded. */
  message: Message;
  /** A system time. */
  readonly startedMs: number;
  readonly #actor: Receiver;
  readonly #row: string;
  readonly #starts: number | undefined;
  readonly #ended = new AbortController();
  /** The bytes that it has written and that are not durable. */
  #bytes = 0;

  /** `removed` aborts when the row of the task is gone. */
  constructor(actor: Receiver, row: string, message: Message, starts: number | undefined, removed: AbortSignal) {
    this.#actor = actor;
    this.#row = row;
    this.message = message;
    this.startedMs = actor.at.env.systemTime();
    this.#starts = starts;
    abortWith(removed, this.#ended);
  }

  /** Aborts when the attempt has ended, or must end. */
  get signal(): AbortSignal {
    return this.#ended.signal;
  }

  get progress(): string | undefined {
    return this.message.progress;
  }

  emit(event: string): void {
    const { at, record, definition } = this.#actor;
    this.#write(event.length);
    appendEvents(record, [event], definition, at.env);
    record.touch();
  }

  saveProgress(progress: string): Promise<void> {
    const { record, shard } = this.#actor;
    this.#write(progress.length);
    this.message = { ...this.message, progress };
    record.mail.tasks.replace(this.#row, encodeMessage({ ...this.message, starts: this.#starts }));
    record.keys.report(this.message, 'running', undefined, this.#actor.hostPid);
    record.touch();
    const saved = new Promise<void>((resolve, reject) => {
      const unlisten = onAbort(this.#ended.signal, () => reject(this.#endedError()));
      // The task would otherwise hold up its whole shard until the shutdown aborts it. Here, it loses no work.
      record.rows.after(record.group, () => (shard.isStopping ? this.end() : (unlisten(), resolve())));
    });
    // A task need not await it, and an unhandled rejection would end the OS process.
    saved.catch(() => undefined);
    return saved;
  }

  end(): void {
    this.#ended.abort();
  }

  /** What the task writes without an `await` between commits together, so the group closes only afterward. */
  #write(size: number): void {
    const [{ at, record }, bytes] = [this.#actor, ITEM_BYTES + size];
    if (this.signal.aborted) throw this.#endedError();
    if (this.#bytes + bytes > WRITTEN_BYTES_MAX)
      throw actorError('actor_task_too_fast', 'not-applied', { call: this.#label, limit: WRITTEN_BYTES_MAX });
    this.#bytes += bytes;
    record.rows.after(record.rows.group, () => (this.#bytes -= bytes));
    at.env.defer(() => record.rows.endTransaction());
  }

  get #label(): string {
    return labelOf(this.#actor.definition.type, this.#actor.record.key, this.message.method);
  }

  #endedError(): StoreError {
    return actorError('actor_task_ended', 'not-applied', { call: this.#label });
  }
}
