/**
 * A deterministic event loop with virtual time. It runs one event, then all microtasks that the event caused, then the
 * end-of-turn callbacks, and only then the next event. Nothing else affects the order of execution.
 */
import { EventQueue } from './event-queue.ts';

/** After this many events the real event loop gets a turn, so that finalizers and test timeouts can run. */
const EVENTS_PER_TURN = 2000;

/** The real `setImmediate`, saved before node-globals.ts replaces it. */
const { setImmediate: yieldTurn } = globalThis;

/** Resolves after one turn of the real event loop. */
export function nextTurn(): Promise<void> {
  return new Promise((resolve) => yieldTurn(resolve));
}

/** The default system time at the start of a simulation. */
const EPOCH_MS = 1_700_000_000_000;

export class VirtualClock {
  /** The true system time at the start of the simulation, in milliseconds since 1970. */
  readonly epochMs: number;
  /** The system time is ahead by this much while a test skips time. The clock that guards the leases is not. */
  aheadMs = 0;
  readonly #queue: EventQueue = new EventQueue();
  #endOfTurnCallbacks: (() => void)[] = [];
  #sinceTurn = 0;

  constructor(epochMs: number = EPOCH_MS) {
    this.epochMs = epochMs;
  }

  get nowMs(): number {
    return this.#queue.nowMs;
  }

  after(delayMs: number, run: () => void): void {
    this.#queue.after(delayMs, run);
  }

  endOfTurn(run: () => void): void {
    this.#endOfTurnCallbacks.push(run);
  }

  /** Runs events until `untilMs`, or until `isOver` returns true after an event. */
  async run(untilMs: number, isOver: () => boolean = () => false): Promise<void> {
    while (!isOver() && this.#queue.step(untilMs)) {
      await settle();
      while (this.#endOfTurnCallbacks.length > 0) {
        const callbacks = this.#endOfTurnCallbacks;
        this.#endOfTurnCallbacks = [];
        for (const end of callbacks) end();
        await settle();
      }
      this.#sinceTurn += 1;
      if (this.#sinceTurn < EVENTS_PER_TURN) continue;
      this.#sinceTurn = 0;
      await nextTurn();
    }
  }
}

/**
 * Resolves when the microtask queue is empty. A `nextTick` callback that a microtask queues runs after all microtasks,
 * including those that are queued later.
 */
export function settle(): Promise<void> {
  return new Promise((resolve) => queueMicrotask(() => process.nextTick(resolve)));
}
