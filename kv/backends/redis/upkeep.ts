/**
 * What is left of keys that have ended is forgotten (PROTOCOL.md, 6): soon by the client that met it, else by a sweep
 * that goes through all keys of each server every few minutes: one that was away lacks some. One client does that for
 * all; should two do it, no harm is done.
 */
import type { Env, TimerHandle } from '../../../runtime/index.ts';
import { KeyMap } from '../../key-map.ts';
import type { Key } from '../../paxos/messages.ts';
import { createCollect, createErase, type Operation } from '../../paxos/operation.ts';
import type { Settled } from '../../bucket/requests.ts';
import type { LocalProposer } from '../../bucket/context.ts';
import { readHeld, type Source } from './merging.ts';
import { epochText } from './texts.ts';

const TICK_MS = 1000;
const PAGE_KEYS = '500';
const AT_ONCE = 100;
const GONE_MAX = 100_000;
const CHORE_MS = 5000;

export interface Swept {
  readonly sources: readonly Source[];
  readonly epoch: number;
}

export class RedisUpkeep {
  readonly #proposer: LocalProposer;
  readonly #env: Env;
  readonly #sweepMs: number;
  /** The servers to sweep, if it is this client's turn. */
  readonly #takeTurn: (forMs: number) => Promise<Swept | null>;
  readonly #gone: Map<Key, true> = new KeyMap();
  #sweepAtMs: number;
  #isSweeping = false;
  #isCollecting = false;
  #timer: TimerHandle | null = null;

  constructor(proposer: LocalProposer, env: Env, sweepMs: number, takeTurn: (forMs: number) => Promise<Swept | null>) {
    this.#proposer = proposer;
    this.#env = env;
    this.#sweepMs = sweepMs;
    this.#takeTurn = takeTurn;
    this.#sweepAtMs = env.now() + env.random() * sweepMs;
    this.#arm();
  }

  /** Nothing is left at the key that anybody needs. */
  collectLater(key: Key): void {
    if (this.#gone.size < GONE_MAX) this.#gone.set(key, true);
  }

  close(): void {
    this.#timer?.cancel();
    this.#timer = null;
  }

  #arm(): void {
    this.#timer = this.#env.setTimer(
      TICK_MS,
      () => {
        this.#arm();
        this.#tick();
      },
      true,
    );
  }

  /** Forgetting takes all members. */
  #tick(): void {
    if (!this.#proposer.isWhole()) return;
    if (!this.#isCollecting) void this.#collectGone();
    if (this.#isSweeping || this.#env.now() < this.#sweepAtMs) return;
    this.#isSweeping = true;
    this.#sweepAtMs = this.#env.now() + this.#sweepMs;
    void this.#sweep()
      .catch(() => undefined) // the server was lost: another time
      .then(() => (this.#isSweeping = false));
  }

  /** As fast as they come. */
  async #collectGone(): Promise<void> {
    this.#isCollecting = true;
    const keys = [...this.#gone.keys()];
    this.#gone.clear();
    await this.#each(keys, (key) => this.#collect(key));
    this.#isCollecting = false;
  }

  async #sweep(): Promise<void> {
    const swept = await this.#takeTurn(this.#sweepMs);
    if (swept === null) return;
    // one that fails is swept another time
    for (const source of swept.sources) await this.#sweepOne(source, swept.epoch).catch(() => undefined);
  }

  async #sweepOne({ server, id }: Source, epoch: number): Promise<void> {
    let cursor = '0';
    do {
      const page = await server.ask('waste', id, epochText(epoch), cursor, PAGE_KEYS);
      if (page[0] !== 'page') return;
      await this.#each(readHeld(page[1] as readonly string[]), async ([key, { cell }]) => {
        const erased = cell?.bind ? await this.#run(createErase(key, cell.bind.life, this.#settings())) : null;
        if (erased === null || erased.kind === 'ok') await this.#collect(key);
      });
      cursor = page[2] as string;
    } while (cursor !== '0');
  }

  /** Some at a time, while all members are there. */
  async #each<T>(items: readonly T[], work: (item: T) => Promise<unknown>): Promise<void> {
    for (let at = 0; at < items.length && this.#timer !== null && this.#proposer.isWhole(); at += AT_ONCE)
      await Promise.all(items.slice(at, at + AT_ONCE).map(work));
  }

  #collect(key: Key): Promise<Settled> {
    return this.#run(createCollect(key, this.#settings()));
  }

  #settings(): { readonly deadlineMs: number; readonly systemMs: number } {
    return { deadlineMs: this.#env.now() + CHORE_MS, systemMs: this.#env.systemTime() };
  }

  #run(operation: Operation): Promise<Settled> {
    return outcomeOf(this.#proposer, operation);
  }
}

/** Runs it. */
export function outcomeOf(proposer: LocalProposer, operation: Operation): Promise<Settled> {
  return new Promise((tag) => proposer.run(Object.assign(operation, { tag })));
}
