/** Who waits for the answer to a request. One whose asker has gone, as a command by Ctrl-C, is wanted no more. */
import type { Ref, Self } from '../../runtime/index.ts';
import { GenServer, type From } from '../../supervisors/index.ts';
import type { RequestAnswer } from './state.ts';

interface Asker {
  readonly from: From;
  readonly token: string | undefined;
  readonly monitor: Ref;
}

export class Askers {
  readonly #self: Self;
  /** By the ids of their requests. */
  readonly #all: Map<number, Asker> = new Map();
  #lastId = 0;

  constructor(self: Self) {
    this.#self = self;
  }

  get size(): number {
    return this.#all.size;
  }

  /** The id of its request. */
  add(from: From, token: string | undefined): number {
    this.#all.set(++this.#lastId, { from, token, monitor: this.#self.monitor(from[0]) });
    return this.#lastId;
  }

  answer(id: number, answer: RequestAnswer): void {
    const asker = this.#all.get(id);
    if (asker === undefined) return;
    this.#remove(id, asker);
    GenServer.reply(asker.from, answer, { self: this.#self });
  }

  /** Forgets the first that fits, and gives the id of its request. */
  take(fits: (asker: Asker) => boolean): number | null {
    for (const [id, asker] of this.#all) {
      if (!fits(asker)) continue;
      this.#remove(id, asker);
      return id;
    }
    return null;
  }

  #remove(id: number, { monitor }: Asker): void {
    this.#all.delete(id);
    this.#self.demonitor(monitor);
  }
}
