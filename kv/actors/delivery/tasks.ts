/** Runs the messages to an actor's read-only methods, outside its turn. A task is a row until it has succeeded. */
import type { TimerHandle } from '../../../runtime/index.ts';
import type { SortKey } from '../../order.ts';
import type { ActorParts } from '../actor-parts.ts';
import { hasReturned, type Outcome } from '../messages.ts';
import { TASKS, type HeldMessage } from '../rows/ledger.ts';
import { holdUntilDue, onFailure } from './failures.ts';

type Task = HeldMessage & { readonly dueMs: number };

const RUNNING_MAX = 16;

export class Tasks {
  readonly #actor: ActorParts;
  readonly #running = new Set<SortKey>();
  #isLoading = false;
  #timer: TimerHandle | null = null;

  constructor(actor: ActorParts) {
    this.#actor = actor;
  }

  get isBusy(): boolean {
    return this.#running.size > 0;
  }

  /** Must be called in the actor's turn. */
  add(task: Task): void {
    const { ledger, notes } = this.#actor.record;
    TASKS.set(ledger, [task.dueMs, task.id], task);
    notes.tasks = (notes.tasks ?? 0) + 1;
    notes.tasksMs = Math.min(notes.tasksMs ?? Infinity, task.dueMs);
  }

  /** Must be called whenever a task may have become due. */
  resume(): void {
    const actor = this.#actor;
    if (this.#isLoading || actor.isRetiring) return;
    this.#isLoading = true;
    actor.track(actor.perform(() => this.#startDue()).then(() => actor.whenDurable()));
  }

  async #startDue(): Promise<void> {
    const actor = this.#actor;
    const { at, record } = actor;
    const rows = await TASKS.list(record.ledger, RUNNING_MAX + 1);
    const [nowMs, firstMs] = [at.env.systemTime(), rows[0]?.[1].dueMs];
    this.#isLoading = false;
    this.#timer?.cancel();
    if (firstMs !== record.notes.tasksMs) record.touch(nowMs);
    if (firstMs === undefined) delete record.notes.tasksMs;
    else record.notes.tasksMs = firstMs;
    for (const [key, task] of rows) {
      if (this.#running.has(key) || this.#running.size === RUNNING_MAX) continue;
      // While another task runs, the wake-up is only for a crash.
      if (task.dueMs > nowMs)
        return void (this.#timer = at.env.setTimer(task.dueMs - nowMs, () => this.resume(), true));
      this.#running.add(key);
      this.#run(key, task).catch((error: unknown) => actor.onBackgroundError(error));
    }
  }

  async #run(key: SortKey, task: Task): Promise<void> {
    const actor = this.#actor;
    const isReadOnly = actor.definition.readOnly.has(task.method);
    const outcome = isReadOnly
      ? await actor.host.taskSlots.run(() => actor.readers.run(actor.runner.invocationOf(task)))
      : null;
    await actor.perform(() => this.#finish(key, task, outcome));
    this.resume();
    actor.deliverer.resume();
  }

  /** Without an outcome, this version of the class runs the method in the actor's turn. */
  #finish(key: SortKey, task: Task, outcome: Outcome | null): void {
    const actor = this.#actor;
    const { at, record } = actor;
    const { notes } = record;
    this.#running.delete(key);
    record.ledger.set(key, null);
    if (notes.tasks === 1) delete notes.tasks;
    else notes.tasks = (notes.tasks as number) - 1;
    record.touch(at.env.systemTime());
    if (outcome === null) return holdUntilDue(record, task, 0);
    const next = hasReturned(outcome) ? null : onFailure(actor, task, outcome, false);
    if (next !== null) this.add(next);
  }
}
