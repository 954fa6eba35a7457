/**
 * The network of the core simulation, which is less reliable than TCP. Any message may be lost, duplicated, reordered
 * or delayed, and links fail in one or both directions. After `heal`, the network is fast and reliable. links.ts models
 * which failures the nodes notice.
 *
 * Each link has its own random stream, so the traffic on one link does not change what happens on another.
 */
import { streamOf } from '../../kv/tools/testing/random.ts';
import type { Parameters } from './parameters.ts';
import type { Random } from '../../kv/tools/testing/random.ts';
import type { EventQueue } from '../../kv/tools/testing/event-queue.ts';

export class Network {
  readonly #seed: number;
  readonly #schedule: EventQueue;
  readonly #parameters: Parameters;
  readonly #streams: Map<number, Random> = new Map();
  /** The number of faults that block each link, indexed by `from * 64 + to`. */
  readonly #broken: Map<number, number> = new Map();
  #isHealed = false;
  delivered = 0;

  constructor(seed: number, schedule: EventQueue, parameters: Parameters) {
    this.#seed = seed;
    this.#schedule = schedule;
    this.#parameters = parameters;
  }

  send(from: number, to: number, deliver: () => void): void {
    if (from === to) {
      this.#schedule.after(0.01, deliver);
      return;
    }
    const link = from * 64 + to;
    const random = this.#streamOf(link);
    if (this.#isHealed) {
      this.#deliverAfter(random.between(0.2, 2), deliver);
      return;
    }
    const { loss, duplication, straggling, delayMsMax, stragglingMsMax } = this.#parameters;
    const isLost = random.chance(loss);
    if (isLost || (this.#broken.get(link) ?? 0) > 0) return;
    const copies = random.chance(duplication) ? 2 : 1;
    for (let i = 0; i < copies; i++) {
      const maxMs = random.chance(straggling) ? stragglingMsMax : delayMsMax;
      this.#deliverAfter(random.between(0.2, maxMs), deliver);
    }
  }

  break(from: number, to: number): void {
    const link = from * 64 + to;
    this.#broken.set(link, (this.#broken.get(link) ?? 0) + 1);
  }

  repair(from: number, to: number): void {
    const link = from * 64 + to;
    this.#broken.set(link, Math.max(0, (this.#broken.get(link) ?? 0) - 1));
  }

  heal(): void {
    this.#isHealed = true;
  }

  #streamOf(link: number): Random {
    let stream = this.#streams.get(link);
    if (stream === undefined) this.#streams.set(link, (stream = streamOf(this.#seed, 'link', link)));
    return stream;
  }

  #deliverAfter(delayMs: number, deliver: () => void): void {
    this.#schedule.after(delayMs, () => {
      this.delivered += 1;
      deliver();
    });
  }
}
