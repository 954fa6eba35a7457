/**
 * The starts that count against a rate. A start counts for `perMs` from the latest moment at which it can have been, so
 * no delay and no clock of another instance can put too many into one window (PROTOCOL.md, 11.24).
 */
import type { ActorRate } from '../options.ts';

export type StoredWindow = [untilMs: number, count: number][];

/** Starts that are close in time share an entry, so a window has about this many. */
const ENTRIES = 128;
/** Starts leave at up to this multiple of the rate, so that a delay is not passed on from window to window. */
const PACE = 1.5;
/** Clocks may differ in their speed by this factor. */
export const DRIFT = 1.01;

export class RateWindow {
  count = 0;
  /** In the order of their times. */
  readonly entries: StoredWindow;
  /** When the latest start has left the window. */
  #leftMs = -Infinity;

  constructor(entries: StoredWindow = []) {
    this.entries = entries;
    for (const [, count] of entries) this.count += count;
  }

  add(count: number, usedMs: number, rate: ActorRate | undefined): void {
    if (rate === undefined || count === 0) return;
    const [last, untilMs] = [this.entries.at(-1), usedMs + DRIFT * rate.perMs];
    if (last !== undefined && last[0] >= untilMs) last[1] += count;
    else this.entries.push([untilMs + rate.perMs / ENTRIES, count]);
    this.count += count;
  }

  /**
   * Removes the starts that no longer count, and returns when it should be called next. They leave at an even pace.
   * Otherwise a backlog would start in bursts, and a message of another group could wait behind a whole burst.
   */
  expire(nowMs: number, rate: ActorRate | undefined): number {
    const { entries } = this;
    const gapMs = rate === undefined ? 0 : rate.perMs / rate.limit / PACE;
    // An entry may stem from a longer window.
    const latestMs = rate === undefined ? nowMs : nowMs + (DRIFT + 1 / ENTRIES) * rate.perMs;
    for (const entry of entries) entry[0] = Math.min(entry[0], latestMs);
    for (let first; (first = entries[0]) !== undefined; entries.shift()) {
      const dueMs = Math.max(first[0], this.#leftMs + gapMs);
      if (dueMs > nowMs) return dueMs;
      const count = gapMs === 0 ? first[1] : Math.min(first[1], 1 + Math.floor((nowMs - dueMs) / gapMs));
      this.#leftMs = dueMs + (count - 1) * gapMs;
      this.count -= count;
      if ((first[1] -= count) > 0) return this.#leftMs + gapMs;
    }
    return Infinity;
  }
}
