/** The process of one active actor. It claims the actor, gives out its turns, and releases it when it is idle. */
import { Exit, tuple, type Pid } from '../../runtime/index.ts';
import { Fifo, FifoSet, innerOf, afterTurn, type LocalProcess } from '../../runtime/internal.ts';
import { asStoreError, type StoreError } from '../errors.ts';
import { decodeValue } from '../key.ts';
import { within } from '../waiting.ts';
import type { AbandonedHeads } from './abandoned.ts';
import { ActiveActor, type Turns } from './active-actor.ts';
import type { ActorHost } from './actor-parts.ts';
import type { Capacity, Resident } from './capacity.ts';
import type { Job } from './committer.ts';
import { cycleError, followProbe, type ProbedActor } from './cycles.ts';
import { timerBytes } from './encode-state.ts';
import { actorError } from './error-messages.ts';
import { ActivationInfo } from './inspection.ts';
import type { Notice } from './mail/courier.ts';
import {
  done,
  failed,
  labelOf,
  NOTICE,
  PROBE,
  refused,
  returned,
  WAKE,
  type ActorAnswer,
  type ActorCall,
  type Outcome,
} from './messages.ts';
import { Ownership } from './ownership.ts';
import type { ClassProfile } from './profile.ts';
import { ActorRecord } from './record.ts';
import { isRestoring } from './restoring.ts';
import type { Transaction } from './transaction.ts';

export interface ActivationHost extends ActorHost {
  readonly process: LocalProcess;
  readonly profile: ClassProfile;
  readonly capacity: Capacity;
  readonly abandoned: AbandonedHeads;
  /** The activations that have claimed their actors. */
  readonly claimants: Set<Activation>;
  onEnded(key: string, hasUnreadMail: boolean): void;
}

/** A turn that the activation has asked for itself. */
interface Chore {
  /** Returns a promise only if the work has to wait. */
  run(): unknown;
  reject(error: unknown): void;
}

/** How long a retiring activation continues with the calls that it had queued. The others go to its successor. */
const BACKLOG_MS = 1000;
/** How long a retiring activation waits for its work in the background. Its successor finishes the rest. */
const QUIET_MS = 250;
const IDLE = Symbol('idle');

export class Activation implements Resident, Turns, ProbedActor {
  /** True after the activation has answered its last call. */
  isReleasing = false;
  readonly key: string;
  readonly self: LocalProcess;
  readonly #host: ActivationHost;
  readonly #queue = new FifoSet<Job>();
  #chores: Fifo<Chore> | null = null;
  /** The calls that run outside the turns, with the promises of their replies. */
  #aside: Map<ActorCall, Promise<void>> | null = null;
  #claimed: ActiveActor | null = null;
  /**
   * Calls and chores alternate, so that neither starves the other. A chore that does not wait keeps the turn, because
   * a step of the deliverer can end with hundreds of chores that do nothing.
   */
  #isChoreNext = false;
  #isWaiting = false;
  /** Set when the activation retires: the number of queued calls that it may still start, and the deadline for that. */
  #backlog: { calls: number; readonly untilMs: number } | null = null;
  /** The answer to all calls if the actor cannot run here. */
  #redirect: ActorAnswer | null = null;

