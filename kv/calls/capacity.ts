/**
 * Bounds the memory that the calls of the public API use on one thread. Calls wait for their turn further down, in the
 * client and in the proposer, but a waiting call holds its key and its value. A call that would exceed the bound fails
 * with `overloaded` and has no effect.
 */
import { HEAP_BYTES_MAX, refuseNextTurn, runningScheduler, type Scheduler } from '../../runtime/internal.ts';
import { StoreError } from '../errors.ts';
import { ownPromise } from './output-gate.ts';

/** The estimated memory of a call without its key and its value, and that of a listing or a watch. */
const CALL_BYTES = 4096;
export const READER_BYTES: number = 24 * 1024;

/** Calls and watches each have this much, so that watches, which last, cannot lock out calls. */
const BYTES_MAX = Math.floor(HEAP_BYTES_MAX / 5);

type Share = 'calls' | 'watches';

const REMEDIES: Readonly<Record<Share, string>> = {
  calls: 'Await some calls before you make more.',
  watches: 'Watch one prefix instead of many keys, and keep reading.',
};

export class Capacity {
  readonly #at: Scheduler;
  readonly #share: Share;
  #bytes = 0;
  #refusal: Promise<never> | null = null;

  constructor(at: Scheduler, share: Share) {
    this.#at = at;
    this.#share = share;
  }

  /** The part of the capacity that is in use, where 1 is all of it. */
  get load(): number {
    return this.#bytes / BYTES_MAX;
  }

  add(bytes: number): void {
    this.#bytes += bytes;
  }

  error(): StoreError {
    const limit = `their limit of ${BYTES_MAX} bytes, a fifth of the heap`;
    const message = `the store's ${this.#share} on this thread have reached ${limit}. ${REMEDIES[this.#share]}`;
    return new StoreError('overloaded', 'not-applied', message);
  }

  /**
   * Rejects in the next turn, so that a retry loop lets the work in flight finish. The calls of one turn share the
   * error, because their stack traces alone could fill the heap.
   */
  refuse(): Promise<never> {
    this.#refusal ??= refuseNextTurn(this.#at.env, this.error()).finally(() => (this.#refusal = null));
    return this.#refusal;
  }
}

const capacities: WeakMap<Scheduler, Readonly<Record<Share, Capacity>>> = new WeakMap();

export function capacityOf(at: Scheduler, share: Share): Capacity {
  let known = capacities.get(at);
  if (known === undefined)
    capacities.set(at, (known = { calls: new Capacity(at, 'calls'), watches: new Capacity(at, 'watches') }));
  return known[share];
}

/** The memory that one call holds. */
export class Call {
  readonly #capacity: Capacity | null;
  #bytes = 0;
  #attemptBytes = 0;

  constructor(capacity: Capacity | null) {
    this.#capacity = capacity;
  }

  /** Adds data that the call holds until it ends. */
  holds(bytes: number): void {
    this.#capacity?.add(bytes);
    this.#bytes += bytes;
  }

  /**
   * Records the size of the values of the call's current attempt, in place of those of the last attempt. Returns a
   * rejection if there is no capacity for them, and otherwise null.
   */
  attempts(bytes: number): Promise<never> | null {
    const growth = bytes - this.#attemptBytes;
    if (this.#capacity !== null && this.#capacity.load >= 1 && growth > CALL_BYTES) return this.#capacity.refuse();
    this.#attemptBytes = bytes;
    this.holds(growth);
    return null;
  }

  end(): void {
    this.#capacity?.add(-this.#bytes);
  }
}

/** Runs a call if there is capacity. `run` is not called otherwise, so a refusal does not even encode the value. */
export function admit<T>(run: (call: Call) => Promise<T>, at: Scheduler | null = runningScheduler()): Promise<T> {
  const capacity = at === null ? null : capacityOf(at, 'calls');
  return ownPromise(capacity !== null && capacity.load >= 1 ? capacity.refuse() : runAdmitted(run, new Call(capacity)));
}

async function runAdmitted<T>(run: (call: Call) => Promise<T>, call: Call): Promise<T> {
  call.holds(CALL_BYTES);
  try {
    return await run(call);
  } finally {
    call.end();
  }
}

/** Creates an iterator if there is capacity, and otherwise a much smaller one that rejects with `overloaded`. */
export function admitIterator<T>(create: () => AsyncGenerator<T, void>): AsyncGenerator<T, void> {
  const at = runningScheduler();
  const capacity = at === null ? null : capacityOf(at, 'calls');
  return capacity !== null && capacity.load >= 1 ? refused(capacity) : create();
}

async function* refused(capacity: Capacity): AsyncGenerator<never, void> {
  yield await capacity.refuse();
}
