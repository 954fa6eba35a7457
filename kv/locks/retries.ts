/**
 * What could not be decided is tried again as soon as there is a quorum, and what comes in masses is done in turn: a
 * part at a time.
 */
import type { Env, TimerHandle } from '../../runtime/index.ts';
import { AT_ONCE } from '../bucket/admission.ts';

const AGAIN_MS = 20;
/** Where others never end, at least so many go on. */
const LEAST = 16;

export class Retries<T> {
  readonly #env: Env;
  readonly #load: { readonly running: number | null };
  readonly #go: (one: T) => void;
  readonly #waiting: Set<T> = new Set();
  #timer: TimerHandle | null = null;

  /** `running`: how many operations are under way; null: nothing can be done now. */
  constructor(env: Env, load: { readonly running: number | null }, go: (one: T) => void) {
    this.#env = env;
    this.#load = load;
    this.#go = go;
  }

  /** At once while there is room. */
  soon(one: T): void {
    if ((this.#load.running ?? AT_ONCE) < AT_ONCE) this.#go(one);
    else this.add(one);
  }

  add(one: T): void {
    this.#waiting.add(one);
    this.#timer ??= this.#env.setTimer(AGAIN_MS, this.#onTime, true);
  }

  delete(one: T): void {
    this.#waiting.delete(one);
  }

  stop(): void {
    this.#timer?.cancel();
  }

  readonly #onTime = (): void => {
    this.#timer = null;
    const { running } = this.#load;
    let room = running === null ? 0 : Math.max(LEAST, AT_ONCE - running);
    for (const one of this.#waiting) {
      if (room === 0) break;
      room -= 1;
      this.#waiting.delete(one);
      this.#go(one);
    }
    if (this.#waiting.size > 0) this.#timer ??= this.#env.setTimer(AGAIN_MS, this.#onTime, true);
  };
}
