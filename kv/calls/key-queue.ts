/**
 * A queue per key for the compare-and-swap operations of one thread. If n of them ran concurrently, all but one would
 * fail and retry, which takes O(n²) attempts. The queue is only an optimization, and safety does not depend on it.
 * Callers of `once` use it too, so that only one of them per thread requests the lock.
 */
import { FifoSet, onAbort, type Scheduler } from '../../runtime/internal.ts';
import { KeyMap } from '../key-map.ts';

/** The scheduler of a thread, or a backend. Each owner has its own queues. */
type Owner = Pick<Scheduler, 'env'>;

/** Tells a waiter that its turn has come, or that it no longer needs one. Returns whether it took the turn. */
type Offer = (isNeeded: boolean) => boolean;

/** A waiter with less time left declines its turn. Under overload, every operation would otherwise start too late. */
const SPARE_MS_MAX = 250;
const SPARE_SHARE = 0.1;

/** A key has an entry while an operation has its turn. The entry is null until another operation waits. */
const queuesByOwner: WeakMap<Owner, Map<string, FifoSet<Offer> | null>> = new WeakMap();

/** The place of one operation in the queue of its key. */
export class KeyTurn {
  readonly #owner: Owner;
  readonly #queues: Map<string, FifoSet<Offer> | null>;
  readonly #name: string;
  #isHeld = false;

  constructor(at: Owner, bucket: string, key: string) {
    this.#owner = at;
    this.#name = `${bucket}\0${key}`;
    this.#queues = queuesByOwner.get(at) ?? new KeyMap();
    queuesByOwner.set(at, this.#queues);
  }

  /** Takes the turn if it is free. Returns whether this operation has the turn. */
  take(): boolean {
    if (!this.#queues.has(this.#name)) {
      this.#queues.set(this.#name, null);
      this.#isHeld = true;
    }
    return this.#isHeld;
  }

  /** Waits after `take` has failed. Resolves to false on a timeout, on an abort, or if no turn is needed any more. */
  wait(
    timeoutMs: number,
    signal: AbortSignal | undefined,
    spareMs: number = Math.min(SPARE_MS_MAX, timeoutMs * SPARE_SHARE),
  ): Promise<boolean> {
    const { env } = this.#owner;
    const queue = this.#queues.get(this.#name) ?? new FifoSet<Offer>();
    this.#queues.set(this.#name, queue);
    const latestMs = env.now() + timeoutMs - spareMs;
    return new Promise((resolve) => {
      const end = (): void => {
        queue.delete(offer);
        timer?.cancel();
        unlisten();
        resolve(this.#isHeld);
      };
      const offer: Offer = (isNeeded) => {
        this.#isHeld = isNeeded && env.now() <= latestMs;
        if (this.#isHeld || !isNeeded) end();
        return this.#isHeld;
      };
      const timer = timeoutMs === Infinity ? null : env.setTimer(timeoutMs, end);
      const unlisten = onAbort(signal, end);
      queue.add(offer);
      if (signal?.aborted === true) end();
    });
  }

  /** Passes the turn on, if this operation has it. If `isNeeded` is false, all waiters resume without a turn. */
  pass(isNeeded = true): void {
    if (!this.#isHeld) return;
    this.#isHeld = false;
    const queue = this.#queues.get(this.#name);
    for (let offer = queue?.first; offer !== undefined; offer = queue?.first) {
      queue?.delete(offer);
      if (offer(isNeeded)) return;
    }
    this.#queues.delete(this.#name);
  }
}
