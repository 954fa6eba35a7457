/**
 * The swaps of one key that one thread makes take turns. Of n at once all but one would fail and begin again: n² in
 * all, and a load that never drains. It is for speed alone; a swap out of turn is as safe as any.
 * The callers of one `once` take turns too: there it is the lock that keeps them apart.
 */
import { Line, onAbort, type Scheduler } from '../../runtime/internal.ts';
import { KeyMap } from '../key-map.ts';

/** The scheduler of a thread, or a backend. Each has lines of its own. */
type Owner = Pick<Scheduler, 'env'>;

/** Tells one that waits that it is its turn, or that it needs none; false when it does not take it. */
type Offer = (isNeeded: boolean) => boolean;

/** With less time left a turn is not taken: under overload each would else begin too late, and none be done. */
const SPARE_MS_MAX = 250;
const SPARE_SHARE = 0.1;

/** A key has an entry while an operation has its turn. The entry is null until another operation waits. */
const linesOf: WeakMap<Owner, Map<string, Line<Offer> | null>> = new WeakMap();

/** The place of one operation in the line of its key. */
export class Turn {
  readonly #at: Owner;
  readonly #lines: Map<string, Line<Offer> | null>;
  readonly #name: string;
  #isHeld = false;

  constructor(at: Owner, bucket: string, key: string) {
    this.#at = at;
    this.#name = `${bucket}\0${key}`;
    this.#lines = linesOf.get(at) ?? new KeyMap();
    linesOf.set(at, this.#lines);
  }

  /** False when it is another's. */
  take(): boolean {
    if (!this.#lines.has(this.#name)) {
      this.#lines.set(this.#name, null);
      this.#isHeld = true;
    }
    return this.#isHeld;
  }

  /** After `take` has failed. False when the time is up, the signal aborts, or no turn is needed any more. */
  wait(
    timeoutMs: number,
    signal: AbortSignal | undefined,
    spareMs: number = Math.min(SPARE_MS_MAX, timeoutMs * SPARE_SHARE),
  ): Promise<boolean> {
    const { env } = this.#at;
    const line = this.#lines.get(this.#name) ?? new Line<Offer>();
    this.#lines.set(this.#name, line);
    const latestMs = env.now() + timeoutMs - spareMs;
    return new Promise((resolve) => {
      const end = (): void => {
        line.delete(offer);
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
      line.add(offer);
      if (signal?.aborted === true) end();
    });
  }

  /** Hands it on, if this one has it. Not `isNeeded`: what all wait for is done. */
  pass(isNeeded = true): void {
    if (!this.#isHeld) return;
    this.#isHeld = false;
    const line = this.#lines.get(this.#name);
    for (let offer = line?.first; offer !== undefined; offer = line?.first) {
      line?.delete(offer);
      if (offer(isNeeded)) return;
    }
    this.#lines.delete(this.#name);
  }
}
