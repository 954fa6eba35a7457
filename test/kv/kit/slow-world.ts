/** Whole nodes, simulated, whose disks take their time. */
import { startQuorate, type QuorateOptions } from '../../../kv/index.ts';
import { SimulatedWorld } from '../../../kv/testing/world.ts';
import { Exit } from '../../../runtime/index.ts';

export class SlowWorld extends SimulatedWorld {
  readonly #options: QuorateOptions;

  constructor(seed: number, saveMs: number, nodes: number, options: QuorateOptions) {
    const system = { startQuorate, Exit };
    super({ system, seed, latencyMs: [0.1, 2], saveMs: [saveMs * 0.9, saveMs * 1.1], print: null });
    this.#options = options;
    for (let i = 0; i < nodes; i++) this.addSite({ skewMs: 0, rate: 1, lateMs: 0 });
  }

  protected override optionsOf(): QuorateOptions {
    return this.#options;
  }

  /** Lets time run until all that were started are ready, and gives how long that took; Infinity: too long. */
  async untilReady(withinMs: number): Promise<number> {
    for (const beganMs = this.nowMs; this.nowMs < beganMs + withinMs;) {
      await this.run(this.nowMs + 100);
      if (this.sites.every(({ life, quorate }) => life === null || quorate?.health().ready))
        return this.nowMs - beganMs;
    }
    return Infinity;
  }
}
