/**
 * Keeps what others can cause at will from filling the log: the same once a minute, and only so many different lines.
 */
import { plainText } from '../plain-text.ts';

/** So much of each is kept. */
const CHARACTERS_MAX = 1000;
const PERIOD_MS = 60_000;
const LINES_MAX = 50;

export class LogLimit {
  readonly #now: () => number;
  readonly #seen = new Set<string>();
  #since = 0;

  /** @param now milliseconds on a clock that never goes back */
  constructor(now: () => number) {
    this.#now = now;
    this.#since = now();
  }

  /** Whether a line about this may be written now. */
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
