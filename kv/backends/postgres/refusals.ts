/**
 * What the server has refused on one lane. Each kind of work has its own backoff, so that the rest continues: reads
 * while the database is read-only, and deletes while it has no room for values.
 */
import type { Env } from '../../../runtime/index.ts';
import { Backoff } from '../backoff.ts';
import type { Batch, Refused } from './exchange.ts';
import { needsRoom, type WriteRequest } from './requests.ts';

const RECHECK_MS = 500;

export class Refusals {
  /** Batches that need no room, such as deletes and resolutions. While they are held back, all batches are. */
  readonly batches: Backoff;
  /** Batches that need room. */
  readonly values: Backoff;
  readonly background: Backoff;
  readonly #other: Backoff;
  /** Whether an empty batch must show that writes are possible again. */
  #needsProbe = false;

  constructor(env: Env) {
    this.batches = new Backoff(env);
    this.values = new Backoff(env);
    this.background = new Backoff(env);
    this.#other = new Backoff(env);
  }

  get reason(): Error | null {
    return this.values.reason ?? this.batches.reason ?? this.#other.reason ?? this.background.reason;
  }

  get isProbeDue(): boolean {
    return this.#needsProbe && this.batches.waitMs === 0;
  }

  /** The time until work that is held back is due, or until `reason` must be checked again. */
  get idleMs(): number {
    const waits = [this.batches, this.values, this.background].map(({ waitMs }) => waitMs || Infinity);
    return Math.min(...waits, this.reason === null ? Infinity : RECHECK_MS);
  }

  isAnyDue(writes: ReadonlySet<WriteRequest>): boolean {
    if (writes.size === 0 || this.batches.waitMs > 0) return false;
    return this.values.waitMs === 0 || [...writes].some(({ input }) => !needsRoom(input));
  }

  onBatch(): void {
    this.#needsProbe = false;
  }

  onRefused({ part, reason }: Refused, batch: Batch | null): void {
    if (part === 'background') return this.background.onRefused(reason);
    if (batch === null) return this.#other.onRefused(reason);
    const hasValues = !batch.isResolution && batch.writes.some(needsRoom);
    (hasValues ? this.values : this.batches).onRefused(reason);
    this.#needsProbe = true;
  }
}
