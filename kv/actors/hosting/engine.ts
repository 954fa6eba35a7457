/**
 * Runs the actors of the shards that one host has acquired through its log: their calls, messages, tasks and timers.
 */
import type { Pid } from '../../../runtime/index.ts';
import { FifoSet, sleep, type LocalProcess, type Scheduler } from '../../../runtime/internal.ts';
import type { LockHold } from '../../coordination/locks/hold.ts';
import { registersAt } from '../../coordination/registers.ts';
import { Mailboxes } from '../../shards/mailboxes.ts';
import type { Row } from '../../shards/pages.ts';
import type { ShardOwner } from '../../shards/shard-owner.ts';
import type { Turns } from '../calls/turns.ts';
import { capacityAt, type Capacity } from '../capacity.ts';
import type { Definition } from '../definition.ts';
import type { HostReport } from '../host-report.ts';
import type { PermitRequest } from '../permit-request.ts';
import { lanesOf } from '../limits/lanes.ts';
import type { Outgoing } from '../message.ts';
import type { IntakeHost } from '../messages/intake.ts';
import { Outbox } from '../messages/outbox.ts';
import type { Router } from '../routing/router.ts';
import type { ClassProfile } from '../state/profile.ts';
import type { Lanes } from '../storage/head.ts';
import { RecordStore, type RecordHost } from '../storage/record-store.ts';
import type { ActorRecord } from '../storage/record.ts';
import { SCHEDULES, type ShardRecord } from '../storage/shard-record.ts';
import type { Activation, ActivationHost } from './activation.ts';
import { Activations } from './activations.ts';
import { Dispatcher, type DispatcherHost } from './dispatcher.ts';
import { HostedShard, type ShardSite } from './hosted-shard.ts';
import { LimiterSite } from './limiter-site.ts';
import { kindsOfWork } from './work.ts';

export interface EngineHost extends ShardSite {
  readonly process: LocalProcess;
  readonly pid: Pid;
  readonly router: Router;
  readonly hold: LockHold;
  readonly profile: ClassProfile;
  onCommit(changes: readonly Row<string | null>[]): void;
}

/** After a crash, calls get this much of a head start on the stored work, which may be what has caused it. */
const AFTER_CRASH_MS = 1000;
const RESUMED_AT_ONCE = 16;

export class Engine implements ActivationHost, DispatcherHost, RecordHost {
  readonly at: Scheduler;
  readonly process: LocalProcess;
  readonly pid: Pid;
  readonly router: Router;
  readonly signal: AbortSignal;
  readonly capacity: Capacity;
  readonly owner: ShardOwner;
  /** By number. */
  readonly shards: Map<number, HostedShard> = new Map();
  readonly activations: Activations = new Activations(this);
  readonly #host: EngineHost;
  readonly #store: RecordStore;
  readonly #outbox: Outbox;
  readonly #mailboxes: Mailboxes;
  /** By the number of the schedule. */
  readonly #dispatchers = new Map<number, Dispatcher>();
  readonly #resuming: Turns[] = [];
  readonly #heldBack = new FifoSet<Turns>();
  #limiter: LimiterSite | null = null;

