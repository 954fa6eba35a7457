/**
 * Starts the work in one schedule of a host's shards, as far as its slots and its rate allow. The shards take turns.
 * An actor whose work waits is only a row, so waiting takes no memory and no polling.
 */
import type { Scheduler, Timer } from '../../../runtime/internal.ts';
import { textOfBytes } from '../../shards/bytes.ts';
import { Slots } from '../messages/slots.ts';
import type { RecordStore } from '../storage/record-store.ts';
import type { RowQueue } from '../storage/row-queue.ts';
import type { SCHEDULES } from '../storage/shard-record.ts';
import type { HostedShard } from './hosted-shard.ts';

/** The slot of one piece of work. */
export interface Claim {
  /** Lets other work use the slot until the promise has resolved. */
  yieldUntil(wait: Promise<unknown>): Promise<void>;
  /** Lets further work of the same actor start. */
  share(): void;
}

export interface Work {
  readonly schedule: keyof typeof SCHEDULES;
  /** Whether the times of the schedule only order it. */
  readonly isAlwaysDue?: true;
  slots(): number;
  perSecond?(): number;
  /** Whether all due work of the actor is already running. */
  isRunning?(key: string): boolean;
  /** Must remove the work from the schedule, or make it wait. */
  run(shard: HostedShard, key: string, claim: Claim): Promise<void>;
}

/** A rate allows bursts of the work of this time. */
const BURST_MS = 100;

export class Dispatcher {
  readonly #at: Scheduler;
  readonly #store: RecordStore;
  readonly #work: Work;
  readonly #slots: Slots;
  /** The shards that may have rows. The one that has waited longest is first. */
  readonly #shards = new Set<HostedShard>();
  readonly #claimed = new Set<string>();
  readonly #loading = new Set<RowQueue>();
  /** When the rate has paid off the work so far. */
  #paidAtMs = 0;
  #isDue = false;
  #timer: Timer | null = null;

  constructor(at: Scheduler, store: RecordStore, work: Work) {
    this.#at = at;
    this.#store = store;
    this.#work = work;
    this.#slots = new Slots(() => work.slots());
  }

  add(shard: HostedShard): void {
    this.#shards.add(shard);
  }

  readonly dispatchSoon = (): void => {
    if (!this.#isDue) this.#at.env.endOfTurn(() => this.dispatch());
    this.#isDue = true;
  };

  /** Must be called after each commit, and when a shard may start work again. */
  dispatch(): void {
    this.#isDue = false;
    this.#store.reschedule();
    if (this.#shards.size === 0) return;
    const nowMs = this.#work.isAlwaysDue === true ? Infinity : this.#at.env.systemTime();
    let waitMs = Infinity;
    const served: HostedShard[] = [];
    for (const shard of this.#shards) {
      const queue = shard.record.schedule(this.#work.schedule);
      if (queue.count === 0 || shard.status === 'closed') this.#shards.delete(shard);
      if (queue.count === 0 || !shard.mayStartWork) continue;
      const { size } = this.#claimed;
      const nextMs = queue.firstMs > nowMs ? queue.firstMs - nowMs : this.#startIn(shard, queue, nowMs);
      if (this.#claimed.size > size) served.push(shard);
      if (nextMs === null) break;
      waitMs = Math.min(waitMs, nextMs);
    }
    for (const shard of served) if (this.#shards.delete(shard)) this.#shards.add(shard);
    this.#dispatchAfter(waitMs);
  }

  stop(): void {
    this.#shards.clear();
    if (this.#timer !== null) this.#at.timers.drop(this.#timer);
  }

  /** Returns the time until further work of the shard is due, or null if no more work may start. */
  #startIn(shard: HostedShard, queue: RowQueue, nowMs: number): number | null {
    for (const { atMs, value, group } of queue.loaded) {
      if (atMs > nowMs) return atMs - nowMs;
      const key = textOfBytes(value);
      if (group > this.#store.rows.durable || this.#claimed.has(key) || this.#work.isRunning?.(key) === true) continue;
      if (!this.#takeSlot()) return null;
      this.#claimed.add(key);
      shard.track(this.#run(shard, key));
    }
    if (!queue.isLoaded && !this.#loading.has(queue)) {
      this.#loading.add(queue);
      shard.track(queue.load(), () => (this.#loading.delete(queue), this.dispatchSoon()));
    }
    return Infinity;
  }

  #takeSlot(): boolean {
    const perSecond = this.#work.perSecond?.();
    if (perSecond === undefined) return this.#slots.tryTake();
    const nowMs = this.#at.env.now();
    if (this.#paidAtMs >= nowMs + BURST_MS) return (this.#dispatchAfter(this.#paidAtMs - nowMs), false);
    if (!this.#slots.tryTake()) return false;
    this.#paidAtMs = Math.max(this.#paidAtMs, nowMs) + 1000 / perSecond;
    return true;
  }

  async #run(shard: HostedShard, key: string): Promise<void> {
    const slots = this.#slots;
    let isClaimed = true;
    const share = (): void => {
      if (isClaimed) this.#claimed.delete(key);
      isClaimed = false;
      this.dispatchSoon();
    };
    const yieldUntil = async (wait: Promise<unknown>): Promise<void> => {
      slots.free();
      this.dispatchSoon();
      await wait;
      await slots.take();
    };
    // The work changes the schedule, which is being read.
    await Promise.resolve();
    await this.#work.run(shard, key, { share, yieldUntil });
    slots.free();
    share();
  }

  #dispatchAfter(delayMs: number): void {
    const { timers, env } = this.#at;
    if (delayMs === Infinity || (this.#timer?.fire != null && this.#timer.at <= Math.ceil(env.now() + delayMs))) return;
    if (this.#timer !== null) timers.drop(this.#timer);
    this.#timer = timers.add(delayMs, this.dispatchSoon);
  }
}
