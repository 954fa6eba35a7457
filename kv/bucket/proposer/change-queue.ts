/**
 * Changes of one key wait for each other in their proposer: two at a time would only refuse each other's ballots, and
 * the one after can go on with the ballot that was promised to the one before. One by one they are also answered in the
 * order in which they were asked for.
 */
import { Fifo } from '../../../runtime/fifo.ts';
import { KeyMap } from '../../key-map.ts';
import type { Key } from '../../paxos/messages.ts';
import type { Operation } from '../../paxos/operation.ts';

export class ChangeQueue {
  /** Of every key that is being changed: those that wait, and some that were taken out since. */
  readonly #lines: Map<Key, Fifo<Operation> | null> = new KeyMap();
  readonly waiting: Set<Operation> = new Set();

  /** True: it may begin. False: it waits for its turn. */
  enter(operation: Operation): boolean {
    const { key } = operation;
    let line = this.#lines.get(key);
    if (line === undefined) {
      this.#lines.set(key, null);
      return true;
    }
    if (line === null) this.#lines.set(key, (line = new Fifo()));
    line.push(operation);
    this.waiting.add(operation);
    return false;
  }

  /** One change of the key has its answer: which may begin now? */
  next(key: Key): Operation | null {
    const line = this.#lines.get(key);
    for (let next = line?.shift(); next !== undefined; next = line?.shift()) if (this.waiting.delete(next)) return next;
    this.#lines.delete(key);
    return null;
  }

  /** Takes out one that waits; false when it does not. */
  remove(operation: Operation): boolean {
    if (!this.waiting.delete(operation)) return false;
    const line = this.#lines.get(operation.key);
    while (line?.first !== undefined && !this.waiting.has(line.first)) line.shift();
    return true;
  }
}
