/** A simulated cluster of complete nodes with slow disks. */
import { startQuorate, type QuorateOptions } from '../../../kv/index.ts';
import { SimulatedWorld } from '../../../kv/tools/testing/world.ts';
import { Exit } from '../../../runtime/index.ts';
import type { System } from '../../sim/cluster/system.ts';

const around = (ms: number): [number, number] => [ms * 0.9, ms * 1.1];

export class SlowWorld extends SimulatedWorld {
  readonly #options: QuorateOptions;
  readonly #saveMs: [number, number];

  constructor(
    seed: number,
    saveMs: number,
    nodes: number,
    options: QuorateOptions,
    system: Pick<System, 'startQuorate' | 'Exit'> = { startQuorate, Exit },
  ) {
    const range = around(saveMs);
    super({ system, seed, latencyMs: [0.1, 2], saveMs: range, print: null });
    this.#options = options;
    this.#saveMs = range;
    for (let i = 0; i < nodes; i++) this.addSite({ skewMs: 0, rate: 1, lateMs: 0 });
  }

  protected override optionsOf(): QuorateOptions {
    return this.#options;
  }

  /** Starts all nodes at the initial disk speed, and then changes the time of a save to about `saveMs`. */
  async slowDownTo(saveMs: number): Promise<void> {
    for (const site of this.sites) this.start(site);
    await this.untilReady(60_000);
    this.#saveMs.splice(0, 2, ...around(saveMs));
  }

  async settled<T>(work: Promise<T> | undefined): Promise<T | undefined> {
    let isOver = false;
    const watched = work?.finally(() => (isOver = true));
    await this.run(Infinity, () => isOver);
    return watched;
  }

  /** Advances time until all started nodes are ready. Returns the elapsed time, or Infinity after `withinMs`. */
  async untilReady(withinMs: number): Promise<number> {
    for (const beganMs = this.nowMs; this.nowMs < beganMs + withinMs;) {
      await this.run(this.nowMs + 100);
      if (this.sites.every(({ life, quorate }) => life === null || quorate?.health().ready))
        return this.nowMs - beganMs;
    }
    return Infinity;
  }
}
