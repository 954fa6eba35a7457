/**
 * The methods that are running on one actor's object: at most one that may change it, and any number of read-only
 * methods. They share `this`, so a use of `this` has to be attributed to one of them.
 */
import { actorError } from '../error-messages.ts';
import { transactionInContext, transactionOnStack, type Transaction, type TransactionOwner } from './transaction.ts';

export class RunningMethods {
  writer: Transaction | null = null;
  readonly #owner: TransactionOwner;
  /** The read-only methods that are waiting, and will run more code. */
  #readers: Set<Transaction> | null = null;

  constructor(owner: TransactionOwner) {
    this.#owner = owner;
  }

  /** Whether the running code is a callback that an earlier writer has left behind. */
  get isLate(): boolean {
    const named = this.#inContext;
    return named?.isRunning === false && named.snapshot === null;
  }

  /** The signal of the read-only method in the async context. */
  get readerSignal(): AbortSignal | undefined {
    const named = this.#inContext;
    return named?.isRunning === true ? named.snapshot?.signal : undefined;
  }

  onReaderWaits(reader: Transaction): void {
    (this.#readers ??= new Set()).add(reader);
  }

  onReaderEnded(reader: Transaction): void {
    reader.isRunning = reader.isPending = false;
    if (this.#readers?.delete(reader) === true && this.writer !== null && reader.snapshot?.isChanged === true)
      this.writer.mayHaveLostChanges = true;
  }

  /**
   * The method that the running code belongs to, or null. If the async context names none of them, a read-only method
   * stands for all the others, because each has a state that is durable.
   *
   * @throws `invalid_value` if the code may belong to the writer or to a read-only method
   */
  find(operation: string): Transaction | null {
    const named = this.#inContext;
    if (named?.isRunning === true) return named;
    if (this.isLate) return null;
    const reader = this.#readers?.size ? [...this.#readers].at(-1) : undefined;
    if (reader !== undefined && this.writer !== null) throw ambiguous(operation, this.writer, reader);
    return reader ?? this.writer;
  }

  /** Like `find`, for what differs between tasks. The result may have ended. */
  findOwn(operation: string): Transaction | null {
    const named = this.#inContext;
    // A callback that an earlier task has left behind must not be taken for the task that is running now.
    if (named !== undefined && (named.isRunning || named.isStored || this.isLate)) return named;
    const tasks = [...(this.#readers ?? [])].filter(({ isStored }) => isStored);
    const [one = null, other] = this.writer === null ? tasks : [this.writer, ...tasks];
    if (one !== null && other !== undefined) throw ambiguous(operation, one, other);
    return one;
  }

  /** Like `find`, for an operation that only the writer may use. */
  findChanging(operation: string): Transaction | null {
    return this.#inContext?.isRunning === true || this.isLate
      ? this.find(operation)
      : (this.writer ?? this.find(operation));
  }

  /**
   * Other services drop a request with a call id that they have seen, so a method must never get the id of another:
   *
   * 1. Two tasks of one actor pass a callback to a rate limiter, and each callback reads `this.callId`.
   * 2. The limiter starts the second callback in the async context of the first task.
   *
   * The id is therefore refused while another method may still ask for its own. @throws `invalid_value`
   */
  callIdOf(method: Transaction): string {
    if (transactionOnStack() !== method) {
      const isNamed = this.#inContext === method;
      const mayAsk = (other: Transaction): boolean =>
        !isNamed || (!other.hasReadCallId && (other.snapshot === null || other.isStored));
      for (const other of [this.writer, ...(this.#readers ?? [])])
        if (other !== null && other !== method && mayAsk(other)) throw ambiguous('callId', method, other);
    }
    method.hasReadCallId = true;
    return method.callId;
  }

  /**
   * A callback of the writer that runs in the async context of a read-only method changes that method's copy of the
   * state. The writer must not commit without the change. @throws `invalid_value`
   */
  assertNothingLost(writer: Transaction): void {
    for (const { snapshot } of this.#readers ?? []) writer.mayHaveLostChanges ||= snapshot?.isChanged === true;
    if (writer.mayHaveLostChanges) throw actorError('actor_change_misplaced', 'not-applied', { call: writer.label });
  }

  get #inContext(): Transaction | undefined {
    const named = transactionInContext();
    return named?.owner === this.#owner ? named : undefined;
  }
}

function ambiguous(operation: string, one: Transaction, other: Transaction): Error {
  return actorError('actor_call_ambiguous', 'not-applied', { operation, call: one.label, other: other.label });
}
