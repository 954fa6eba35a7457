/** Repeats a host's search of its own shards, because a host may join and leave between two reads of the members. */
import { onAbort, type Scheduler } from '../../runtime/internal.ts';
import { ACTOR_SHARDS } from '../coordination/placement/choice.ts';
import { registersAt } from '../coordination/registers.ts';
import { ignoreStoreError } from '../coordination/retry.ts';
import type { KeyRange, SortKey } from '../order.ts';
import { pause } from '../waiting.ts';
import { rangeIn } from './addresses.ts';
import { isRestoring } from './restoring.ts';
import { scan, type Visit } from './side-registers.ts';

export interface PatrolHost {
  readonly at: Scheduler;
  readonly type: string;
  /** Aborts when the host stops. */
  readonly signal: AbortSignal;
  owns(shard: number): boolean;
}

const RETRY_MS = 1000;

export class Patrol {
  readonly #host: PatrolHost;
  readonly #search: () => Promise<number | null>;
  #next = new AbortController();

  /** `search` resolves to the time until the next search, or to null if it must be repeated soon. */
  constructor(host: PatrolHost, search: () => Promise<number | null>) {
    this.#host = host;
    this.#search = search;
    onAbort(host.signal, () => this.searchSoon());
  }

  searchSoon(): void {
    this.#next.abort();
  }

  /** Runs until the host stops. */
  async run(): Promise<void> {
    const { at, signal } = this.#host;
    while (!signal.aborted) {
      const next = (this.#next = new AbortController());
      await pause(at.env, (await this.#search().catch(ignoreStoreError)) ?? RETRY_MS, next.signal);
    }
  }

  /** Resolves to the number of pages, or to null without a visit while a restore is incomplete. */
  async scan(range: KeyRange, valueBytes: number, visit: Visit): Promise<number | null> {
    const { at } = this.#host;
    let mustWait: boolean | undefined;
    const pages = await scan(registersAt(at), range, valueBytes, async (register) => {
      mustWait ??= await isRestoring(at);
      return mustWait ? range.to : visit(register);
    });
    return mustWait === true ? null : pages;
  }

  /** Where a search continues after a shard. */
  startOfNextShard(space: string, shard: number): SortKey {
    let next = shard + 1;
    while (next < ACTOR_SHARDS && !this.#host.owns(next)) next += 1;
    return rangeIn(space, this.#host.type, next).from;
  }
}
