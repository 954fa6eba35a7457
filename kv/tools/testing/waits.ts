/**
 * When time runs: while somebody waits for something, and only then. So a test that reads a file between two steps, or
 * is slow, is the same test; and whoever waits never has to move the clock himself.
 */
import { runOutside } from '../../../runtime/internal.ts';
import { nextTurn, settle } from './clockwork.ts';
import type { SimulatedWorld } from './world.ts';

interface Wait {
  readonly untilMs: number;
  readonly isOver: () => boolean;
  readonly resolve: (isOver: boolean) => void;
  readonly reject: (error: unknown) => void;
}

export class Waits {
  readonly #world: SimulatedWorld;
  readonly #onThrown: (error: unknown) => void;
  readonly #open: Set<Wait> = new Set();
  /** Until these have settled time stands still. */
  readonly #pauses: Set<Promise<unknown>> = new Set();
  #isRunning = false;

  /** `onThrown` hears what an event throws, as a timer of a program. */
  constructor(world: SimulatedWorld, onThrown: (error: unknown) => void) {
    this.#onThrown = onThrown;
    this.#world = world;
  }

  /** Resolves when `isSo` says so, which is asked after each event: true; false when that much time has passed. */
  until(isSo: () => boolean, withinMs: number): Promise<boolean> {
    return new Promise((resolve, reject) => {
      let hasThrown = false;
      const isOver = (): boolean => {
        try {
          return hasThrown || isSo();
        } catch (error) {
          reject(error as Error);
          return (hasThrown = true);
        }
      };
      this.#open.add({ untilMs: this.#world.nowMs + withinMs, isOver, resolve, reject });
      // the events of the cluster belong to nobody's request
      if (!this.#isRunning) runOutside(() => void this.#run());
    });
  }

  async pauseFor<T>(promise: Promise<T>): Promise<T> {
    this.#pauses.add(promise);
    try {
      return await promise;
    } finally {
      this.#pauses.delete(promise);
    }
  }

  /** Whatever is still awaited never comes: the test that began it, and left it alone, is not to fail for it. */
  close(): void {
    this.#open.clear();
  }

  reject(error: unknown): void {
    const open = [...this.#open];
    this.#open.clear();
    for (const { reject } of open) reject(error);
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    // whoever waits for several things at once has begun them all before the first event
    await settle();
    while (this.#open.size > 0) {
      try {
        await this.#next();
      } catch (error) {
        this.#onThrown(error);
      }
      // what follows from what is over happens at the same time
      await settle();
    }
    this.#isRunning = false;
  }

  async #next(): Promise<void> {
    const open = [...this.#open];
    const untilMs = Math.min(...open.map((wait) => wait.untilMs));
    // whoever comes to wait meanwhile may wait for less, and after `close` nobody does
    const isOther = (): boolean => this.#open.size !== open.length || this.#pauses.size > 0;
    // what the test has begun was no event, and what it sent leaves at the end of one
    this.#world.clockwork.after(0, () => undefined);
    await this.#world.run(untilMs, () => isOther() || open.some(isOver));
    // only then Node tells what was rejected and not awaited: the test may end that node next
    await nextTurn();
    for (const wait of open) {
      const isEnd = wait.isOver();
      if ((isEnd || wait.untilMs <= this.#world.nowMs) && this.#open.delete(wait)) wait.resolve(isEnd);
    }
    await Promise.allSettled(this.#pauses);
  }
}

const isOver = (wait: Wait): boolean => wait.isOver();
