/**
 * Tracks what each node knows about its connections: which peers are connected, and with which data directory. Nodes
 * notice changes after a delay, and do not notice some partitions at all.
 */
import type { Random } from '../../kv/tools/testing/random.ts';
import type { SimulatedNode } from './node.ts';
import type { World } from './world.ts';

const NOTICE_MS = 15;

export class Links {
  readonly #world: World;
  readonly #random: Random;
  /** The number of noticed partitions on each link, indexed by `at * 64 + to`. */
  #cut: Map<number, number> = new Map();

  constructor(world: World, random: Random) {
    this.#world = world;
    this.#random = random;
  }

  cut(a: number, b: number): void {
    for (const link of [a * 64 + b, b * 64 + a]) this.#cut.set(link, (this.#cut.get(link) ?? 0) + 1);
    this.refresh(a, b);
  }

  repair(a: number, b: number): void {
    for (const link of [a * 64 + b, b * 64 + a]) this.#cut.set(link, Math.max(0, (this.#cut.get(link) ?? 0) - 1));
    this.refresh(a, b);
  }

  /**
   * Notifies the other nodes, each after its own delay, that this node has crashed, restarted or changed its directory.
   */
  announce(index: number): void {
    for (let other = 0; other < this.#world.nodes.length; other++) if (other !== index) this.refresh(index, other);
  }

  heal(): void {
    this.#cut = new Map();
    for (let index = 0; index < this.#world.nodes.length; index++) this.announce(index);
  }

  /** Updates both ends of a link after a random delay, to the state that the link has by then. */
  refresh(a: number, b: number): void {
    for (const [at, to] of [
      [a, b],
      [b, a],
    ] as const) {
      this.#world.schedule.after(this.#random.between(0, NOTICE_MS), () => {
        const other = this.#world.nodes[to] as SimulatedNode;
        const node = this.#world.nodes[at] as SimulatedNode;
        if (!node.isUp) return;
        const isUp = other.isUp && (this.#cut.get(at * 64 + to) ?? 0) === 0;
        const directory = isUp ? other.directory : 0;
        if (node.peers[to] === directory) return;
        node.onPeer(to, directory);
        node.sendConfig(other);
      });
    }
  }
}
