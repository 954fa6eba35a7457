/**
 * Checks the history of one counter actor. Its state is the list of the ids that it has counted, and every reply shows
 * that list. The list only grows, so no search is needed. The history is linearizable if all lists are prefixes of one
 * list, and no call sees or extends less than what had been seen before it started.
 */
import { Violation } from '../invariants.ts';

export type Ids = readonly number[];

export interface Attempt {
  readonly id: number;
  /** The length of the longest list that had been seen when the call started. */
  readonly seen: number;
  /** The call has thrown, or has failed with the outcome `not-applied`. */
  isRefused: boolean;
}

export class ActorHistory {
  longest: Ids = [];
  /** Several attempts have the same id if they share an idempotency key. */
  readonly #attempts: Attempt[] = [];

  begin(id: number): Attempt {
    const attempt = { id, seen: this.longest.length, isRefused: false };
    this.#attempts.push(attempt);
    return attempt;
  }

  /** Checks a state that a caller or a watcher has seen. */
  onSeen(ids: Ids): void {
    if (ids.some((id, i) => id !== (this.longest[i] ?? id)))
      throw new Violation(`a state was lost: both [${ids.join()}] and [${this.longest.join()}] were seen`);
    if (new Set(ids).size < ids.length) throw new Violation(`a call was applied twice: [${ids.join()}]`);
    if (ids.length > this.longest.length) this.longest = ids;
  }

  onRead({ id, seen }: Attempt, ids: Ids): void {
    this.onSeen(ids);
    if (ids.length < seen)
      throw new Violation(`call ${id} is stale: it read ${ids.length} ids, but ${seen} were seen before it began`);
  }

  onAdded({ id }: Attempt, ids: Ids): void {
    this.onSeen(ids);
    if (ids.at(-1) !== id) throw new Violation(`call ${id} has the result of another call: [${ids.join()}]`);
  }

  /** Runs after a final read. Timers add negative ids, and have no attempts. */
  finish(): void {
    for (const [index, id] of this.longest.entries()) {
      const isExplained =
        id < 0
          ? this.longest.slice(0, index).includes(-id)
          : this.#attempts.some((one) => one.id === id && !one.isRefused && one.seen <= index);
      if (!isExplained) throw new Violation(`no valid call or timer explains the id ${id} in [${this.longest.join()}]`);
    }
  }
}
