/** Runs the messages of one activation in order: first one that has failed, then the delayed ones and the mailbox. */
import { Fifo } from '../../../runtime/internal.ts';
import type { ActorParts } from '../actor-parts.ts';
import { failureCodeOf, hasReturned, type Outcome } from '../messages.ts';
import { DELAYED, RETRY } from '../rows/ledger.ts';
import { holdForRetry, holdUntilDue, onFailure, takeRetry } from './failures.ts';
import { Mailbox, type Delivery } from '../mail/mailbox.ts';

const DELAYED_AT_ONCE = 64;
const MESSAGES_PER_STEP = 512;
/** An actor gives up its slot after this time, so that a backlog does not keep other actors waiting. */
const STEP_MS = 100;
/** With this many unfinished tasks, further messages stay in the mailbox, where they count as backlog. */
const TASKS_MAX = 1000;

export class Deliverer {
  readonly mailbox: Mailbox;
  readonly #actor: ActorParts;
  /** The messages that have been read. Only this activation can take them, so they stay valid. */
  readonly #pending = new Fifo<Delivery>();
  #pendingCount = 0;
  #isRunning = false;

  constructor(actor: ActorParts) {
    this.#actor = actor;
    this.mailbox = new Mailbox(actor);
    this.mailbox.deleteFinished();
  }

  /** Whether messages may be left for the next activation. */
  get hasLeftovers(): boolean {
    const { isBlocked, retryMs } = this.#actor.record.notes;
    return (
      isBlocked === undefined &&
      retryMs === undefined &&
      (this.#isRunning || this.#pendingCount > 0 || this.mailbox.hasWork)
    );
  }

  /** Must be called whenever a message may have become ready. */
  resume(): void {
    if (!this.#isRunning && this.#hasWork) this.#actor.track(this.#run());
  }

  /** Lets the record forget the entries that have been deleted. */
  tidy(): void {
    if (!this.#isRunning) this.mailbox.forgetDeleted();
  }

  get #isStalled(): boolean {
    const { notes } = this.#actor.record;
    return notes.isBlocked === true || (notes.tasks ?? 0) >= TASKS_MAX || this.#actor.isRetiring;
  }

  get #hasWork(): boolean {
    const { retryMs, delayedMs = Infinity } = this.#actor.record.notes;
    const nowMs = this.#actor.at.env.systemTime();
    if (this.#isStalled) return false;
    return retryMs === undefined
      ? this.#pendingCount > 0 || delayedMs <= nowMs || this.mailbox.hasWork
      : retryMs <= nowMs;
  }

  async #run(): Promise<void> {
    const actor = this.#actor;
    this.#isRunning = true;
    while (this.#hasWork) {
      // A slot must not be held while a slow call has the turn.
      if (actor.instance.transaction !== null) await actor.perform(() => undefined);
      await actor.host.slots.run(() => this.#step());
      await actor.whenDurable();
      this.mailbox.deleteFinished();
      actor.resumeTasks();
    }
    this.#isRunning = false;
  }

  /** Each message is a turn of its own, so calls and messages alternate. */
  async #step(): Promise<void> {
    const actor = this.#actor;
    const { at, record } = actor;
    if (!this.#hasWork) return;
    if (record.notes.retryMs !== undefined) return actor.perform(() => this.#retry());
    if (this.#pendingCount === 0) await this.#read();
    const untilMs = at.env.now() + STEP_MS;
    let isFirst = true;
    const deliverNext = (): void | Promise<void> => {
      if (this.#isStalled || record.notes.retryMs !== undefined || (!isFirst && at.env.now() > untilMs)) return;
      isFirst = false;
      this.#pendingCount -= 1;
      return this.#deliver(this.#pending.shift() as Delivery);
    };
    const length = Math.min(this.#pendingCount, MESSAGES_PER_STEP);
    await Promise.all(Array.from({ length }, () => actor.perform(deliverNext)));
  }

  /** A delayed message waits for the mail that was sent before its due time, because that mail may be due earlier. */
  async #read(): Promise<void> {
    const [actor, { mailbox }] = [this.#actor, this];
    const nowMs = actor.at.env.systemTime();
    const mail = mailbox.hasWork ? await mailbox.next() : [];
    const untilMs = Math.min(nowMs, mail[0]?.message.sentMs ?? (mailbox.hasWork ? -Infinity : nowMs));
    const isDue = (actor.record.notes.delayedMs ?? Infinity) <= untilMs;
    const delayed = isDue ? await actor.perform(() => this.#readDelayed(untilMs)) : [];
    for (const delivery of delayed.concat(mail)) {
      this.#pending.push(delivery);
      this.#pendingCount += 1;
    }
  }

  async #readDelayed(untilMs: number): Promise<Delivery[]> {
    const { at, record } = this.#actor;
    const { ledger, notes } = record;
    const rows = await DELAYED.list(ledger, DELAYED_AT_ONCE);
    const due = rows.filter(([, { dueMs }]) => dueMs <= untilMs);
    if (rows[0] === undefined) delete notes.delayedMs;
    else notes.delayedMs = rows[0][1].dueMs;
    if (due.length === 0) record.touch(at.env.systemTime());
    return due.map(([key, { dueMs: _dueMs, ...message }]) => ({ message, take: () => ledger.set(key, null) }));
  }

  async #retry(): Promise<void> {
    const { record } = this.#actor;
    const message = await RETRY.get(record.ledger, 0);
    // An operator may have discarded it meanwhile.
    if (message !== null) return this.#deliver({ message, take: () => takeRetry(record) });
  }

  #deliver(delivery: Delivery): void | Promise<void> {
    const actor = this.#actor;
    const { at, record } = actor;
    const { message } = delivery;
    const finish = (outcome: Outcome | null): void => {
      delivery.take();
      record.touch(at.env.systemTime());
      // With `too_old`, the key has been used, and only its result is gone.
      if (outcome === null || hasReturned(outcome) || failureCodeOf(outcome) === 'too_old') return;
      const next = onFailure(actor, message, outcome, true);
      if (next !== null) holdForRetry(record, next);
    };
    const { dueMs } = message;
    if (dueMs !== undefined) return (holdUntilDue(record, { ...message, sentMs: dueMs }, dueMs), finish(null));
    if (!actor.definition.readOnly.has(message.method)) return actor.runner.deliver(message, finish);
    const start = (): void => actor.tasks.add({ ...message, isStarted: true, dueMs: Math.floor(at.env.systemTime()) });
    return actor.runner.deliver(message, finish, start);
  }
}
