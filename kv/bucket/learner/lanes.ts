/**
 * Backpressure for feeds. Each watcher receives its own copy of a value, so one large value for 1,000 watchers is a
 * gigabyte. Feeds with much data therefore take turns in one queue per destination node. After a queue has used its
 * byte budget, it pauses until the event loop has had a turn and the connection has drained.
 */
import type { Atom, Env } from '../../../runtime/index.ts';
import { Line } from '../../../runtime/internal.ts';
import { awaitDrain } from '../../common/waiting.ts';

/** The budget between two pauses: for this node, for another node, and for a connection that does not drain. */
const BYTES = { near: 4 << 20, far: 1 << 20, full: 1 << 15 };
const REST_MS_MAX = 200;

interface Sender {
  readonly node: Atom | null;
  /** The number of bytes waiting to be sent. */
  readonly bytes: number;
  /** Sends one message. */
  flush(): void;
}

interface Lane {
  readonly line: Line<Sender>;
  /**
   * The budget until the end of the next pause. A large value makes it negative, and a full connection then needs many
   * pauses to repay it.
   */
  bytesLeft: number;
}

/** Resolves when the connection to the node has drained or closed. */
export type Drained = (node: Atom) => Promise<void>;

export class Lanes {
  readonly #env: Env;
  readonly #drained: Drained | undefined;
  readonly #lanes: Map<Atom | null, Lane> = new Map();

  constructor(env: Env, drained?: Drained) {
    this.#env = env;
    this.#drained = drained;
  }

  add(sender: Sender): void {
    const lane = this.#lanes.get(sender.node) ?? this.#open(sender.node);
    lane.line.add(sender);
    sendSome(lane);
  }

  delete(sender: Sender): void {
    this.#lanes.get(sender.node)?.line.delete(sender);
  }

  #open(node: Atom | null): Lane {
    const lane: Lane = { line: new Line(), bytesLeft: node === null ? BYTES.near : BYTES.far };
    this.#lanes.set(node, lane);
    void this.#serve(node, lane, lane.bytesLeft);
    return lane;
  }

  async #serve(node: Atom | null, lane: Lane, most: number): Promise<void> {
    const drained = async (): Promise<void> => (node === null ? undefined : this.#drained?.(node));
    for (;;) {
      const hasRoom = await awaitDrain(this.#env, REST_MS_MAX, drained);
      if (hasRoom && lane.line.size === 0) return void this.#lanes.delete(node);
      lane.bytesLeft = hasRoom ? most : Math.min(0, lane.bytesLeft) + BYTES.full;
      sendSome(lane);
    }
  }
}

function sendSome(lane: Lane): void {
  const { line } = lane;
  for (let sender = line.first; sender !== undefined && lane.bytesLeft > 0; sender = line.first) {
    const before = sender.bytes;
    line.delete(sender);
    sender.flush();
    lane.bytesLeft -= before - sender.bytes;
    if (sender.bytes > 0) line.add(sender);
  }
}
