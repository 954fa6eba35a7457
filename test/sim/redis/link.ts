/**
 * The network between one instance and one address, and the `redis` package on top of it. Messages keep their order
 * within a connection. Commands in flight may still arrive after the connection broke or the instance crashed.
 */
import type { Incarnation } from '../../../kv/tools/testing/incarnation.ts';
import type { Value } from './lua.ts';
import type { SimulatedRedis } from './server.ts';
import type { Instance, RedisWorld } from './world.ts';

type Direction = 'request' | 'reply';

/** Keeps rounding from reordering two messages. */
const GAP_MS = 1e-6;

export class Link {
  readonly world: RedisWorld;
  readonly instance: Instance;
  readonly address: string;
  readonly connections: Set<Connection> = new Set();
  readonly delayedUntilMs = { request: 0, reply: 0 };
  downUntilMs = 0;

  constructor(world: RedisWorld, instance: Instance, address: string) {
    this.world = world;
    this.instance = instance;
    this.address = address;
  }

  delay(direction: Direction, forMs: number): void {
    this.delayedUntilMs[direction] = Math.max(this.delayedUntilMs[direction], this.world.nowMs + forMs);
  }

  /** Breaks all connections. The instance notices after `noticeMs`, and cannot reconnect for `forMs`. */
  break(noticeMs: number, forMs: number): void {
    this.downUntilMs = Math.max(this.downUntilMs, this.world.nowMs + forMs);
    for (const connection of this.connections) connection.break(noticeMs);
  }
}

/** The part of a client of the `redis` package that the backend uses. */
export class Connection {
  isOpen = true;
  readonly #link: Link;
  readonly #life: Incarnation;
  readonly #server: SimulatedRedis;
  readonly #run: string;
  readonly #lastMs = { request: 0, reply: 0 };
  #onError: (error: Error) => void = () => undefined;
  #subscriber: (message: string) => void = () => undefined;
  #dropsEverything = false;

  constructor(link: Link, life: Incarnation) {
    this.#link = link;
    this.#life = life;
    this.#server = link.world.serverAt(link.address);
    this.#run = this.#server.run;
    link.connections.add(this);
  }

  on(_event: 'error', listener: (error: Error) => void): void {
    this.#onError = listener;
  }

  connect(): Promise<unknown> {
    const { world, downUntilMs } = this.#link;
    const isReachable = this.#server.isUp && world.nowMs >= downUntilMs;
    return isReachable ? this.#request(() => null) : Promise.reject(new Error('ECONNREFUSED'));
  }

  sendCommand(command: readonly string[]): Promise<unknown> {
    return this.#request(() => this.#link.world.execute(this.#link.instance, this.#server, command));
  }

  subscribe(_channel: string, listener: (message: string) => void): Promise<unknown> {
    this.#subscriber = (message) => this.#travel('reply', () => this.#deliver(() => listener(message)));
    return this.#request(() => (this.isOpen ? this.#server.subscribers.add(this.#subscriber).size : null));
  }

  disconnect(): Promise<void> {
    this.isOpen = false;
    this.#link.connections.delete(this);
    this.#server.subscribers.delete(this.#subscriber);
    return Promise.resolve();
  }

  break(noticeMs: number): void {
    this.#dropsEverything ||= this.#link.world.random.chance(0.5);
    this.#life.after(noticeMs, '', () => this.isOpen && this.#onError(new Error('Socket closed unexpectedly')));
  }

  #request(execute: () => Value): Promise<unknown> {
    return new Promise((resolve, reject) => {
      if (this.#life.isOver) return;
      this.#travel('request', () => {
        if (!this.#server.isUp || this.#server.run !== this.#run) return;
        const reply = (settle: () => void): void => this.#travel('reply', () => this.#deliver(settle));
        try {
          const value = execute();
          reply(() => resolve(value));
        } catch (error) {
          reply(() => reject(error));
        }
      });
    });
  }

  #deliver(fn: () => void): void {
    this.#life.do('', () => this.isOpen && fn());
  }

  #travel(direction: Direction, arrive: () => void): void {
    const { nowMs, random, latencyMs, clockwork } = this.#link.world;
    const atMs = Math.max(nowMs + random.between(...latencyMs), this.#link.delayedUntilMs[direction]);
    this.#lastMs[direction] = Math.max(atMs, this.#lastMs[direction] + GAP_MS);
    clockwork.after(this.#lastMs[direction] - nowMs, () => this.#dropsEverything || arrive());
  }
}
