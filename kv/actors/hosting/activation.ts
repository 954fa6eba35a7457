/** An actor in memory: its record, its queue of calls, and the parts that few actors need, which are created late. */
import { Exit, type Pid, type Self } from '../../../runtime/index.ts';
import type { LocalProcess, Scheduler, Timer } from '../../../runtime/internal.ts';
import type { StoreError } from '../../errors.ts';
import { labelOf } from '../address.ts';
import { PROBE, refused, REPAIR, RETRY, type ActorAnswer, type ActorCall } from '../call.ts';
import { cycleError, followProbe, type ProbedActor } from '../calls/cycles.ts';
import { runReader } from '../calls/readers.ts';
import { Runner } from '../calls/runner.ts';
import { Turns, type TurnTaker } from '../calls/turns.ts';
import type { Capacity, Resident } from '../capacity.ts';
import { channelAt } from '../client/channel.ts';
import { createMethodSender } from '../client/send.ts';
import { actorError } from '../error-messages.ts';
import type { Outgoing } from '../message.ts';
import type { Quarantine } from '../messages/quarantine.ts';
import { Tasks } from '../messages/tasks.ts';
import type { Definition } from '../definition.ts';
import { failed, returned } from '../outcome.ts';
import { Storage } from '../rows/storage.ts';
import { timerBytes } from '../state/encode-state.ts';
import { ActorInstance } from '../state/instance.ts';
import type { ClassProfile } from '../state/profile.ts';
import type { Transaction } from '../state/transaction.ts';
import type { ActorRecord } from '../storage/record.ts';
import type { HostedShard } from './hosted-shard.ts';
import { ActivationInfo } from './inspection.ts';
import { erase, repairIn, repairWithoutTurn, runRepair, type RepairedActor } from './run-repair.ts';

export interface ActivationHost {
  readonly at: Scheduler;
  readonly process: LocalProcess;
  readonly profile: ClassProfile;
  readonly capacity: Capacity;
  send(outgoing: Outgoing): void;
  /** Returns whether actors must wait for a commit. If so, it resumes the turns afterward. */
  holdsBack(turns: Turns): boolean;
  /** The calls that have arrived together then run without other code between them, which saves checking the state. */
  resumeSoon(turns: Turns): void;
  onTaskDue(): void;
  /** Resolves when the messages in its outbox so far are stored. */
  whenSent(): Promise<void>;
  onEnded(activation: Activation): void;
}

const SMALL_ANSWER_BYTES = 1024;

export class Activation implements Resident, TurnTaker, ProbedActor, RepairedActor {
  readonly at: Scheduler;
  readonly record: ActorRecord;
  readonly shard: HostedShard;
  readonly turns: Turns = new Turns(this);
  readonly #host: ActivationHost;
  #runner: Runner | null = null;
  #storage: Storage | null = null;
  #tasks: Tasks | null = null;
  #lastRepair: Promise<void> | null = null;
  /** The number of promises in `track`, and the names in `runOnce`. */
  #tracked = 0;
  #names: Set<string> | null = null;
  #usedAtMs: number;
  #idle: Timer | null = null;
  #status: 'staying' | 'retiring' | 'ended' = 'staying';

  constructor(host: ActivationHost, shard: HostedShard, record: ActorRecord) {
    this.#host = host;
    this.at = host.at;
    this.shard = shard;
    this.record = record;
    this.#usedAtMs = host.at.env.now();
    this.#retireWhenIdle();
  }

