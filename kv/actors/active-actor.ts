/** The parts of an activation that exist once it has claimed its actor. Those that few actors need are created late. */
import { innerOf, type LocalProcess, type Scheduler } from '../../runtime/internal.ts';
import { log } from '../coordination/log-messages.ts';
import { ignoreStoreError } from '../coordination/retry.ts';
import { decodeValue } from '../key.ts';
import type { ActorHost, ActorParts } from './actor-parts.ts';
import type { Address } from './addresses.ts';
import { channelAt } from './channels.ts';
import { Committer, type WrittenActor } from './committer.ts';
import { actorError } from './error-messages.ts';
import { removeExpired } from './expiry.ts';
import { ActorInstance } from './instance.ts';
import type { Courier } from './mail/courier.ts';
import { Deliverer } from './delivery/deliverer.ts';
import { Outbox, type Sender } from './mail/outbox.ts';
import { Tasks } from './delivery/tasks.ts';
import { done, labelOf, REPAIR, returned, WAKE } from './messages.ts';
import type { ActorAnswer, ActorCall } from './messages.ts';
import type { Definition } from './options.ts';
import type { Ownership } from './ownership.ts';
import type { ClassProfile } from './profile.ts';
import { Readers } from './readers.ts';
import { sweepMsOf, type ActorRecord } from './record.ts';
import { Collector, sweepAgain, sweepUncommitted } from './collector.ts';
import { planRepair, type Repair } from './repair.ts';
import { Runner } from './runner.ts';
import { writeRecord } from './writer.ts';

/** What the parts need from the process of the activation. */
export interface Turns
  extends Pick<WrittenActor, 'fail' | 'reportSize'>, Pick<ActorParts, 'key' | 'isRetiring' | 'perform'> {
  readonly self: LocalProcess;
}

export class ActiveActor implements WrittenActor, Sender, ActorParts {
  readonly host: ActorHost;
  readonly ownership: Ownership;
  readonly record: ActorRecord;
  readonly committer: Committer;
  readonly instance: ActorInstance;
  readonly runner: Runner;
  readonly swept: Promise<void> | null = null;
  readonly #turns: Turns;
  #tracked: Set<Promise<unknown>> | null = null;
  #outbox: Outbox | null = null;
  #deliverer: Deliverer | null = null;
  #tasks: Tasks | null = null;
  #readers: Readers | null = null;
  #collector: Collector | null = null;
  #isExpiring = false;
  #hasLeftWork = false;
  #isSweeping = false;

  constructor(host: ActorHost, turns: Turns, profile: ClassProfile, ownership: Ownership, record: ActorRecord) {
    this.host = host;
    this.#turns = turns;
    this.ownership = ownership;
    this.record = record;
    this.committer = new Committer(host, this, record);
    this.instance = new ActorInstance(turns.self, this.committer, profile, turns.key, record);
    this.runner = new Runner(turns.self, this.instance, record, this.committer);
    if (ownership.isTakenOver) this.track((this.swept = sweepUncommitted(this)));
    for (const [action, by] of record.notes.repairs ?? [])
      log(host.at, { code: 'actor_repaired', actor: this.label, action, by });
    delete record.notes.repairs;
    // After a restore, the host may not have listed the wake-ups yet.
    host.wakeups.replace([], this, record.notes.wakeup);
    if (record.taken.size > 0) this.#deliverer = new Deliverer(this);
    if (record.notes.choresMs === undefined) return;
    this.outbox.resume();
    this.collector.collect();
  }

  get at(): Scheduler {
    return this.host.at;
  }

  get type(): string {
    return this.host.type;
  }

  get key(): string {
    return this.#turns.key;
  }

  get label(): string {
    return labelOf(this.type, this.key);
  }

  get definition(): Definition {
    return this.instance.profile.definition;
  }

  get signal(): AbortSignal {
    return this.#turns.self.signal;
  }

  get isRetiring(): boolean {
    return this.#turns.isRetiring || this.hasEnded;
  }

  get hasEnded(): boolean {
    return !this.#turns.self.alive;
  }

