/**
 * Wakes actors whose timers, messages or chores are due. The wake-up registers are ordered by shard and time, so a host
 * reads only the near future of its own shards. The host that writes one also keeps it in memory. A wake-up that comes
 * twice or too early is harmless, because the actor's record decides what runs.
 */
import { Fifo, onAbort, type Scheduler, type Timer } from '../../runtime/internal.ts';
import type { RegisterKey } from '../backends/registers.ts';
import { shardOfActor } from '../coordination/placement/choice.ts';
import { pause } from '../waiting.ts';
import { parseWakeupKey, rangeIn, wakeupKey, WAKEUPS, type Address, type Wakeup } from './addresses.ts';
import { Patrol, type PatrolHost } from './patrol.ts';

export interface WakeupHost extends PatrolHost {
  readonly at: Scheduler;
  readonly wakeupsPerSecond: number;
  /** Resolves when the actor has run due timers and has replaced the register. */
  wake(key: string, register: RegisterKey): Promise<unknown>;
}

const RETRY_MS = 1000;
const PACE_MS = 100;
const LIST_MS = 60_000;
/** Later wake-ups are left to a later listing. */
const HORIZON_MS: number = 2 * LIST_MS;

export class Wakeups {
  readonly patrol: Patrol;
  readonly #host: WakeupHost;
  /** A register stays until its wake-up has been answered. */
  readonly #scheduled = new Map<RegisterKey, Timer>();
  readonly #due = new Fifo<readonly [key: string, register: RegisterKey]>();
  #dueCount = 0;
  #inFlight = 0;
  #isSending = false;

  constructor(host: WakeupHost) {
    this.#host = host;
    this.patrol = new Patrol(host, () => this.#list());
    onAbort(host.signal, () => {
      for (const timer of this.#scheduled.values()) host.at.timers.drop(timer);
    });
  }

  /** The actors that are due and have not been woken yet. */
  get overdue(): number {
    return this.#dueCount + this.#inFlight;
  }

  /** Notes a commit that has changed the wake-up of an actor. */
  replace(obsolete: Iterable<RegisterKey>, actor: Address, wakeup: Wakeup | undefined): void {
    for (const register of obsolete) {
      const timer = this.#scheduled.get(register);
      if (timer !== undefined) this.#host.at.timers.drop(timer);
      this.#scheduled.delete(register);
    }
    if (wakeup !== undefined) this.#add(actor.key, wakeupKey(actor, wakeup), wakeup[0]);
  }

  /** Returns false if the wake-up is beyond the horizon. */
  #add(key: string, register: RegisterKey, dueMs: number): boolean {
    const { at, signal } = this.#host;
    const delayMs = dueMs - at.env.systemTime();
    if (delayMs > HORIZON_MS) return false;
    if (this.#scheduled.has(register) || signal.aborted) return true;
    const onDue = (): void => {
      this.#due.push([key, register]);
      this.#dueCount += 1;
      if (!this.#isSending) void this.#sendDue();
    };
    this.#scheduled.set(register, at.timers.add(delayMs, onDue));
    return true;
  }

  /** Resolves to the time until the next listing. */
  async #list(): Promise<number | null> {
    const host = this.#host;
    const { at, type, signal, wakeupsPerSecond } = host;
    const whole = rangeIn(WAKEUPS, type);
    const pages = await this.patrol.scan(whole, 0, async ({ key: register }) => {
      // After an outage, any number of wake-ups may be overdue.
      while (this.#dueCount > 2 * wakeupsPerSecond && !signal.aborted) await pause(at.env, PACE_MS, signal);
      if (signal.aborted) return whole.to;
      const { key, dueMs, shard } = parseWakeupKey(register);
      const isTaken = host.owns(shard ?? shardOfActor(key)) && this.#add(key, register, dueMs);
      return isTaken || shard === null ? null : this.patrol.startOfNextShard(WAKEUPS, shard);
    });
    return pages === null ? null : LIST_MS;
  }

  /** Sends a tenth of a second's wake-ups at a time, and keeps at most one second's worth in flight. */
  async #sendDue(): Promise<void> {
    const { at, signal, wakeupsPerSecond } = this.#host;
    const batchMax = Math.ceil((wakeupsPerSecond * PACE_MS) / 1000);
    this.#isSending = true;
    // The other timers of this turn join the first batch.
    await Promise.resolve();
    while (this.#dueCount > 0 && !signal.aborted) {
      let sent = 0;
      for (; sent < batchMax && this.#inFlight < wakeupsPerSecond && this.#dueCount > 0; sent++, this.#dueCount--)
        this.#send(...(this.#due.shift() as [string, RegisterKey]));
      await pause(at.env, sent === 0 ? PACE_MS : (1000 * sent) / wakeupsPerSecond, signal);
    }
    this.#isSending = false;
  }

  #send(key: string, register: RegisterKey): void {
    if (!this.#scheduled.has(register)) return;
    const onEnd = (isAnswered: boolean): void => {
      this.#inFlight -= 1;
      if (this.#scheduled.delete(register) && !isAnswered)
        this.#add(key, register, this.#host.at.env.systemTime() + RETRY_MS);
    };
    this.#inFlight += 1;
    this.#host.wake(key, register).then(
      () => onEnd(true),
      () => onEnd(false),
    );
  }
}
