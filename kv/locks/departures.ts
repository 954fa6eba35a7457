/**
 * Takes tickets out of the queues, one change at a time for each lock: those that have to go meanwhile go together in
 * the next one. Who has only waited goes with all that come in the same turn. So a lock that thousands stop waiting for
 * at once has not to be handed on by one after the other.
 */
import { KeyMap } from '../key-map.ts';
import type { Key } from '../paxos/messages.ts';
import { addTo } from '../../runtime/sets.ts';

/** Calls `done` when the change has been tried, whatever came of it. */
export type TakeOut<T> = (key: Key, gone: readonly T[], done: () => void) => void;

export class Departures<T> {
  readonly #takeOut: TakeOut<T>;
  readonly #nextTurn: (fn: () => void) => void;
  /** Those that are to go next, by lock. */
  readonly #next: Map<Key, Set<T>> = new KeyMap();
  /** Locks with a change under way. */
  readonly #changing: Map<Key, true> = new KeyMap();

  constructor(takeOut: TakeOut<T>, nextTurn: (fn: () => void) => void) {
    this.#takeOut = takeOut;
    this.#nextTurn = nextTurn;
  }

  /** `isUrgent`: others wait for it. */
  add(key: Key, one: T, isUrgent: boolean): void {
    const isFirst = !this.#next.has(key);
    addTo(this.#next, key, one);
    if (isUrgent) this.#go(key);
    else if (isFirst) this.#nextTurn(() => this.#go(key));
  }

  #go(key: Key): void {
    const gone = this.#next.get(key);
    if (gone === undefined || this.#changing.has(key)) return;
    this.#next.delete(key);
    this.#changing.set(key, true);
    this.#takeOut(key, [...gone], () => {
      this.#changing.delete(key);
      this.#go(key);
    });
  }
}
