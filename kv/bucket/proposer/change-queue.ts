/**
 * Changes of one key wait for each other in their proposer: two at a time would only refuse each other's ballots, and
 * the one after can go on with the ballot that was promised to the one before. One by one they are also answered in the
 * order in which they were asked for.
 */
import { Line } from '../../../runtime/internal.ts';
import { KeyMap } from '../../key-map.ts';
import type { Key } from '../../paxos/messages.ts';
import type { Operation } from '../../paxos/operation.ts';

/** At most so much of its time is given up. */
const SPARE_SHARE = 0.1;

export class ChangeQueue {
  /** Of every key that is being changed: those that wait. */
  readonly #lines: Map<Key, Line<Operation> | null> = new KeyMap();
  readonly waiting: Set<Operation> = new Set();

  has(key: Key): boolean {
    return this.#lines.has(key);
  }

  /** True: it may begin. False: it waits for its turn. */
  enter(operation: Operation): boolean {
    const { key } = operation;
    let line = this.#lines.get(key);
    if (line === undefined) {
      this.#lines.set(key, null);
      return true;
    }
    if (line === null) this.#lines.set(key, (line = new Line()));
    line.add(operation);
    this.waiting.add(operation);
    return false;
  }

  /**
   * A change has its answer: which may begin now? Not those with too little time left, if another one waits behind
   * them: under overload each would begin just before its end, and none be done. They wait until their time is up.
   */
  next({ key, attempts, sentAtMs }: Operation, nowMs: number): Operation | null {
    const line = this.#lines.get(key);
    const neededMs = attempts === 0 ? 0 : 3 * (nowMs - sentAtMs);
    for (let next = line?.first; line != null && next !== undefined; next = line.first) {
      line.delete(next);
      const { deadlineMs, sinceMs } = next;
      if (line.size > 0 && deadlineMs - nowMs < Math.min(neededMs, SPARE_SHARE * (deadlineMs - sinceMs))) continue;
      this.waiting.delete(next);
      return next;
    }
    this.#lines.delete(key);
    return null;
  }

  /** Takes out one that waits; false when it does not. */
  remove(operation: Operation): boolean {
    this.#lines.get(operation.key)?.delete(operation);
    return this.waiting.delete(operation);
  }
}
