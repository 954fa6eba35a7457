/**
 * What is left of keys that have ended is forgotten (PROTOCOL.md, 6): soon by the client that met it, else by a sweep
 * that goes through all keys of each server every few minutes: one that was away lacks some. One client does that for
 * all; should two do it, no harm is done.
 */
import type { Env, TimerHandle } from '../../../runtime/env.ts';
import { KeyMap } from '../../key-map.ts';
import type { Ballot, Key } from '../../paxos/messages.ts';
import { createCollect, createErase, type Operation } from '../../paxos/operation.ts';
import type { Settled } from '../requests.ts';
import type { LocalProposer } from '../partition.ts';
import { readHeld, type Source } from './merging.ts';
import { ballotText, epochText } from './texts.ts';

const TICK_MS = 1000;
const PAGE_KEYS = '500';
const AT_ONCE = 100;
const GONE_MAX = 10_000;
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
  /** What the sweep before found only promised: somebody may just have been at work there. */
  #suspects: Map<string, true> = new KeyMap();
  #sweepAtMs: number;
  #isSweeping = false;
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
    for (const key of [...this.#gone.keys()].slice(0, AT_ONCE)) {
      this.#gone.delete(key);
      this.#run(createCollect(key, this.#settings()));
    }
    if (this.#isSweeping || this.#env.now() < this.#sweepAtMs) return;
    this.#isSweeping = true;
    this.#sweepAtMs = this.#env.now() + this.#sweepMs;
    void this.#sweep()
      .catch(() => undefined) // the server was lost: another time
      .then(() => (this.#isSweeping = false));
  }

  async #sweep(): Promise<void> {
    const swept = await this.#takeTurn(this.#sweepMs);
    if (swept === null) return;
    const before = this.#suspects;
    this.#suspects = new KeyMap();
    for (const source of swept.sources) await this.#sweepOne(source, swept.epoch, before);
  }

  async #sweepOne({ server, id }: Source, epoch: number, before: ReadonlyMap<string, true>): Promise<void> {
    let cursor = '0';
    do {
      const page = await server.ask('waste', id, epochText(epoch), cursor, PAGE_KEYS);
      if (page[0] !== 'page') return;
      for (const [key, { cell, promised }] of readHeld(page[4] as readonly string[])) {
        const seen = ballotText(promised) + key;
        if (cell?.bind) await this.#erase(key, cell.bind.life);
        else if (before.has(seen)) this.collectLater(key);
        else this.#suspects.set(seen, true);
      }
      cursor = page[5] as string;
    } while (cursor !== '0');
  }

  /** The sweep waits for it: there may be many. */
  #erase(key: Key, life: Ballot): Promise<void> {
    return new Promise((resolve) => {
      const tag = (settled: Settled): void => {
        if (settled.kind === 'ok') this.collectLater(key);
        resolve();
      };
      this.#run(createErase(key, life, { ...this.#settings(), tag }));
    });
  }

  #settings(): { readonly deadlineMs: number; readonly systemMs: number } {
    return { deadlineMs: this.#env.now() + CHORE_MS, systemMs: this.#env.systemTime() };
  }

  #run(operation: Operation): void {
    this.#proposer.run(operation);
  }
}