  get hasChores(): boolean {
    return (this.#tracked?.size ?? 0) > 0 || this.#hasLeftWork;
  }

  get isBusy(): boolean {
    return (this.#tracked?.size ?? 0) > 0 || this.#tasks?.isBusy === true;
  }

  /** Whether the mailbox may have entries that no sender is going to announce again. */
  get hasUnreadMail(): boolean {
    return this.#deliverer?.hasLeftovers === true;
  }

  get outbox(): Outbox {
    return (this.#outbox ??= new Outbox(this));
  }

  get deliverer(): Deliverer {
    return (this.#deliverer ??= new Deliverer(this));
  }

  get tasks(): Tasks {
    return (this.#tasks ??= new Tasks(this));
  }

  get readers(): Readers {
    return (this.#readers ??= new Readers(this));
  }

  get collector(): Collector {
    return (this.#collector ??= new Collector(this));
  }

  /** Must be called in the actor's turn. Returns a promise only if the call has to wait. */
  answer(call: ActorCall): ActorAnswer | Promise<ActorAnswer> {
    const { method } = call;
    if (method === WAKE) return this.#wake(call);
    if (method === REPAIR) return this.#repair(call);
    return this.definition.readOnly.has(method) ? this.#readInTurn(call) : this.runner.answer(call);
  }

  perform<T>(work: () => T | Promise<T>): Promise<T> {
    return this.#turns.perform(work);
  }

  async whenDurable(): Promise<void> {
    await this.committer.whenDurable(true);
    if (this.hasEnded) throw this.endedError();
  }

  async commit(): Promise<void> {
    await this.perform(() => (this.record.isChanged = true));
    await this.whenDurable();
  }

  write(): Promise<void> {
    return writeRecord(this, false);
  }

  /** Lets any host claim the actor. The record must be durable. */
  async release(): Promise<void> {
    await this.swept;
    this.#deliverer?.tidy();
    await writeRecord(this, true);
  }

  track(work: Promise<unknown>): void {
    const tracked = (this.#tracked ??= new Set());
    const ended: Promise<unknown> = work.then(
      () => tracked.delete(ended),
      (error: unknown) => this.onBackgroundError(error),
    );
    tracked.add(ended);
  }

  /** A retiring activation refuses turns, and must still finish its running call. Its successor repeats the work. */
  onBackgroundError(error: unknown): void {
    this.#hasLeftWork = true;
    if (this.#turns.isRetiring) ignoreStoreError(error);
    else this.fail(error);
  }

  /** Resolves when the work in the background has ended, including the work that it starts. */
  async whenQuiet(): Promise<void> {
    for (const work of this.#tracked ?? []) await work;
  }

  readsEnded(): Promise<unknown> | undefined {
    return this.#readers?.ended();
  }

  resumeTasks(): void {
    if ((this.record.notes.tasksMs ?? Infinity) <= this.at.env.systemTime()) this.tasks.resume();
  }

  courierFor(type: string): Courier {
    return channelAt(this.at, type).courier;
  }

  wakeSender({ type, key }: Address): void {
    const { caller } = channelAt(this.at, type);
    caller.call({ key, method: WAKE, args: '' }, this.definition.timeoutMs).catch(ignoreStoreError);
  }

  endedError(): Error {
    return actorError('actor_not_durable', 'not-applied', { actor: this.label });
  }

  end(reason: unknown): void {
    innerOf(this.#turns.self).end(reason);
  }

  fail(error: unknown): undefined {
    return this.#turns.fail(error);
  }

  reportSize(): void {
    this.#turns.reportSize();
  }

  /** The argument of a wake-up is its register, which the next write replaces. */
  async #wake({ args }: ActorCall): Promise<ActorAnswer> {
    const { record } = this;
    await this.runner.runTimers();
    const { choresMs = Infinity, expiresMs = Infinity, retryMs, delayedMs } = record.notes;
    const nowMs = this.at.env.systemTime();
    record.fired = [...(record.fired ?? []), ...(args === '' ? [] : [args])];
    record.isChanged = true;
    record.mustSpillDeletions ||= choresMs <= nowMs;
    if ((retryMs ?? delayedMs) !== undefined) {
      // Other messages may have been announced to a former activation, or to none.
      this.deliverer.mailbox.onNotice([[], []]);
      this.deliverer.resume();
    }
    this.resumeTasks();
    if (expiresMs <= nowMs && !this.#isExpiring) {
      this.#isExpiring = true;
      this.track(removeExpired(this).then(() => (this.#isExpiring = false)));
    }
    if ((sweepMsOf(record.notes) ?? Infinity) <= nowMs && !this.#isSweeping) {
      this.#isSweeping = true;
      this.track(sweepAgain(this).then(() => (this.#isSweeping = false)));
    }
    return done(returned(WAKE, null));
  }

  /** A retiring activation starts nothing beside its turns. */
  async #readInTurn(call: ActorCall): Promise<ActorAnswer> {
    const invocation = this.runner.invocationOf(call);
    return done((await this.runner.open(invocation)) ?? (await this.readers.run(invocation)));
  }

  #repair(call: ActorCall): ActorAnswer | Promise<ActorAnswer> {
    return this.runner.once(call, async (finish) => {
      const [repair] = decodeValue(call.args) as [Repair];
      const { kind, by } = repair;
      const apply = await planRepair(this.record, repair);
      if (apply === null) return finish(returned(REPAIR, false));
      apply();
      this.record.touch(this.at.env.systemTime());
      if (kind === 'replace' || kind === 'destroy') this.instance.close();
      this.deliverer.mailbox.onNotice([[], []]);
      this.deliverer.resume();
      if (by !== undefined) log(this.at, { code: 'actor_repaired', actor: this.label, action: kind, by });
      return finish(returned(REPAIR, true));
    });
  }
}
