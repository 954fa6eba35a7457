/**
 * Backpressure for feeds. Each watcher receives its own copy of a value, so one large value for 1,000 watchers is a
 * gigabyte. Feeds with much data therefore take turns in one queue per destination node. After a queue has used its
 * byte budget, it pauses until the event loop has had a turn and the connection has drained.
 */
import type { Atom, Env } from '../../../runtime/index.ts';
import { FifoSet } from '../../../runtime/internal.ts';
import { awaitDrain } from '../../waiting.ts';

/** The budget between two pauses: for this node, for another node, and for a connection that does not drain. */
const BUDGET_BYTES = { local: 4 << 20, remote: 1 << 20, full: 1 << 15 };
const PAUSE_MS_MAX = 200;

interface Sender {
  readonly node: Atom | null;
  /** The number of bytes waiting to be sent. */
  readonly bytes: number;
  /** Sends one message. */
  flush(): void;
}

interface SendQueue {
  readonly senders: FifoSet<Sender>;
  /**
   * The budget until the end of the next pause. A large value makes it negative, and a full connection then needs many
   * pauses to repay it.
   */
  bytesLeft: number;
}

/** Resolves when the connection to the node has drained or closed. */
export type Drained = (node: Atom) => Promise<void>;

export class SendQueues {
  readonly #env: Env;
  readonly #drained: Drained | undefined;
  readonly #queues: Map<Atom | null, SendQueue> = new Map();

  constructor(env: Env, drained?: Drained) {
    this.#env = env;
    this.#drained = drained;
  }

  add(sender: Sender): void {
    const queue = this.#queues.get(sender.node) ?? this.#open(sender.node);
    queue.senders.add(sender);
    sendSome(queue);
  }

  delete(sender: Sender): void {
    this.#queues.get(sender.node)?.senders.delete(sender);
  }

  #open(node: Atom | null): SendQueue {
    const queue: SendQueue = {
      senders: new FifoSet(),
      bytesLeft: node === null ? BUDGET_BYTES.local : BUDGET_BYTES.remote,
    };
    this.#queues.set(node, queue);
    void this.#serve(node, queue, queue.bytesLeft);
    return queue;
  }

  async #serve(node: Atom | null, queue: SendQueue, budget: number): Promise<void> {
    const drained = async (): Promise<void> => (node === null ? undefined : this.#drained?.(node));
    for (;;) {
      const isDrained = await awaitDrain(this.#env, PAUSE_MS_MAX, drained);
      if (isDrained && queue.senders.size === 0) return void this.#queues.delete(node);
      queue.bytesLeft = isDrained ? budget : Math.min(0, queue.bytesLeft) + BUDGET_BYTES.full;
      sendSome(queue);
    }
  }
}

function sendSome(queue: SendQueue): void {
  const { senders } = queue;
  for (let sender = senders.first; sender !== undefined && queue.bytesLeft > 0; sender = senders.first) {
    const before = sender.bytes;
    senders.delete(sender);
    sender.flush();
    queue.bytesLeft -= before - sender.bytes;
    if (sender.bytes > 0) senders.add(sender);
  }
}
