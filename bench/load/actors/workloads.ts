/** The requests that one instance makes to counters, and the ledger of what they must have caused. */
import type { Request } from '../drive.ts';
import type { Message, Reading } from './counter.ts';

export const KEYS = 1000;
/** It has no common divisor with `KEYS`, so a walk in such steps visits every key. */
const STRIDE = 7;

export type WorkloadName =
  | 'call'
  | 'send'
  | 'transfer'
  | 'one'
  | 'many'
  | 'new'
  | 'keyed'
  | 'one, keyed'
  | 'row and event'
  | 'large'
  | 'delayed';

export type Workloads = Readonly<Partial<Record<WorkloadName, Request>>>;

/** What one instance of quorate, of the floor or of a rival offers to the benchmark. */
export interface System {
  readonly workloads: Workloads;
  read(key: number): Promise<Reading>;
  /** The number of messages that have run on this instance. */
  handled(): number;
  /** Rejects if an effect that the counters do not show is wrong. */
  verify?(): Promise<void>;
}

export interface Place {
  /** The index of this instance. */
  readonly self: number;
  readonly instances: number;
}

export class Ledger {
  readonly place: Place;
  /** How often this instance has caused each counter to change. */
  readonly expected: Map<number, number> = new Map();
  /** The number of messages that this instance has caused. */
  messages = 0;
  readonly #seen = new Map<number, number>();
  readonly #numbers = new Map<number, number>();
  #next: number;

  constructor(place: Place) {
    this.place = place;
    this.#next = place.self * Math.floor(KEYS / place.instances);
  }

  /** Every instance walks through all keys. */
  nextKey(): number {
    return (this.#next += STRIDE) % KEYS;
  }

  /** Rejects unless the result is above every result that this instance had seen when the call began. */
  async call(key: number, increment: (key: number) => Promise<number>): Promise<number> {
    this.#expect(key);
    const before = this.#seen.get(key) ?? 0;
    const count = await increment(key);
    if (!(count > before)) throw new Error(`a call to counter ${key} returned ${count} after ${before}`);
    this.#seen.set(key, Math.max(count, this.#seen.get(key) ?? 0));
    return count;
  }

  send(send: (key: number, message: Message) => Promise<unknown>): Promise<unknown> {
    const key = this.nextKey();
    const number = (this.#numbers.get(key) ?? 0) + 1;
    this.#numbers.set(key, number);
    this.#expect(key);
    this.messages += 1;
    return send(key, [this.place.self, number]);
  }

  transfer(transfer: (key: number, to: number) => Promise<number>): Promise<number> {
    const key = this.nextKey();
    const to = (key * STRIDE + 1) % KEYS;
    this.#expect(to);
    this.messages += 1;
    return this.call(key, () => transfer(key, to));
  }

  #expect(key: number): void {
    this.expected.set(key, (this.expected.get(key) ?? 0) + 1);
  }
}
