/**
 * How many pages of a snapshot are under way at once. Votes take the same connection: on a slow one they would wait
 * behind the pages until they are given up. So there are fewer while pages take longer than they can (as in TCP Vegas).
 */
const PAGES_MAX = 8;
/** Well below the time of an attempt. */
const QUEUED_MS_MAX = 100;

export class PageWindow {
  size = 1;
  #quickestMs = Infinity;
  readonly #askedAtMs: Map<number, number> = new Map();

  onAsked(page: number, nowMs: number): void {
    // the answer may be to the first question, and would seem too quick
    if (!this.#askedAtMs.has(page)) this.#askedAtMs.set(page, nowMs);
  }

  onCome(page: number, nowMs: number): void {
    const askedAtMs = this.#askedAtMs.get(page);
    if (askedAtMs === undefined) return;
    this.#askedAtMs.delete(page);
    this.#quickestMs = Math.min(this.#quickestMs, nowMs - askedAtMs);
    const isQueued = nowMs - askedAtMs > this.#quickestMs + QUEUED_MS_MAX;
    this.size = isQueued ? Math.max(1, this.size - 1) : Math.min(PAGES_MAX, this.size + 1);
  }
}
