/**
 * Virtual time for code that runs in promises: one event at a time, then everything that it set going (promises and
 * what they defer), then what was put off to the end of the turn, and only then the next event. Nothing but this order
 * decides what runs when.
 */
import { Agenda } from './agenda.ts';

/** After so many events Node's own event loop gets a turn: garbage is finalised, and a test's deadline can fire. */
const EVENTS_PER_TURN = 2000;

/** Node's own, also where that of a simulated machine takes its place. */
const { setImmediate: yieldTurn } = globalThis;

/** Resolves when Node's own event loop has had a turn. */
export function nextTurn(): Promise<void> {
  return new Promise((resolve) => yieldTurn(resolve));
}

/** What the clocks of machines show at first, unless it matters. */
const EPOCH_MS = 1_700_000_000_000;

export class Clockwork {
  /** What a clock that is right shows when the run begins, in milliseconds since 1970. */
  readonly epochMs: number;
  readonly #agenda: Agenda = new Agenda();
  #endings: (() => void)[] = [];
  #sinceTurn = 0;

  constructor(epochMs: number = EPOCH_MS) {
    this.epochMs = epochMs;
  }

  get nowMs(): number {
    return this.#agenda.nowMs;
  }

  after(delayMs: number, run: () => void): void {
    this.#agenda.after(delayMs, run);
  }

  endOfTurn(run: () => void): void {
    this.#endings.push(run);
  }

  /** Runs until that time, or until `isOver` says so after an event. */
  async run(untilMs: number, isOver: () => boolean = () => false): Promise<void> {
    while (!isOver() && this.#agenda.step(untilMs)) {
      await settle();
      while (this.#endings.length > 0) {
        const endings = this.#endings;
        this.#endings = [];
        for (const end of endings) end();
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
 * Resolves when no promise has anything left to do: a tick that a microtask queues runs after all microtasks, those to
 * come too.
 */
export function settle(): Promise<void> {
  return new Promise((resolve) => queueMicrotask(() => process.nextTick(resolve)));
}
