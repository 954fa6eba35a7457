/**
 * A program's client of one Redis server, and the way between them. Commands and answers keep their order within a
 * connection. What is under way when that breaks, or when the program ends, may still arrive, however late.
 */
import type { Life } from '../../../kv/testing/life.ts';
import type { World } from '../cluster/world.ts';
import type { Value } from './lua.ts';
import type { SimulatedRedis } from './server.ts';

interface Command {
  readonly args: readonly string[];
  resolve(value: Value): void;
  reject(error: unknown): void;
}

class Connection {
  /** Whose answers the client waits for. */
  readonly open: Set<Command> = new Set();
  readonly run: string;
  readonly lastMs = { there: 0, back: 0 };
  /** Nothing more of it arrives. */
  isCut = false;

  constructor(run: string) {
    this.run = run;
  }
}

const RECONNECT_MS = 50;
/** So that rounding does not let one overtake the other. */
const GAP_MS = 1e-6;

export class Link {
  readonly #world: World;
  readonly #life: Life;
  readonly #server: SimulatedRedis;
  readonly #execute: (args: readonly string[]) => Value;
  /** Null: commands fail while there is no connection. Else they wait for the next, as clients do by default. */
  readonly #offline: Command[] | null;
  readonly #heldMs = { there: 0, back: 0 };
  #connection: Connection | null = null;
  #awayMs = 0;

  constructor(world: World, life: Life, server: SimulatedRedis, execute: (args: readonly string[]) => Value) {
    this.#world = world;
    this.#life = life;
    this.#server = server;
    this.#execute = execute;
    this.#offline = world.random.chance(0.5) ? [] : null;
    this.#connect();
  }

  sendCommand(args: readonly string[]): Promise<unknown> {
    return new Promise((resolve, reject) => this.#send({ args, resolve, reject }));
  }

  /** What is sent that way from now on arrives no sooner than after that time. */
  hold(way: 'there' | 'back', forMs: number): void {
    this.#heldMs[way] = Math.max(this.#heldMs[way], this.#world.nowMs + forMs);
  }

  /** The client notices after `noticeMs`, and finds no way for `forMs`. */
  break(noticeMs: number, forMs: number): void {
    const connection = this.#connection;
    this.#awayMs = Math.max(this.#awayMs, this.#world.nowMs + forMs);
    if (connection === null) return;
    connection.isCut = this.#world.random.chance(0.5);
    this.#life.after(noticeMs, '', () => {
      if (this.#connection !== connection) return;
      this.#connection = null;
      for (const command of connection.open) command.reject(new Error('Socket closed unexpectedly'));
      connection.open.clear();
      this.#connect();
    });
  }

  #connect(): void {
    if (!this.#server.isUp || this.#world.nowMs < this.#awayMs)
      return this.#life.after(RECONNECT_MS, '', () => this.#connect());
    this.#connection = new Connection(this.#server.run);
    this.#heldMs.there = this.#heldMs.back = 0;
    for (const command of this.#offline?.splice(0) ?? []) this.#send(command);
  }

  #send(command: Command): void {
    const connection = this.#connection;
    if (this.#life.isOver) return;
    if (connection === null)
      return void (this.#offline?.push(command) ?? command.reject(new Error('The client is offline')));
    connection.open.add(command);
    this.#travel(connection, 'there', () => {
      if (!this.#server.isUp || this.#server.run !== connection.run) return;
      const answer = this.#answerTo(command);
      this.#travel(connection, 'back', () => this.#life.do('', () => connection.open.delete(command) && answer()));
    });
  }

  #answerTo({ args, resolve, reject }: Command): () => void {
    try {
      const value = this.#execute(args);
      return () => resolve(value);
    } catch (error) {
      return () => reject(error);
    }
  }

  #travel(connection: Connection, way: 'there' | 'back', arrive: () => void): void {
    const { nowMs, random, parameters, clockwork } = this.#world;
    const atMs = Math.max(nowMs + random.between(...parameters.latencyMs), this.#heldMs[way]);
    connection.lastMs[way] = Math.max(atMs, connection.lastMs[way] + GAP_MS);
    clockwork.after(connection.lastMs[way] - nowMs, () => connection.isCut || arrive());
  }
}
