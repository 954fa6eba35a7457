/**
 * A Postgres server and the connections to it, under virtual time. A machine loses the server when it is partitioned
 * from most other machines. Connections also fail by themselves, before or after the commit.
 */
import type { Connect, Connection, Exchange, Reply } from '../../../kv/backends/postgres/exchange.ts';
import type { Incarnation } from '../../../kv/tools/testing/incarnation.ts';
import type { World } from '../cluster/world.ts';
import { Tables } from './tables.ts';

export interface PostgresParameters {
  /** The share of exchanges that fail or stall. */
  readonly faults: number;
  /** There are no notifications behind a pooler. */
  readonly isPooled: boolean;
}

/** How often a packet is sent again while its direction is blocked. */
const RETRANSMIT_MS = 100;

export class SimulatedPostgres {
  readonly tables: Tables = new Tables();
  /** False until the nodes have started. */
  isFaulty = false;
  readonly #world: World;
  readonly #parameters: PostgresParameters;
  readonly #listeners = new Set<(prefix: string) => void>();

  constructor(world: World, parameters: PostgresParameters) {
    this.#world = world;
    this.#parameters = parameters;
  }

  connectFrom(life: Incarnation): Connect {
    return (onNotify): Connection => {
      const listener = (prefix: string): void =>
        this.#travel(life, 'reply', () => life.do('', () => this.#listeners.has(listener) && onNotify(prefix)));
      if (!this.#parameters.isPooled) this.#listeners.add(listener);
      return {
        exchange: (exchange) => this.#exchange(life, exchange, listener),
        close: () => void this.#listeners.delete(listener),
      };
    };
  }

  /** A request is still executed after its sender has timed out or crashed. */
  #exchange(life: Incarnation, exchange: Exchange, own: (prefix: string) => void): Promise<Reply> {
    const world = this.#world;
    return new Promise((resolve, reject) => {
      const execute = (): void => {
        if (this.#shouldInject(0.2)) return;
        this.tables.commit(exchange, Math.floor((world.clockwork.epochMs + world.nowMs) * 1000));
        const notifies = exchange.batch?.notifies ?? null;
        if (notifies !== null) for (const listener of this.#listeners) if (listener !== own) listener(notifies);
        // Other transactions may commit before the query takes its snapshot.
        world.clockwork.after(world.random.between(0, 1), () => {
          const reply = this.tables.select(exchange);
          this.#travel(life, 'reply', () => life.do('reply', () => resolve(reply)));
        });
      };
      this.#travel(life, 'request', execute);
      // A reset may reach the client at any point: before the commit, after it, or long before a stalled request runs.
      if (this.#shouldInject(1))
        life.after(world.random.between(0, 2 * world.parameters.latencyMs[1]), 'reset', () =>
          reject(new Error('reset')),
        );
    });
  }

  #travel(life: Incarnation, what: 'request' | 'reply', arrive: () => void): void {
    const { network, sites, random, parameters, clockwork } = this.#world;
    const { place } = life.machine;
    const isBlocked = ({ place: other }: { place: number }): boolean =>
      what === 'request' ? network.isBlocked(place, other) : network.isBlocked(other, place);
    const attempt = (): void => {
      if (2 * sites.filter(isBlocked).length >= sites.length) clockwork.after(RETRANSMIT_MS, attempt);
      else arrive();
    };
    const stallMs = this.#shouldInject(0.5) ? random.between(0, random.pick([50, 500, 4000])) : 0;
    clockwork.after(stallMs + random.between(...parameters.latencyMs), attempt);
  }

  #shouldInject(weight: number): boolean {
    return (
      this.isFaulty && !this.#world.backend.isHealed && this.#world.random.chance(weight * this.#parameters.faults)
    );
  }
}
