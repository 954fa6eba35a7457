/** Limits how many messages of one type run at once on a thread. Those that wait get their slots in order. */
import { Fifo } from '../../../runtime/internal.ts';

export class Slots {
  readonly #limit: () => number;
  readonly #waiting = new Fifo<() => void>();
  #used = 0;

  constructor(limit: () => number) {
    this.#limit = limit;
  }

  async run<T>(work: () => Promise<T>): Promise<T> {
    if (this.#used < this.#limit()) this.#used += 1;
    else await new Promise<void>((start) => this.#waiting.push(start));
    try {
      return await work();
    } finally {
      const next = this.#waiting.shift();
      if (next === undefined) this.#used -= 1;
      else next();
    }
  }
}
