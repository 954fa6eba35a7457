/**
 * Enforces a supervisor's limit of `intensity` restarts within `periodMs`. The caller passes the time from a monotonic
 * clock. OTP counts in whole seconds, whereas this window is exact to the millisecond.
 */

/** A sliding window of restart times. Adding a restart takes amortized constant time. */
export class RestartWindow {
  readonly #intensity: number;
  readonly #periodMs: number;
  /** The restart times, oldest first. The entries before `#first` have left the window. */
  #times: number[] = [];
  #first = 0;

  constructor(intensity: number, periodMs: number) {
    this.#intensity = intensity;
    this.#periodMs = periodMs;
  }

  /** The number of restarts in the window. */
  get size(): number {
    return this.#times.length - this.#first;
  }

  /** Records a restart, and returns true if the limit is exceeded. A restart exactly `periodMs` ago still counts. */
  add(nowMs: number): boolean {
    const oldest = nowMs - this.#periodMs;
    this.#times.push(nowMs);
    while ((this.#times[this.#first] as number) < oldest) this.#first += 1;
    // `intensity + 1` entries are enough to exceed the limit, so older entries are dropped.
    while (this.size > this.#intensity + 1) this.#first += 1;
    if (this.#first > this.#times.length / 2) {
      this.#times = this.#times.slice(this.#first);
      this.#first = 0;
    }
    return this.size > this.#intensity;
  }
}
