/**
 * Starts the work in one schedule of a host's shards, as far as its slots and the limits of the type allow. The lanes
 * take turns, and so do the shards within a lane. An actor whose work waits is only a row, so waiting takes no memory
 * and no polling.
 */
import { FifoSet, type Timer } from '../../../runtime/internal.ts';
import { textOfBytes } from '../../shards/bytes.ts';
import type { Amount } from '../permit-request.ts';
import { groupOfLane, isLimitedLane, limitedLaneOf } from '../limits/lanes.ts';
import { Permit, Permits, type PermitsHost, type PermitUser } from '../limits/permits.ts';
import type { Claim } from '../messages/claim.ts';
import { Slots } from '../messages/slots.ts';
import type { RecordStore } from '../storage/record-store.ts';
import type { RowQueue } from '../storage/row-queue.ts';
import { SCHEDULES } from '../storage/shard-record.ts';
import type { HostedShard } from './hosted-shard.ts';

export interface Work {
  readonly schedule: keyof typeof SCHEDULES;
  /** Whether the times of the schedule only order it. */
  readonly isAlwaysDue?: true;
  slots(): number;
  perSecond?(): number;
  /** What the actor could use now, as far as that is known. Without a permit, all its due work is already running. */
  demandOf?(key: string): Amount;
  /** Must remove the work from its lane, or make it wait. */
  run(shard: HostedShard, key: string, claim: Claim): Promise<void>;
}

export interface DispatcherHost extends PermitsHost {
  readonly isPaused: boolean;
  /** Whether no other host can have been given this host's permits yet. */
  readonly isMember: boolean;
}

interface Lane {
  readonly name: string;
  /** The shards that may have rows in it. The one that has waited longest is first. */
  readonly shards: Set<HostedShard>;
  timer: Timer | null;
  /** Whether the latest search has passed over work that may become due without a further row. */
  hasSkipped: boolean;
}

type Due = readonly [shard: HostedShard, key: string, demand: Amount];

/** A rate allows bursts of the work of this time. */
const BURST_MS = 100;
const ONE: Amount = [1, 1];

export class Dispatcher implements PermitUser {
  readonly permits: Permits;
  readonly #host: DispatcherHost;
  readonly #store: RecordStore;
  readonly #work: Work;
  /** The work that has a permit takes no slot, because the limiter counts it. */
  readonly #slots: Slots;
  readonly #lanes = new Map<string, Lane>();
  /** The lanes that may have work to start, and those that may want other permits than the limiter knows. */
  readonly #ready = new FifoSet<Lane>();
  readonly #asking = new Set<Lane>();
  readonly #claimed = new Set<string>();
  readonly #loading = new Set<RowQueue>();
  /** When the rate has paid off the work so far. */
  #paidAtMs = 0;
  #paidTimer: Timer | null = null;
  #isDue = false;

  constructor(host: DispatcherHost, store: RecordStore, work: Work) {
    this.#host = host;
    this.#store = store;
    this.#work = work;
    this.#slots = new Slots(() => work.slots());
    this.permits = new Permits(host, work.schedule === 'tasks' ? 'tasks' : 'inbox', this);
  }

