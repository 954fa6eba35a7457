/** Gives out the turns of one actor. Calls and stored work alternate, so that neither starves the other. */
import { Fifo, FifoSet } from '../../../runtime/internal.ts';
import type { ActorCall } from '../call.ts';

export interface TurnTaker {
  /** Whether a queued call may start. Stored work decides that for itself. */
  mayStart(call: ActorCall): boolean;
  /** Whether turns must wait for a commit. If so, it arranges for `resume` to be called. */
  mustWait(): boolean;
  /** Returns a promise only if the call has to wait. */
  answer(call: ActorCall): unknown;
  /** Called before turns, if other code has run since the previous turn. */
  beforeTurns(): void;
  /** Called after each turn that has ended at once. */
  afterTurn(): void;
  /** Gets the promise of a turn that waits. */
  track(turn: Promise<unknown>): void;
  /** Called when no further turn can start. */
  onRest(): void;
}

export class Turns {
  readonly calls: FifoSet<ActorCall> = new FifoSet();
  isTaken = false;
  readonly #actor: TurnTaker;
  #work: Fifo<() => unknown> | null = null;
  #isWorkNext = false;

  constructor(actor: TurnTaker) {
    this.#actor = actor;
  }

  get isIdle(): boolean {
    return !this.isTaken && this.calls.size === 0 && this.#work?.first === undefined;
  }

  /** Whether work that runs several methods in its turn should end the turn. */
  get mustYield(): boolean {
    return this.calls.size > 0 || this.#actor.mustWait();
  }

  /** Runs work in a turn of its own. */
  perform<T>(work: () => T | Promise<T>): Promise<T> {
    return new Promise((resolve) => {
      (this.#work ??= new Fifo()).push(() => {
        const result = work();
        resolve(result);
        return result;
      });
      this.resume();
    });
  }

  resume(): void {
    if (this.isTaken) return;
    const actor = this.#actor;
    this.isTaken = true;
    for (let isFirst = true; ; isFirst = false) {
      const call = this.#isWorkNext && this.#work?.first !== undefined ? undefined : this.#nextCall();
      if ((call === undefined && this.#work?.first === undefined) || actor.mustWait()) break;
      if (isFirst) actor.beforeTurns();
      this.#isWorkNext = call !== undefined;
      const turn = call === undefined ? this.#work?.shift()?.() : (this.calls.delete(call), actor.answer(call));
      if (turn instanceof Promise) return actor.track(turn.then(this.#onTurnEnded));
      actor.afterTurn();
    }
    this.isTaken = false;
    actor.onRest();
  }

  readonly #onTurnEnded = (): void => {
    this.isTaken = false;
    this.#actor.afterTurn();
    this.resume();
  };

  #nextCall(): ActorCall | undefined {
    const { first } = this.calls;
    if (first === undefined || this.#actor.mayStart(first)) return first;
    for (const call of this.calls) if (this.#actor.mayStart(call)) return call;
    return undefined;
  }
}
