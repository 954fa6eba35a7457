/**
 * Wakes actors for their timers. The host that writes a wake-up register keeps its time in memory. When the members
 * change, every host lists the registers and adopts its share, so the wake-ups of a lost host continue elsewhere.
 * A wake-up that comes twice or too early is harmless, because the actor's record decides which timers run.
 */
import { Fifo, onAbort, type Scheduler, type Timer } from '../../runtime/internal.ts';
import { nameInKey, prefixOf, registerKey, type RegisterKey } from '../backends/registers.ts';
import { pause } from '../waiting.ts';
import { ignoreStoreError } from '../coordination/retry.ts';
import { registersAt } from '../coordination/remote-registers.ts';

export interface WakeupHost {
  readonly at: Scheduler;
  readonly type: string;
  readonly signal: AbortSignal;
  readonly wakeupsPerSecond: number;
  isResponsibleFor(key: string): boolean;
  /** Resolves when the actor has run due timers and has scheduled its next wake-up. */
  wake(key: string): Promise<unknown>;
}

const SPACE = '$wakeup';
const RETRY_MS = 1000;
const PACE_MS = 100;
/** A host may join and leave between two reads of the members, so the registers are also listed periodically. */
const LIST_MS = 60_000;
/** With more registers than this, the interval grows, so that the rate of reads does not. */
const LISTED_MAX = 10_000;

export function wakeupKey(type: string, key: string): RegisterKey {
  return registerKey(type, SPACE, type, key);
}

export function wakeupPrefix(type?: string): RegisterKey {
  return prefixOf(SPACE, type);
}

export class Wakeups {
  readonly #host: WakeupHost;
  /** An entry stays until its wake-up is sent. */
  readonly #scheduled = new Map<string, { readonly dueMs: number; readonly timer: Timer }>();
  readonly #due = new Fifo<string>();
  #inFlight = 0;
  #isSending = false;
  #nextListing = new AbortController();

  constructor(host: WakeupHost) {
    this.#host = host;
    onAbort(host.signal, () => {
      for (const { timer } of this.#scheduled.values()) host.at.timers.drop(timer);
      this.listSoon();
    });
  }

  add(key: string, dueMs: number): void {
    const { at, signal } = this.#host;
    const known = this.#scheduled.get(key);
    if (dueMs >= (known?.dueMs ?? Infinity) || signal.aborted) return;
    if (known !== undefined && !at.timers.drop(known.timer)) return;
    const timer = at.timers.add(dueMs - at.env.systemTime(), () => {
      this.#due.push(key);
      if (!this.#isSending) void this.#sendDue();
    });
    this.#scheduled.set(key, { dueMs, timer });
  }

  listSoon(): void {
    this.#nextListing.abort();
  }

  /** Runs until the host stops. */
  async keepListing(): Promise<void> {
    const { at, signal } = this.#host;
    while (!signal.aborted) {
      const next = (this.#nextListing = new AbortController());
      const count = await this.#list().catch(ignoreStoreError);
      await pause(at.env, count === undefined ? RETRY_MS : LIST_MS * Math.max(1, count / LISTED_MAX), next.signal);
    }
  }

  async #list(): Promise<number> {
    const { at, type } = this.#host;
    let count = 0;
    for await (const found of registersAt(at).list(wakeupPrefix(type))) {
      const key = nameInKey(found.key) as string;
      if (this.#host.isResponsibleFor(key)) this.add(key, found.value as number);
      count += 1;
    }
    return count;
  }

  /** Sends a tenth of a second's wake-ups at a time, and keeps at most one second's worth in flight. */
  async #sendDue(): Promise<void> {
    const { at, signal, wakeupsPerSecond } = this.#host;
    const batchMax = Math.ceil((wakeupsPerSecond * PACE_MS) / 1000);
    this.#isSending = true;
    // The other timers of this turn join the first batch.
    await Promise.resolve();
    while (this.#due.first !== undefined && !signal.aborted) {
      let sent = 0;
      for (; sent < batchMax && this.#inFlight < wakeupsPerSecond && this.#due.first !== undefined; sent++)
        this.#send(this.#due.shift() as string);
      await pause(at.env, sent === 0 ? PACE_MS : (1000 * sent) / wakeupsPerSecond, signal);
    }
    this.#isSending = false;
  }

  #send(key: string): void {
    this.#scheduled.delete(key);
    this.#inFlight += 1;
    void this.#host
      .wake(key)
      .catch(() => this.add(key, this.#host.at.env.systemTime() + RETRY_MS))
      .finally(() => (this.#inFlight -= 1));
  }
}
