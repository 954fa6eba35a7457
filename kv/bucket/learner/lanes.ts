/**
 * Each watcher is sent its own copy: one large value for a thousand of them is a gigabyte. So feeds with much to send
 * take turns, in a lane for each node, which rests until the thread has had a turn and the connection has room.
 */
import type { Env } from '../../../runtime/env.ts';
import { Line } from '../../../runtime/fifo.ts';
import type { Atom } from '../../../runtime/term/atom.ts';
import { awaitRoom } from '../room.ts';

/** Between two rests: to this node, to another, and into a connection that stays full. */
const BYTES = { near: 4 << 20, far: 1 << 20, full: 1 << 17 };

interface Sender {
  readonly node: Atom | null;
  /** What it has to send. */
  readonly bytes: number;
  /** Sends some of that. */
  flush(): void;
}

/** Resolves when the connection to that node has room, or is gone. */
export type Drained = (node: Atom) => Promise<void>;

export class Lanes {
  readonly #env: Env;
  readonly #drained: Drained | undefined;
  readonly #lanes: Map<Atom | null, Line<Sender>> = new Map();

  constructor(env: Env, drained?: Drained) {
    this.#env = env;
    this.#drained = drained;
  }

  add(sender: Sender): void {
    const lane = this.#lanes.get(sender.node);
    if (lane === undefined) void this.#serve(sender.node, new Line([sender]));
    else lane.add(sender);
  }

  delete(sender: Sender): void {
    this.#lanes.get(sender.node)?.delete(sender);
  }

  async #serve(node: Atom | null, lane: Line<Sender>): Promise<void> {
    this.#lanes.set(node, lane);
    const drained = async (): Promise<void> => (node === null ? undefined : this.#drained?.(node));
    const most = node === null ? BYTES.near : BYTES.far;
    for (let hasRoom = true; lane.size > 0; hasRoom = await awaitRoom(this.#env, drained))
      sendSome(lane, hasRoom ? most : BYTES.full);
    this.#lanes.delete(node);
  }
}

function sendSome(lane: Line<Sender>, most: number): void {
  for (let sent = 0, sender = lane.first; sender !== undefined && sent < most; sender = lane.first) {
    const before = sender.bytes;
    lane.delete(sender);
    sender.flush();
    sent += before - sender.bytes;
    if (sender.bytes > 0) lane.add(sender);
  }
}