  /** Must be called when a lane of the shard may have rows. */
  add(shard: HostedShard, name: string): void {
    const lane = this.#lanes.get(name) ?? { name, shards: new Set(), timer: null, hasSkipped: false };
    this.#lanes.set(name, lane);
    lane.shards.add(shard);
    this.#wake(lane);
    if (this.#asking.has(lane)) this.flushSoon();
  }

  /** Looks at all lanes again. It must be called when shards may start work again, and makes up for a clock's jumps. */
  wakeAll(): void {
    for (const lane of this.#lanes.values()) this.#wake(lane);
    this.flushSoon();
  }

  readonly flushSoon = (): void => {
    if (!this.#isDue) this.#host.at.env.endOfTurn(() => this.dispatch());
    this.#isDue = true;
  };

  /** Must be called after each commit. */
  dispatch(): void {
    this.#isDue = false;
    this.#store.reschedule();
    if (this.#ready.size > 0 && !this.#host.isPaused) this.#startInTurns();
    if (this.#asking.size > 0 && !this.permits.isBusy) for (const lane of this.#asking) this.#ask(lane);
    this.permits.flush();
  }

  onGranted(group: string, [permits, starts]: Amount): void {
    this.#store.reschedule();
    const lane = this.#lanes.get(limitedLaneOf(group));
    if (lane !== undefined) this.#wake(lane);
    for (const due of lane === undefined || !this.#host.isMember ? [] : this.#search(lane)) {
      const [wanted, depth] = due[2];
      const count = Math.min(wanted, permits);
      const own = Math.min(depth, starts - permits + count);
      [permits, starts] = [permits - count, starts - own];
      const startsOf = (i: number): number => (i === 0 ? own - count + 1 : 1);
      this.#start(
        lane as Lane,
        due,
        Array.from({ length: count }, (_, i) => new Permit(this.permits, group, startsOf(i))),
      );
      if (permits === 0) break;
    }
    if (starts > 0) this.permits.giveBack(group, [permits, starts], starts);
  }

  stop(): void {
    for (const { timer } of this.#lanes.values()) if (timer !== null) this.#host.at.timers.drop(timer);
    for (const lanes of [this.#lanes, this.#ready, this.#asking]) lanes.clear();
  }

  #wake(lane: Lane): void {
    const isLimited = isLimitedLane(lane.name) && this.#host.definition.limits !== null;
    (isLimited ? this.#asking : this.#ready).add(lane);
    (isLimited ? this.#ready : this.#asking).delete(lane);
  }

  #startInTurns(): void {
    const [ready, searches, again] = [this.#ready, new Map<Lane, Iterator<Due, void>>(), [] as Lane[]];
    for (let lane; (lane = ready.first) !== undefined && this.#hasSlot();) {
      const search = searches.get(lane) ?? this.#search(lane);
      const { done, value } = search.next();
      ready.delete(lane);
      if (done !== true) {
        searches.set(lane, search);
        ready.add(lane);
        this.#takeSlot();
        this.#start(lane, value, []);
      } else if (lane.hasSkipped) again.push(lane);
    }
    for (const search of searches.values()) search.return?.();
    for (const lane of again) ready.add(lane);
  }

  #ask(lane: Lane): void {
    const wanted: Amount = [0, 0];
    for (const [, , [permits, starts]] of this.#search(lane)) {
      wanted[1] += starts;
      if ((wanted[0] += permits) >= this.#work.slots()) break;
    }
    if (!lane.hasSkipped) this.#asking.delete(lane);
    this.permits.want(groupOfLane(lane.name), wanted);
  }

  /** Yields the actors whose work may start. It has the lane woken when further work is due. */
  *#search(lane: Lane): Generator<Due, void> {
    const nowMs = this.#work.isAlwaysDue === true ? Infinity : this.#host.at.env.systemTime();
    const [{ size }, served] = [this.#claimed, [] as HostedShard[]];
    let nextMs = Infinity;
    lane.hasSkipped = false;
    try {
      for (const shard of this.#host.isPaused ? [] : lane.shards) {
        const queue = shard.record.find(SCHEDULES[this.#work.schedule], lane.name);
        if (queue === undefined || queue.count === 0 || shard.status === 'closed') lane.shards.delete(shard);
        else if (queue.firstMs > nowMs) nextMs = Math.min(nextMs, queue.firstMs);
        else if (shard.mayStartWork) {
          served.push(shard);
          nextMs = Math.min(nextMs, yield* this.#searchIn(lane, shard, queue, nowMs));
        }
      }
    } finally {
      if (this.#claimed.size > size) for (const shard of served) if (lane.shards.delete(shard)) lane.shards.add(shard);
    }
    if (nextMs < Infinity) this.#wakeAfter(lane, nextMs - nowMs);
    if (lane.shards.size === 0 && !lane.hasSkipped) this.#forget(lane);
  }

  /** Returns the time at which further work of the shard is due. */
  *#searchIn(lane: Lane, shard: HostedShard, queue: RowQueue, nowMs: number): Generator<Due, number> {
    for (const { atMs, value, group } of queue.loaded) {
      if (atMs > nowMs) return atMs;
      const key = textOfBytes(value);
      // A permit takes a commit too, so the two overlap. The work itself waits until it is durable.
      const isFree = (group <= this.#store.rows.durable || this.#asking.has(lane)) && !this.#claimed.has(key);
      const demand = isFree ? (this.#work.demandOf?.(key) ?? ONE) : null;
      if (demand === null || demand[0] === 0) lane.hasSkipped = true;
      else yield [shard, key, demand];
    }
    if (!queue.isLoaded && !this.#loading.has(queue)) {
      this.#loading.add(queue);
      shard.track(queue.load(), () => (this.#loading.delete(queue), this.add(shard, lane.name), this.flushSoon()));
    }
    return Infinity;
  }

  #forget(lane: Lane): void {
    if (lane.timer !== null) this.#host.at.timers.drop(lane.timer);
    if (this.#lanes.get(lane.name) === lane) this.#lanes.delete(lane.name);
  }

  #wakeAfter(lane: Lane, delayMs: number): void {
    const { timers, env } = this.#host.at;
    if (lane.timer?.fire != null && lane.timer.at <= Math.ceil(env.now() + delayMs)) return;
    if (lane.timer !== null) timers.drop(lane.timer);
    lane.timer = timers.add(delayMs, () => (this.#wake(lane), this.flushSoon()));
  }

  #hasSlot(): boolean {
    const { timers, env } = this.#host.at;
    const owedMs = this.#work.perSecond === undefined ? 0 : this.#paidAtMs - env.now();
    if (owedMs < BURST_MS) return this.#slots.hasRoom();
    if (this.#paidTimer?.fire == null) this.#paidTimer = timers.add(owedMs, this.flushSoon);
    return false;
  }

  #takeSlot(): void {
    const perSecond = this.#work.perSecond?.();
    this.#slots.tryTake();
    if (perSecond !== undefined) this.#paidAtMs = Math.max(this.#paidAtMs, this.#host.at.env.now()) + 1000 / perSecond;
  }

  #start(lane: Lane, [shard, key]: Due, permits: Permit[]): void {
    this.#claimed.add(key);
    lane.hasSkipped = true;
    shard.track(this.#run(shard, key, permits));
  }

  /** The permits after the first are for further tasks of the actor. */
  async #run(shard: HostedShard, key: string, permits: readonly Permit[]): Promise<void> {
    const [slots, permit, further] = [this.#slots, permits[0] ?? null, permits.slice(1)];
    let isClaimed = true;
    const share = (): void => {
      if (isClaimed && further.length > 0) shard.track(this.#run(shard, key, further));
      else if (isClaimed) this.#claimed.delete(key);
      isClaimed = false;
      this.flushSoon();
    };
    const yieldUntil = async (wait: Promise<unknown>): Promise<void> => {
      slots.free();
      this.flushSoon();
      await wait;
      await slots.take();
    };
    const isContended = (): boolean => this.#ready.size > 1 && !slots.hasRoom();
    // The work changes the schedule, which is being read.
    await Promise.resolve();
    await this.#work.run(shard, key, { permit, share, yieldUntil, isContended });
    if (permit === null) slots.free();
    else permit.release();
    share();
  }
}
