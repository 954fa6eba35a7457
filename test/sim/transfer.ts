/**
 * One state transfer or pre-copy (PROTOCOL.md, 7.4 and 7.9). Every key is a range of its own. Its sources are the first
 * that answer, each is read at a different time, and the merge follows after a pause, so the pages are stale by then.
 */
import type { Config, Key, MemberId } from '../../kv/paxos/messages.ts';
import type { Progress, SourceState } from '../../kv/paxos/transfer.ts';
import type { SimulatedNode } from './node.ts';
import type { World } from './world.ts';

/** The state of one key at one source. */
export interface Page extends Progress, SourceState {
  /** Differs from that of an earlier page if the key has changed since, or if the source has restarted. */
  readonly version: string;
}

export interface TransferPlan {
  readonly config: Config;
  /** A pre-copy does not make its sources adopt the configuration. */
  readonly seals: boolean;
  readonly onPages: (key: Key, pages: readonly Page[]) => void;
  readonly onDone: () => void;
}

export class Transfer {
  readonly #world: World;
  readonly #node: SimulatedNode;
  readonly #plan: TransferPlan;
  readonly #remaining: Key[];
  /** The pages of the first remaining key. Null during the pause before their merge. */
  #pages: Map<MemberId, Page> | null = new Map();
  #isCancelled = false;

  constructor(world: World, node: SimulatedNode, plan: TransferPlan) {
    this.#world = world;
    this.#node = node;
    this.#plan = plan;
    this.#remaining = [...world.keys];
  }

  cancel(): void {
    this.#isCancelled = true;
  }

  /** Requests the current key from most nodes. The member calls this periodically, because messages get lost. */
  request(): void {
    const [key] = this.#remaining;
    if (key === undefined || this.#pages === null) return;
    const { config, seals } = this.#plan;
    for (const source of this.#world.nodes) {
      if (this.#node.random.chance(0.2)) continue;
      this.#node.send(source, () => {
        if (seals && !this.#world.isOff('seal')) source.learn(config);
        const page = source.member.serve(key);
        source.send(this.#node, () => this.#onPage(key, page));
      });
    }
  }

  #onPage(key: Key, page: Page): void {
    if (this.#isCancelled || this.#pages === null || key !== this.#remaining[0]) return;
    const { cores, parameters, schedule } = this.#world;
    const sources = cores.selectSources(this.#plan.config, [...this.#pages.set(page.id, page).values()]);
    if (sources === null) return;
    this.#pages = null;
    schedule.after(this.#node.random.between(0, parameters.transferMsMax), () => this.#merge(key, sources));
  }

  #merge(key: Key, sources: readonly Page[]): void {
    if (this.#isCancelled) return;
    this.#plan.onPages(key, sources);
    this.#remaining.shift();
    if (this.#remaining.length === 0) return this.#plan.onDone();
    this.#pages = new Map();
    this.request();
  }
}