  get definition(): Definition {
    return (this.#runner?.instance.profile ?? this.#host.profile).definition;
  }

  get hostDefinition(): Definition {
    return this.#host.profile.definition;
  }

  get hostPid(): Pid {
    return this.#host.process.pid;
  }

  get quarantine(): Quarantine {
    return this.shard.quarantine;
  }

  /** The actor gets a new object and a new process when its process has been killed. */
  get runner(): Runner {
    return this.#runner?.self.alive === true ? this.#runner : (this.#runner = this.#createRunner());
  }

  get pid(): Pid | null {
    return this.#runner?.self.alive === true ? this.#runner.self.pid : null;
  }

  get storage(): Storage {
    return (this.#storage ??= new Storage(this.record));
  }

  get tasks(): Tasks {
    return (this.#tasks ??= new Tasks(this, () => this.#host.onTaskDue()));
  }

  get running(): Transaction | null {
    return this.#runner?.instance.transaction ?? null;
  }

  get isPinned(): boolean {
    return (this.#storage?.snapshots.size ?? 0) > 0;
  }

  enqueue(call: ActorCall): void {
    const { method } = call;
    if (method === PROBE) return void this.#answerProbe(call);
    const isReader = this.definition.readOnly.has(method);
    // A read-only method needs a turn only to open the actor.
    const refusal = isReader && this.runner.instance.isOpen ? null : this.#refusalOf(call);
    if (refusal !== null) return call.reply(refused(refusal));
    if (isReader) return this.track(this.#read(call));
    // An erasure waits for the running call, which may wait for another repair.
    if (method === REPAIR && repairIn(call).kind === 'erase') return this.track(this.#repairSoon(call));
    if (method === REPAIR)
      return this.track((this.#lastRepair = Promise.resolve(this.#lastRepair).then(() => this.#repairSoon(call))));
    if (call.idempotencyKey !== undefined) this.record.keys.prefetch(call);
    this.#queue(call);
  }

  /** Continues an erasure that another activation has begun. It must be called before the first use. */
  continueErasure(): void {
    if (this.record.isErasing) this.track(erase(this));
  }

  whenSent(): Promise<unknown> {
    return Promise.all([
      this.#host.whenSent(),
      channelAt(this.at, this.definition.type).sender.whenSent(this.record.key),
    ]);
  }

  findQueued(matches: (call: ActorCall) => boolean): ActorCall | undefined {
    for (const call of this.turns.calls) if (matches(call)) return call;
    return undefined;
  }

  refuseQueued(call: ActorCall, error: StoreError): void {
    if (this.turns.calls.delete(call)) call.reply(refused(error));
  }

  /** The actor stays in memory, and its shard stays on this host, until the work has ended. */
  track(work: Promise<unknown>): void {
    this.#tracked += 1;
    this.shard.track(work, this.#onTrackedEnd);
  }

  runOnce(name: string, work: () => Promise<void>): void {
    const names = (this.#names ??= new Set());
    if (!names.has(name)) this.track((names.add(name), work().then(() => names.delete(name))));
  }

  /** Rolls back the methods that are running. */
  cancel(): void {
    if (this.#tracked > 0) this.#runner?.cancel();
  }

  /** Leaves memory as soon as nothing is left to do. */
  retire(): void {
    if (this.#status === 'staying') this.#status = 'retiring';
    this.#endIfRetired();
  }

  /** Leaves memory at once. Nothing may be running, unless the host has ended. */
  end(): void {
    this.#status = 'ended';
    if (this.#idle !== null) this.at.timers.drop(this.#idle);
    this.#runner?.end(Exit.normal);
    for (const call of this.turns.calls) call.reply(RETRY);
    this.turns.calls.clear();
    this.#host.onEnded(this);
  }

  /** Stores what the next activation would not arrive at. It must precede a planned `end`. */
  prepareEnd(): void {
    if (this.pid === null) return;
    this.runner.instance.undoLateChanges();
    this.runner.instance.storeRandomValues(true);
  }

  mayStart({ path }: ActorCall): boolean {
    return this.shard.status === 'serving' || path !== undefined;
  }

  mustWait(): boolean {
    return this.#status === 'ended' || this.#host.holdsBack(this.turns);
  }

  beforeTurns(): void {
    if (this.pid !== null) this.runner.instance.undoLateChanges();
  }

  afterTurn(): void {
    this.record.rows.endTransaction();
  }

  answer(call: ActorCall): unknown {
    if (call.deadlineMs <= (this.#usedAtMs = this.at.env.now())) return call.reply(RETRY);
    const answer = call.method === REPAIR ? runRepair(this, call) : this.runner.answer(call);
    return answer instanceof Promise ? answer.then((one) => this.#reply(call, one)) : this.#reply(call, answer);
  }

  onRest(): void {
    if (this.#status === 'ended') return;
    const { record } = this;
    const stateBytes = Math.max(this.#runner?.instance.stateBytes ?? 0, record.state?.length ?? 0);
    this.#host.capacity.onUsed(this, stateBytes, record.bytes + timerBytes(record.timers));
    this.#endIfRetired();
  }

  readonly #onTrackedEnd = (): void => {
    this.#tracked -= 1;
    this.#usedAtMs = this.at.env.now();
    this.onRest();
  };

  /** No reply reveals a change that is not durable. */
  #reply(call: ActorCall, answer: ActorAnswer): void {
    const { record } = this;
    // Large answers fill a group like rows do, so that turns pause until the answers have been sent.
    if (typeof answer === 'string' && answer.length > SMALL_ANSWER_BYTES) record.rows.reserve(answer.length);
    record.rows.after(record.group, () => call.reply(answer));
  }

  async #read(call: ActorCall): Promise<void> {
    const { runner } = this;
    const outcome = await runReader(this, runner.invocationOf(call));
    call.reply(!runner.self.alive && outcome === runner.interrupted() ? RETRY : outcome);
  }

  async #answerProbe(probe: ActorCall): Promise<void> {
    const cycle = await followProbe(this, probe.path ?? [], this.at.env.systemTime());
    probe.reply(cycle === null ? returned(PROBE, null) : failed(cycle));
  }

  #refusalOf(call: ActorCall): StoreError | null {
    const { key, method, path } = call;
    // These need no turn, so a method may decide about a message of its own actor.
    if (method === REPAIR && ['cancel', 'discard', 'retry'].includes(repairIn(call).kind)) return null;
    const { type, queueMax: limit } = this.definition;
    const start = path?.findIndex((step) => step.callId === this.running?.callId) ?? -1;
    if (path !== undefined && start !== -1)
      return cycleError([...path.slice(start), { label: labelOf(type, key, method) }]);
    if (this.turns.calls.size < limit || method === REPAIR) return null;
    return actorError('actor_overloaded', 'not-applied', { actor: labelOf(type, key), limit });
  }

  async #repairSoon(call: ActorCall): Promise<void> {
    const answer = await repairWithoutTurn(this, call);
    if (answer === RETRY) this.#queue(call);
    else this.#reply(call, answer);
  }

  #queue(call: ActorCall): void {
    this.turns.calls.add(call);
    if (!this.turns.isTaken) this.#host.resumeSoon(this.turns);
  }

  #createRunner(): Runner {
    const [{ at, record }, host] = [this, this.#host];
    const self = at.find(at.spawn(ignoreMessages, { link: true }, host.process)) as LocalProcess;
    const writes = {
      record,
      rows: () => this.storage,
      sender: createMethodSender,
      send: (outgoing: Outgoing): void => host.send(outgoing),
    };
    const instance = new ActorInstance(self, host.profile, writes);
    self.server = new ActivationInfo(host.process.pid, instance);
    return new Runner(self, host.process, instance, record);
  }

  #retireWhenIdle(): void {
    const leftMs = this.#usedAtMs + this.definition.idleMs - this.at.env.now();
    if (leftMs <= 0 && this.#tracked === 0) return this.retire();
    if (leftMs < Infinity)
      this.#idle = this.at.timers.add(leftMs > 0 ? leftMs : this.definition.idleMs, () => this.#retireWhenIdle());
  }

  #endIfRetired(): void {
    if (this.#status !== 'retiring' || this.#tracked > 0 || !this.turns.isIdle) return;
    this.prepareEnd();
    // The next activation reads the head, and takes it for durable.
    if (this.record.isDurable) this.end();
    else this.track(this.record.whenDurable() as Promise<void>);
  }
}

/** The process only gives the actor a pid, a signal and a context. */
async function ignoreMessages(self: Self): Promise<void> {
  for (;;) await self.receive();
}
