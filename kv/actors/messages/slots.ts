/** Limits how much work runs at once. Work that waits gets its slots in order. */
import { Fifo } from '../../../runtime/internal.ts';

export class Slots {
  readonly #limit: () => number;
  readonly #waiting = new Fifo<readonly [count: number, start: () => void]>();
  #used = 0;

  constructor(limit: () => number) {
    this.#limit = limit;
  }

  /** Takes slots only if they are free and nothing waits. */
  tryTake(count = 1): boolean {
    if (this.#waiting.first !== undefined || this.#used + count > this.#limit()) return false;
    this.#used += count;
    return true;
  }

  take(count = 1): Promise<void> {
    return new Promise((start) => (this.tryTake(count) ? start() : this.#waiting.push([count, start])));
  }

  free(count = 1): void {
    this.#used -= count;
    for (let next; (next = this.#waiting.first) !== undefined && this.#used + next[0] <= this.#limit();) {
      this.#waiting.shift();
      this.#used += next[0];
      next[1]();
    }
  }
}
