/** Rate-limits log lines that a peer can trigger. Each distinct line is logged once a minute, up to a fixed number. */
import { plainText } from '../plain-text.ts';

/** Lines are compared by this many leading characters. */
const CHARACTERS_MAX = 1000;
const PERIOD_MS = 60_000;
const LINES_MAX = 50;

export class LogLimit {
  readonly #now: () => number;
  readonly #seen = new Set<string>();
  #since = 0;

  /** @param now a monotonic clock, in milliseconds */
  constructor(now: () => number) {
    this.#now = now;
    this.#since = now();
  }

  /** Returns true if a line with this key may be logged now, and records it. */
  admits(about: string): boolean {
    const what = plainText(about, CHARACTERS_MAX);
    if (this.#now() - this.#since >= PERIOD_MS) {
      this.#since = this.#now();
      this.#seen.clear();
    }
    if (this.#seen.has(what) || this.#seen.size >= LINES_MAX) return false;
    this.#seen.add(what);
    return true;
  }
}
