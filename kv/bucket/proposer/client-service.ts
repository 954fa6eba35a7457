/**
 * The proposer's side of `client.ts`. It runs and cancels the operations of other threads, and sends each client its
 * outcomes as one message per event loop turn.
 */
import { TermWriter } from '../../../runtime/internal.ts';
import type { Env, Pid, Self } from '../../../runtime/index.ts';
import type { Operation } from '../../paxos/operation.ts';
import type { LocalProposer } from '../context.ts';
import {
  createOperationOf,
  outcomesTerm,
  pushOutcome,
  readRuns,
  type OperationRequest,
  type Settle,
} from '../requests.ts';

interface Engine extends Pick<LocalProposer, 'cancel'> {
  run(operation: Operation, request: OperationRequest): void;
}

/** The outcomes that wait to be sent to one client. */
interface Outbox {
  readonly client: Pid;
  readonly writer: TermWriter;
}

export class ClientService {
  readonly #engine: Engine;
  readonly #self: Self;
  readonly #env: Env;
  readonly #outboxes: Map<string, Outbox> = new Map();
  /** The running operations that can be canceled, by client and id. Most operations cannot be. */
  readonly #cancellable: Map<string, Operation> = new Map();
  #isFlushing = false;

  constructor(engine: Engine, self: Self, env: Env) {
    this.#engine = engine;
    this.#self = self;
    this.#env = env;
  }

  onRun(client: Pid, bytes: Uint8Array): void {
    const now = this.#env.now();
    readRuns(bytes, (id, request, isCancellable) => {
      const cancelKey = isCancellable ? operationKey(client, id) : null;
      const settle: Settle = (settled) => {
        if (cancelKey !== null) this.#cancellable.delete(cancelKey);
        pushOutcome(this.#outboxOf(client).writer, id, settled, request);
        this.#armFlush();
      };
      const operation = createOperationOf(request, this.#env, now, settle);
      if (cancelKey !== null) this.#cancellable.set(cancelKey, operation);
      this.#engine.run(operation, request);
    });
  }

  onCancel(client: Pid, ids: readonly number[]): void {
    for (const id of ids) {
      const operation = this.#cancellable.get(operationKey(client, id));
      if (operation !== undefined) this.#engine.cancel(operation);
    }
  }

  #outboxOf(client: Pid): Outbox {
    const known = this.#outboxes.get(client.key);
    if (known !== undefined) return known;
    const outbox: Outbox = { client, writer: new TermWriter() };
    this.#outboxes.set(client.key, outbox);
    return outbox;
  }

  #armFlush(): void {
    if (this.#isFlushing) return;
    this.#isFlushing = true;
    this.#env.endOfTurn(this.#flush);
  }

  readonly #flush = (): void => {
    this.#isFlushing = false;
    if (this.#self.signal.aborted) return;
    for (const { client, writer } of this.#outboxes.values()) this.#self.send(client, outcomesTerm(writer.take()));
    this.#outboxes.clear();
  };
}

function operationKey(client: Pid, id: number): string {
  return `${client.key} ${id}`;
}