  constructor(host: EngineHost, owner: ShardOwner) {
    const at = (this.at = host.at);
    this.#host = host;
    this.process = host.process;
    this.pid = host.pid;
    this.router = host.router;
    this.signal = host.signal;
    this.capacity = capacityAt(at);
    this.owner = owner;
    this.#store = new RecordStore(owner.rows, at.env, this);
    this.#outbox = new Outbox(at, owner);
    this.#mailboxes = new Mailboxes(registersAt(at), owner.type);
    for (const work of kindsOfWork(this, this.#store))
      this.#dispatchers.set(SCHEDULES[work.schedule], new Dispatcher(this, this.#store, work));
    owner.rows.afterCommit = (changes) => this.#afterCommit(changes);
  }

  get profile(): ClassProfile {
    return this.#host.profile;
  }

  get definition(): Definition {
    return this.#host.profile.definition;
  }

  get retentionMs(): number {
    return this.definition.retentionMs;
  }

  get isPaused(): boolean {
    return this.#host.isPaused;
  }

  get isMember(): boolean {
    return this.#host.hold.remainingMs() > 0;
  }

  get throttled(): HostReport['throttled'] {
    return this.#limiter?.throttled ?? [];
  }

  lanesOf(record: ActorRecord): Lanes | undefined {
    return lanesOf(this.at, this.definition, record);
  }

  onScheduled(schedule: number, { number }: ShardRecord, lane: string): void {
    this.#dispatchers.get(schedule)?.add(this.shards.get(number) as HostedShard, lane);
  }

  /** The shard must be `LIMITER_SHARD`, and must not be closed. */
  limiterIn(shard: HostedShard): LimiterSite {
    if (this.#limiter?.shard !== shard) this.#limiter = new LimiterSite(this.at, this.router, this.owner.rows, shard);
    return this.#limiter;
  }

  onOffer(kind: PermitRequest['kind']): void {
    this.#dispatchers.get(SCHEDULES[kind])?.permits.onOffer();
  }

  /** Must be called when the members or the map have changed. */
  onRoutesChanged(): void {
    for (const { permits } of this.#dispatchers.values()) permits.onRoutesChanged();
    this.#limiter?.dropDeparted();
    this.#dispatchAll();
  }

  whenSent(): Promise<void> {
    return this.#outbox.whenStored();
  }

  /** Acquires those of the shards that are free, and begins to serve them. */
  async acquire(numbers: readonly number[]): Promise<void> {
    const { owner } = this;
    await owner.acquire(numbers);
    const acquired = owner.shards.filter((number) => !this.shards.has(number));
    if (acquired.length === 0) return;
    const { crashed } = owner.map;
    const records = await this.#store.loadShards(acquired);
    const withEntries = new Set(await owner.persist(() => this.#mailboxes.shardsWithEntries()));
    const headStart = crashed.some((number) => acquired.includes(number))
      ? sleep(this.at.env, AFTER_CRASH_MS, true)
      : null;
    this.#outbox.onAcquired();
    for (const record of records) {
      const hasCrashed = crashed.includes(record.number);
      const shard: HostedShard = new HostedShard(
        this.#host,
        this.#intakeOf(() => shard),
        record,
        hasCrashed,
      );
      this.shards.set(record.number, shard);
      if (!withEntries.has(record.number)) shard.intake.onDrained();
      // A delayed message in the mailbox may be due before those that the actors have.
      const drained = withEntries.has(record.number) ? shard.intake.drain() : null;
      if (drained !== null) shard.track(drained);
      Promise.all([drained, hasCrashed && headStart]).then(
        () => this.#onReady(shard),
        () => undefined,
      );
    }
  }

  /** Closes shards in which nothing runs, and frees them. With `isLeaving`, they must be all. */
  async release(shards: readonly HostedShard[], isLeaving: boolean): Promise<void> {
    for (const shard of shards) shard.status = 'closed';
    for (const actor of this.activations.inShards(new Set(shards))) {
      actor.prepareEnd();
      actor.end();
    }
    await this.#outbox.whenStored();
    await this.owner.rows.whenDurable();
    const versions = new Map(shards.map(({ record }) => [record.number, record.version]));
    await (isLeaving ? this.owner.leave(versions, false) : this.owner.release(versions));
    for (const { record } of shards) this.shards.delete(record.number);
    for (const shard of shards) for (const serve of shard.waiting.splice(0)) serve();
  }

  /** Lets paused shards serve again. */
  resume(shards: readonly HostedShard[]): void {
    for (const shard of shards) shard.status = 'serving';
    for (const { turns } of this.activations.inShards(new Set(shards))) turns.resume();
    for (const shard of shards) for (const serve of shard.waiting.splice(0)) serve();
    this.#dispatchAll();
  }

  /**
   * Makes up for what this host has not heard of: entries in mailboxes, hosts that have left, and jumps of its clock.
   */
  async poll(): Promise<void> {
    this.#limiter?.dropDeparted();
    this.#dispatchAll();
    for (const number of await this.#mailboxes.shardsWithEntries()) {
      const shard = this.shards.get(number);
      if (shard?.status === 'serving') shard.track(shard.intake.drain());
    }
  }

  /** Calls `use` with the actor, or with null if there is no room for it. */
  use(shard: HostedShard, key: string, isNested: boolean, use: (actor: Activation | null) => void): void {
    this.activations.use(this.#store, shard, key, isNested, use);
  }

  /** Must be called when the host has ended. */
  stop(): void {
    for (const shard of this.shards.values()) shard.status = 'closed';
    for (const dispatcher of this.#dispatchers.values()) dispatcher.stop();
    this.activations.endAll();
  }

  send(outgoing: Outgoing): void {
    this.#outbox.add(outgoing);
  }

  holdsBack(turns: Turns): boolean {
    const isFull = this.#isFull;
    if (isFull) this.#heldBack.add(turns);
    return isFull;
  }

  resumeSoon(turns: Turns): void {
    if (this.#resuming.push(turns) === 1) this.at.env.defer(this.#resumeAll);
  }

  readonly #resumeAll = (): void => {
    for (const turns of this.#resuming.splice(0)) turns.resume();
  };

  onTaskDue(): void {
    this.#dispatchers.get(SCHEDULES.tasks)?.flushSoon();
  }

  onEnded(actor: Activation): void {
    this.activations.onEnded(actor);
  }

  #dispatchAll(): void {
    for (const dispatcher of this.#dispatchers.values()) dispatcher.wakeAll();
  }

  #afterCommit(changes: readonly Row<string | null>[]): void {
    this.#resumeHeldBack();
    for (const dispatcher of this.#dispatchers.values()) dispatcher.dispatch();
    this.#host.onCommit(changes);
  }

  /** A turn may write only after a wait. If all actors resumed at once, none would notice the writes of the others. */
  #resumeHeldBack(): void {
    if (this.#isFull || this.#heldBack.size === 0) return;
    for (let i = 0, turns; i < RESUMED_AT_ONCE && (turns = this.#heldBack.first) !== undefined; i++) {
      this.#heldBack.delete(turns);
      turns.resume();
    }
    this.at.env.yieldTurn(() => this.#resumeHeldBack());
  }

  get #isFull(): boolean {
    return this.owner.rows.isBacklogged || this.#outbox.isFull;
  }

  #onReady(shard: HostedShard): void {
    shard.isReady = true;
    for (const [schedule, dispatcher] of this.#dispatchers) {
      for (const lane of shard.record.lanes) if (shard.record.find(schedule, lane)?.count) dispatcher.add(shard, lane);
      dispatcher.flushSoon();
    }
  }

  #intakeOf(shard: () => HostedShard): IntakeHost {
    return {
      store: this.#store,
      mailboxes: this.#mailboxes,
      find: (key) => this.activations.find(key)?.record,
      load: (key, until) =>
        new Promise((resolve) =>
          this.use(shard(), key, false, (actor) => (actor?.track(until), resolve(actor !== null))),
        ),
      persist: (operation) => this.owner.persist(operation),
    };
  }
}