  constructor(host: ActivationHost, key: string) {
    const { at, process } = host;
    this.#host = host;
    this.key = key;
    this.self = at.find(
      at.spawn(() => this.#run().catch((error: unknown) => this.fail(error)), { link: true }, process),
    ) as LocalProcess;
    this.self.onEnd = () => this.#onEnd();
  }

  get pid(): Pid {
    return this.self.pid;
  }

  get label(): string {
    return labelOf(this.#host.type, this.key);
  }

  get running(): Transaction | null {
    return this.#claimed?.instance.transaction ?? null;
  }

  get isRetiring(): boolean {
    return this.#backlog !== null;
  }

  get isPinned(): boolean {
    const tasksMs = this.#claimed?.record.notes.tasksMs ?? Infinity;
    return (this.#aside?.size ?? 0) > 0 || tasksMs <= this.#host.at.env.systemTime();
  }

  perform<T>(work: () => T | Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const run = (): unknown => {
        const result = work();
        return result instanceof Promise ? result.then(resolve) : resolve(result);
      };
      if (this.isRetiring || !this.self.alive) throw (this.#claimed as ActiveActor).endedError();
      (this.#chores ??= new Fifo()).push({ run, reject });
      this.#resume();
    });
  }

  enqueue(call: ActorCall, deadlineMs: number): void {
    if (call.method === PROBE) return void this.#answerProbe(call);
    const isAside = this.#isAside(call);
    // A read-only method needs a turn only to open the actor.
    const refusal = isAside && this.#claimed?.instance.isOpen === true ? null : this.#refusalOf(call);
    if (refusal !== null) return this.#host.reply(call, refused(refusal));
    if (isAside) return this.#runAside(call);
    this.#queue.add({ call, deadlineMs, answer: null });
    this.#resume();
  }

  findQueued(matches: (call: ActorCall) => boolean): ActorCall | undefined {
    for (const { call } of this.#queue) if (matches(call)) return call;
    return undefined;
  }

  refuseQueued(call: ActorCall, error: StoreError): void {
    for (const job of this.#queue)
      if (job.call === call && this.#queue.delete(job)) this.#host.reply(call, refused(error));
  }

  /** Finishes the running call, releases the actor and exits. */
  retire(): void {
    this.#backlog ??= { calls: this.#queue.size, untilMs: this.#host.at.env.now() + BACKLOG_MS };
    this.#resume();
  }

  end(reason: unknown): void {
    innerOf(this.self).end(reason);
  }

  fail(error: unknown): undefined {
    this.end(tuple(Exit.shutdown, asStoreError(error).message));
  }

  reportSize(): void {
    const { record, instance } = this.#claimed as ActiveActor;
    const stateBytes = Math.max(instance.stateBytes, record.state?.length ?? 0);
    this.#host.capacity.onUsed(
      this,
      stateBytes,
      record.results.bytes + record.rows.bytes + record.ledger.bytes + timerBytes(record.timers),
    );
  }

  async #answerProbe(probe: ActorCall): Promise<void> {
    const cycle = await followProbe(this, probe.path ?? [], this.#host.at.env.systemTime());
    this.#host.reply(probe, done(cycle === null ? returned(PROBE, null) : failed(cycle)));
  }

  #refusalOf({ method, path = [] }: ActorCall): StoreError | null {
    const { type, profile } = this.#host;
    const callId = this.running?.callId;
    const start = path.findIndex((step) => step.callId === callId);
    if (start !== -1) return cycleError([...path.slice(start), { label: labelOf(type, this.key, method) }]);
    const limit = profile.definition.queueMax;
    if (this.#queue.size < limit || method === WAKE || method === NOTICE) return null;
    return actorError('actor_overloaded', 'not-applied', { actor: this.label, limit });
  }

  #resume(): void {
    if (this.#isWaiting) this.#host.at.send(this.#host.pid, this.self.pid, null);
    this.#isWaiting = false;
  }

  #isAside({ method }: ActorCall): boolean {
    return (
      !this.isRetiring && this.#claimed !== null && (method === NOTICE || this.#claimed.definition.readOnly.has(method))
    );
  }

  #runAside(call: ActorCall): void {
    const [actor, aside] = [this.#claimed as ActiveActor, (this.#aside ??= new Map())];
    const reply = async (): Promise<void> => {
      const outcome = await this.#outcomeAside(actor, call);
      if (!(await actor.committer.isOwner())) return this.end(Exit.shutdown);
      if (!aside.delete(call)) return;
      this.#host.reply(call, done(outcome));
      this.reportSize();
      this.#resume();
    };
    const onError = (error: unknown): void => {
      asStoreError(error);
      if (aside.delete(call)) this.#host.retry(call, false);
    };
    aside.set(call, reply().catch(onError));
  }

  #outcomeAside(actor: ActiveActor, call: ActorCall): Outcome | Promise<Outcome> {
    if (call.method !== NOTICE) return actor.readers.run(actor.runner.invocationOf(call));
    actor.deliverer.mailbox.onNotice(decodeValue(call.args) as Notice);
    actor.deliverer.resume();
    return returned(NOTICE, null);
  }

  async #run(): Promise<void> {
    const [self, host] = [this.self, this.#host];
    const { profile } = host;
    // A claim writes the head, and a restore refuses a store that has one.
    if (host.claimants.size === 0 && ((await isRestoring(host.at)) || !self.alive)) return;
    const ownership = new Ownership(host, this.key);
    const record = await ownership.claim(profile.definition.stateVersion);
    if (!(record instanceof ActorRecord)) return void (this.#redirect = record);
    if (!self.alive) return;
    host.claimants.add(this);
    if (record.isEmpty) host.abandoned.onEmptyHead();
    const actor = (this.#claimed = new ActiveActor(host, this, profile, ownership, record));
    const { committer, instance } = actor;
    innerOf(self).becomeServer(new ActivationInfo(host.pid, instance));
    this.reportSize();
    for (const job of this.#queue) if (this.#isAside(job.call) && this.#queue.delete(job)) this.#runAside(job.call);
    while (self.alive) {
      const { stateBytes } = instance;
      const turn = this.#startTurn(actor);
      if (turn !== IDLE) {
        if (turn instanceof Promise) await turn;
        if (instance.stateBytes > 2 * stateBytes) this.reportSize();
        if (committer.isFull) await committer.flushing?.then(() => afterTurn(host.at.env));
        else if (!(turn instanceof Promise)) continue;
      } else if (this.#backlog !== null) {
        return this.#release(actor);
      } else {
        this.#isWaiting = true;
        const woken = await self.receive({ timeoutMs: profile.definition.idleMs, otherwise: IDLE });
        if (woken === IDLE && !actor.isBusy && (this.#aside?.size ?? 0) === 0) {
          actor.record.applyDeletions();
          this.retire();
        }
        this.#isWaiting = false;
      }
      // Other code has run since the last call.
      if (this.#queue.size > 0 || this.#chores?.first !== undefined) instance.undoLateChanges();
    }
  }

  /** Returns a promise if the turn has to wait, and `IDLE` if there is no work. */
  #startTurn(actor: ActiveActor): unknown {
    const { committer } = actor;
    const hasChore = this.#chores?.first !== undefined && !this.isRetiring;
    const job = hasChore && this.#isChoreNext ? undefined : this.#nextJob();
    this.#isChoreNext = job !== undefined;
    if (job !== undefined) {
      committer.start(job);
      const answer = actor.answer(job.call);
      return answer instanceof Promise
        ? answer.then((one) => committer.finish(job, one))
        : committer.finish(job, answer);
    }
    const chore = this.#chores?.first;
    if (chore === undefined || !hasChore) return IDLE;
    // It stays in the queue while it runs, so that it is rejected if the activation ends.
    const result = chore.run();
    const finish = (): void => void this.#chores?.shift();
    this.#isChoreNext = !(result instanceof Promise);
    return result instanceof Promise ? result.then(finish) : finish();
  }

  async #release(actor: ActiveActor): Promise<void> {
    const { committer, instance } = actor;
    this.#rejectChores(actor);
    if (this.#aside !== null && this.#aside.size > 0) await this.#awaitReads(Promise.all(this.#aside.values()));
    instance.undoLateChanges();
    instance.storeRandomValues(true);
    await committer.whenDurable(true);
    await committer.flushing;
    this.isReleasing = true;
    if (actor.hasChores) await within(actor.whenQuiet(), this.#host.at.env, QUIET_MS);
    instance.undoLateChanges();
    if (this.self.alive) await actor.release();
  }

  /** A slow read-only call must not hold up other calls. If it is cut off, its caller sends it to the successor. */
  async #awaitReads(replies: Promise<unknown>): Promise<void> {
    while ((await within(replies, this.#host.at.env, BACKLOG_MS)) === null) if (this.#queue.size > 0) return;
  }

  #rejectChores(actor: ActiveActor): void {
    for (let chore; (chore = this.#chores?.shift()) !== undefined;) chore.reject(actor.endedError());
  }

  #nextJob(): Job | undefined {
    const nowMs = this.#host.at.env.now();
    const backlog = this.#backlog;
    while (this.#queue.size > 0 && (backlog === null || (backlog.calls-- > 0 && nowMs < backlog.untilMs))) {
      const job = this.#queue.first as Job;
      this.#queue.delete(job);
      if (nowMs < job.deadlineMs && job.call.method !== NOTICE) return job;
      this.#host.retry(job.call, false);
    }
    return undefined;
  }

  #onEnd(): void {
    const [host, redirect] = [this.#host, this.#redirect];
    host.claimants.delete(this);
    host.onEnded(this.key, this.#claimed?.hasUnreadMail === true);
    this.#claimed?.committer.onEnd();
    if (this.#claimed !== null) this.#rejectChores(this.#claimed);
    for (const call of this.#aside?.keys() ?? []) host.retry(call, false);
    this.#aside?.clear();
    for (const { call } of this.#queue) {
      if (redirect === null) host.retry(call, false);
      else host.reply(call, redirect);
    }
    this.#queue.clear();
    host.capacity.onEnded(this);
  }
}
