/**
 * Backpressure for an acceptor's replies. A few small requests can produce hundreds of megabytes of replies, and a
 * non-voting node cannot predict that. After a large reply, further requests from the same node wait in FIFO order
 * until the event loop has had a turn and the connection has drained.
 */
import { innerOf, FifoSet, nameAtom, tuple2 } from '../../../runtime/internal.ts';
import type { Atom, Self } from '../../../runtime/index.ts';
import { awaitDrain } from '../../waiting.ts';
import type { RequestBatch } from '../wire.ts';

/** The acceptor's process sends `{ RESUME, Node }` to itself when the requests of that node may continue. */
export const RESUME: Atom = nameAtom('$go_on');
/** The most queued request bytes per node. Further requests are dropped, because their replies could take gigabytes. */
const WAITING_BYTES_MAX = 64 << 20;
const PAUSE_MS_MAX = 1000;
const BATCH_OVERHEAD_BYTES = 1024;
const BATCHES_PER_TURN = 16;

interface Waiting {
  /** The unanswered rest of a partly answered batch. */
  rest: RequestBatch | undefined;
  readonly queue: FifoSet<RequestBatch>;
  bytes: number;
}

/** Answers a batch. After a large reply, it returns the unanswered rest. */
type Answer = (batch: RequestBatch) => RequestBatch | undefined;

export class Pacer {
  readonly #self: Self;
  readonly #answer: Answer;
  readonly #waiting: Map<Atom, Waiting> = new Map();

  constructor(self: Self, answer: Answer) {
    this.#self = self;
    this.#answer = answer;
  }

  /** Answers or queues a batch. Returns false if the batch was dropped. */
  take(batch: RequestBatch): boolean {
    const node = batch.from.nodeAtom;
    const waiting = this.#waiting.get(node);
    if (waiting === undefined) {
      const rest = this.#answer(batch);
      if (rest !== undefined) this.#pause(node, { rest, queue: new FifoSet(), bytes: 0 });
      return true;
    }
    if (waiting.bytes > WAITING_BYTES_MAX) return false;
    waiting.queue.add(batch);
    waiting.bytes += BATCH_OVERHEAD_BYTES + batch.bytes.length;
    return true;
  }

  resume(node: Atom): void {
    const waiting = this.#waiting.get(node);
    this.#waiting.delete(node);
    // Queued requests are discarded if their node has disconnected.
    if (waiting === undefined || !innerOf(this.#self).scheduler.outside.nodes().includes(node)) return;
    try {
      for (let i = 0; i < BATCHES_PER_TURN && this.#answerNext(waiting); i++);
    } finally {
      if (waiting.rest !== undefined || waiting.queue.size > 0) this.#pause(node, waiting);
    }
  }

  /** Answers the next batch. Returns false if there was none, or if its reply was large. */
  #answerNext(waiting: Waiting): boolean {
    const batch = waiting.rest ?? waiting.queue.first;
    if (batch === undefined) return false;
    if (waiting.queue.delete(batch)) waiting.bytes -= BATCH_OVERHEAD_BYTES + batch.bytes.length;
    waiting.rest = undefined; // Cleared first, because a malformed batch throws.
    waiting.rest = this.#answer(batch);
    return waiting.rest === undefined;
  }

  #pause(node: Atom, waiting: Waiting): void {
    const self = this.#self;
    const { env, outside } = innerOf(self).scheduler;
    this.#waiting.set(node, waiting);
    const wake = (): void => void (self.signal.aborted || self.send(self.pid, tuple2(RESUME, node)));
    void awaitDrain(env, PAUSE_MS_MAX, () => outside.drained(node)).then(wake);
  }
}
