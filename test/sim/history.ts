/** Records the calls and results of clients for each key in real-time order, and checks that they are linearizable. */
import { describeHistory } from './describe.ts';
import { Violation } from './invariants.ts';
import { isLinearizable } from './linearizable.ts';
import type { Key } from '../../kv/paxos/messages.ts';
import type { HistoryOperation, Value } from './linearizable.ts';

export class History {
  readonly #operations = new Map<Key, HistoryOperation[]>();
  #stamp = 0;

  /** Records the start of an operation. For an erase, `target` is the id of the operation that created the key. */
  call(key: Key, id: number, kind: HistoryOperation['kind'], target = -1): HistoryOperation {
    const operation: HistoryOperation = {
      id,
      kind,
      target,
      calledAt: ++this.#stamp,
      answeredAt: Infinity,
      result: undefined,
    };
    this.#of(key).push(operation);
    return operation;
  }

  answer(operation: HistoryOperation, result: Value | undefined): void {
    operation.answeredAt = ++this.#stamp;
    operation.result = result;
  }

  /** Removes an operation that reported that it had no effect. The history must be linearizable without it. */
  withdraw(key: Key, operation: HistoryOperation): void {
    const operations = this.#of(key);
    operations.splice(operations.indexOf(operation), 1);
  }

  finish(): void {
    for (const [key, operations] of this.#operations) {
      if (!isLinearizable(operations)) {
        throw new Violation(`the history of ${key} is not linearizable:\n${describeHistory(operations)}`);
      }
    }
  }

  #of(key: Key): HistoryOperation[] {
    let operations = this.#operations.get(key);
    if (operations === undefined) this.#operations.set(key, (operations = []));
    return operations;
  }
}
