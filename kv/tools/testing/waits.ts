/**
 * Advances virtual time while a test is waiting for something, and only then. A test therefore never has to drive the
 * clock, and behaves the same if it is slow or does real I/O between two steps.
 */
import { runOutside } from '../../../runtime/internal.ts';
import { nextTurn, settle } from './virtual-clock.ts';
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
  /** Time does not advance until these promises have settled. */
  readonly #pauses: Set<Promise<unknown>> = new Set();
  #isRunning = false;

  /** `onThrown` receives the errors that events throw, such as an application's timer callback. */
  constructor(world: SimulatedWorld, onThrown: (error: unknown) => void) {
    this.#onThrown = onThrown;
    this.#world = world;
  }

  /** Resolves to true when `condition` holds after an event, or to false when `withinMs` has passed. */
  until(condition: () => boolean, withinMs: number): Promise<boolean> {
    return new Promise((resolve, reject) => {
      let hasThrown = false;
      const isOver = (): boolean => {
        try {
          return hasThrown || condition();
        } catch (error) {
          reject(error as Error);
          return (hasThrown = true);
        }
      };
      this.#open.add({ untilMs: this.#world.nowMs + withinMs, isOver, resolve, reject });
      // The cluster's events must not inherit the async context of this caller.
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

  /** Drops the open waits without settling them, so that a wait that the test has abandoned cannot fail it. */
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
    // Let a test that waits for several things register all of them before the first event.
    await settle();
    while (this.#open.size > 0) {
      try {
        await this.#next();
      } catch (error) {
        this.#onThrown(error);
      }
      // The continuations of finished waits run at the same virtual time.
      await settle();
    }
    this.#isRunning = false;
  }

  async #next(): Promise<void> {
    const open = [...this.#open];
    const untilMs = Math.min(...open.map((wait) => wait.untilMs));
    // Stop when the waits change: a new wait may have an earlier deadline, and `close` removes all of them.
    const isOther = (): boolean => this.#open.size !== open.length || this.#pauses.size > 0;
    // Messages leave at the end of an event, so those that the test has sent need an empty event.
    this.#world.clockwork.after(0, () => undefined);
    await this.#world.run(untilMs, () => isOther() || open.some(isOver));
    // Node.js reports unhandled rejections at the end of a turn. That must happen before the test stops the node.
    await nextTurn();
    for (const wait of open) {
      const isEnd = wait.isOver();
      if ((isEnd || wait.untilMs <= this.#world.nowMs) && this.#open.delete(wait)) wait.resolve(isEnd);
    }
    await Promise.allSettled(this.#pauses);
  }
}

const isOver = (wait: Wait): boolean => wait.isOver();
