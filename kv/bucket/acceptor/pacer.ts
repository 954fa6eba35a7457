/**
 * Small requests can ask for hundreds of megabytes, and a non-voting node cannot know that it does. After a large
 * answer its further requests wait, in their order, until the thread has had a turn and its connection has room.
 */
import { innerOf, Line, nameAtom, tuple2 } from '../../../runtime/internal.ts';
import type { Atom, Self } from '../../../runtime/index.ts';
import { awaitDrain } from '../../common/waiting.ts';
import type { RequestBatch } from '../wire.ts';

/** With the node whose requests may go on: the process tells itself. */
export const GO_ON: Atom = nameAtom('$go_on');
/** More are dropped as by a network: to answer them could take gigabytes. */
const WAITING_BYTES_MAX = 64 << 20;
const REST_MS_MAX = 1000;
const BATCH_BYTES = 1024;
const BATCHES_IN_A_TURN = 16;

interface Waiting {
  /** What is left of the one that was begun. */
  rest: RequestBatch | undefined;
  readonly line: Line<RequestBatch>;
  bytes: number;
}

/** Gives what is left of the batch, after a large answer. */
type Answer = (batch: RequestBatch) => RequestBatch | undefined;

export class Pacer {
  readonly #self: Self;
  readonly #answer: Answer;
  readonly #waiting: Map<Atom, Waiting> = new Map();

  constructor(self: Self, answer: Answer) {
    this.#self = self;
    this.#answer = answer;
  }

  /** False: it is dropped. */
  take(batch: RequestBatch): boolean {
    const node = batch.from.nodeAtom;
    const waiting = this.#waiting.get(node);
    if (waiting === undefined) {
      const rest = this.#answer(batch);
      if (rest !== undefined) this.#pause(node, { rest, line: new Line(), bytes: 0 });
      return true;
    }
    if (waiting.bytes > WAITING_BYTES_MAX) return false;
    waiting.line.add(batch);
    waiting.bytes += BATCH_BYTES + batch.bytes.length;
    return true;
  }

  goOn(node: Atom): void {
    const waiting = this.#waiting.get(node);
    this.#waiting.delete(node);
    // they are lost with their connection
    if (waiting === undefined || !innerOf(this.#self).scheduler.outside.nodes().includes(node)) return;
    try {
      for (let i = 0; i < BATCHES_IN_A_TURN && this.#answerNext(waiting); i++);
    } finally {
      if (waiting.rest !== undefined || waiting.line.size > 0) this.#pause(node, waiting);
    }
  }

  /** False: there was none, or its answer was large. */
  #answerNext(waiting: Waiting): boolean {
    const batch = waiting.rest ?? waiting.line.first;
    if (batch === undefined) return false;
    if (waiting.line.delete(batch)) waiting.bytes -= BATCH_BYTES + batch.bytes.length;
    waiting.rest = undefined; // a malformed one throws
    waiting.rest = this.#answer(batch);
    return waiting.rest === undefined;
  }

  #pause(node: Atom, waiting: Waiting): void {
    const self = this.#self;
    const { env, outside } = innerOf(self).scheduler;
    this.#waiting.set(node, waiting);
    const wake = (): void => void (self.signal.aborted || self.send(self.pid, tuple2(GO_ON, node)));
    void awaitDrain(env, REST_MS_MAX, () => outside.drained(node)).then(wake);
  }
}
