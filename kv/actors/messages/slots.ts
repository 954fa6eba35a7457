/** Limits how much work runs at once. Work that waits gets its slots in order, after the work that needs fewer. */

export class Slots {
  readonly #limit: () => number;
  readonly #waiting: (readonly [count: number, start: () => void])[] = [];
  #used = 0;

  constructor(limit: () => number) {
    this.#limit = limit;
  }

  /** Whether the slots are free, and no work that waits would get them first. */
  hasRoom(count = 1): boolean {
    return (this.#waiting[0]?.[0] ?? Infinity) > count && this.#used + count <= this.#limit();
  }

  tryTake(count = 1): boolean {
    if (!this.hasRoom(count)) return false;
    this.#used += count;
    return true;
  }

  take(count = 1): Promise<void> {
    if (this.tryTake(count)) return Promise.resolve();
    const place = this.#waiting.findLastIndex(([other]) => other <= count) + 1;
    return new Promise((start) => this.#waiting.splice(place, 0, [count, start]));
  }

  free(count = 1): void {
    this.#used -= count;
    for (let next; (next = this.#waiting[0]) !== undefined && this.#used + next[0] <= this.#limit();) {
      this.#waiting.shift();
      this.#used += next[0];
      next[1]();
    }
  }
}
