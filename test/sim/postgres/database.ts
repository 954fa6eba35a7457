/**
 * A simulated Postgres server with its connections and faults. Transactions and packets stall, connections fail before
 * or after the commit, and the server restarts or crashes.
 */
import type { Connect, Connection, Exchange, Reply } from '../../../kv/backends/postgres/exchange.ts';
import type { Incarnation } from '../../../kv/tools/testing/incarnation.ts';
import { Server, type Surroundings } from './server.ts';

export interface PostgresParameters {
  /** The share of exchanges that fail or stall. */
  readonly faults: number;
  /** There are no notifications behind a pooler. */
  readonly isPooled: boolean;
  /** The longest usual time of a step of a transaction, such as locking one row or the commit. */
  readonly stepMs?: number;
}

export interface Network {
  isPartitioned(place: number, direction: 'request' | 'reply'): boolean;
}

/** How often a packet is sent again while its direction is blocked. */
const RETRANSMIT_MS = 100;
const STEP_MS = 0.2;

export class SimulatedPostgres {
  readonly server: Server;
  /** False until the nodes have started, and after the faults have healed. */
  isFaulty = false;
  /** Each of these delays one write, just before it locks its register. */
  readonly plannedStallsMs: number[] = [];
  readonly #world: Surroundings & Network;
  readonly #parameters: PostgresParameters;
  readonly #latencyMs: readonly [least: number, most: number];
  readonly #listeners = new Set<(follower: string) => void>();

  constructor(world: Surroundings & Network, parameters: PostgresParameters, latencyMs: readonly [number, number]) {
    this.#world = world;
    this.#parameters = parameters;
    this.#latencyMs = latencyMs;
    this.server = new Server(world, {
      stepMs: (isBeforeLock) =>
        (isBeforeLock ? this.plannedStallsMs.pop() : undefined) ??
        world.random.between(0, parameters.stepMs ?? STEP_MS) + this.#stallMs(0.05),
      onHinted: (follower) => {
        for (const listener of this.#listeners) listener(follower);
      },
    });
  }

  connectFrom(life: Incarnation): Connect {
    return (listening): Connection => {
      const notify = (): void => life.do('', () => this.#listeners.has(listener) && listening?.onHinted());
      const listener = (follower: string): void => {
        if (follower === listening?.follower) this.#travel(life, 'reply', notify);
      };
      if (!this.#parameters.isPooled) this.#listeners.add(listener);
      return {
        exchange: (exchange) => this.#exchange(life, exchange),
        close: () => void this.#listeners.delete(listener),
      };
    };
  }

  /** A request is still executed after its sender has timed out or crashed. */
  #exchange(life: Incarnation, exchange: Exchange): Promise<Reply> {
    return new Promise((resolve, reject) => {
      const answer = (result: Reply | Error): void => {
        if (result instanceof Error) life.do(result.message, () => reject(result));
        else life.do('reply', () => resolve(result));
      };
      this.#travel(life, 'request', () => {
        if (this.#shouldInject(0.02)) this.server.restart(this.#world.random.chance(0.5));
        if (this.#shouldInject(0.2)) return;
        this.server.execute(exchange, (result) => this.#travel(life, 'reply', () => answer(result)));
      });
      // A reset may reach the client at any point: before the commit, after it, or long before a stalled request runs.
      if (this.#shouldInject(1))
        life.after(this.#world.random.between(0, 2 * this.#latencyMs[1]), '', () => answer(new Error('reset')));
    });
  }

  #travel(life: Incarnation, direction: 'request' | 'reply', arrive: () => void): void {
    const { random, clockwork } = this.#world;
    const attempt = (): void => {
      if (this.#world.isPartitioned(life.machine.place, direction)) clockwork.after(RETRANSMIT_MS, attempt);
      else arrive();
    };
    clockwork.after(this.#stallMs(0.5) + random.between(...this.#latencyMs), attempt);
  }

  #stallMs(weight: number): number {
    const { random } = this.#world;
    return this.#shouldInject(weight) ? random.between(0, random.pick([50, 500, 4000])) : 0;
  }

  #shouldInject(weight: number): boolean {
    return this.isFaulty && this.#world.random.chance(weight * this.#parameters.faults);
  }
}
