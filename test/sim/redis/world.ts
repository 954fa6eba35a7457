/** Simulated Redis servers, and instances that run the real backend against them under virtual time. */
import type { RedisBackend } from '../../../kv/backends/redis/backend.ts';
import type { RedisHost } from '../../../kv/backends/redis/membership.ts';
import type { ScriptName } from '../../../kv/backends/redis/scripts.ts';
import { registerKey, type RegisterKey } from '../../../kv/backends/registers.ts';
import { VirtualClock } from '../../../kv/tools/testing/virtual-clock.ts';
import { Journal } from '../../../kv/tools/testing/journal.ts';
import { Incarnation, type Machine } from '../../../kv/tools/testing/incarnation.ts';
import { Random } from '../../../kv/tools/testing/random.ts';
import type { Self, System } from '../cluster/system.ts';
import { Violation } from '../invariants.ts';
import { Connection, Link } from './link.ts';
import type { Value } from './lua.ts';
import { SimulatedRedis } from './server.ts';

const NAMESPACE = 'sim';
export const HASH: string = `quorate:${NAMESPACE}`;
export const INDEX: string = `${HASH}:$index`;
const INSTANCES = 3;

export function keyOf(name: string): RegisterKey {
  return registerKey('sim', 'sim', 'key', name);
}

export interface Instance extends Machine {
  life: Incarnation | null;
  /** Null while the instance starts or is down. */
  backend: RedisBackend | null;
  /** The link to each server, by address. */
  readonly links: Map<string, Link>;
}

export type ScriptListener = (name: ScriptName, instance: Instance, server: SimulatedRedis) => void;

export class RedisWorld {
  readonly system: System;
  readonly clockwork: VirtualClock = new VirtualClock();
  readonly journal: Journal;
  readonly random: Random;
  readonly latencyMs: readonly [least: number, most: number];
  readonly instances: readonly Instance[];
  /** All servers by address, including those that were removed or not added yet. */
  readonly servers: Map<string, SimulatedRedis> = new Map();
  /** Called after a server has run a script. */
  readonly listeners: Set<ScriptListener> = new Set();
  /** The `redis` option of the next instance that starts. */
  urls: readonly string[];
  readonly #scriptNames: ReadonlyMap<string, ScriptName>;
  #failure: Error | null = null;

  constructor(system: System, seed: number, size: number, print: ((line: string) => void) | null) {
    this.system = system;
    this.journal = new Journal(print);
    this.random = new Random(seed);
    this.latencyMs = this.random.pick([
      [0.05, 0.5],
      [0.1, 3],
      [1, 15],
    ] as const);
    this.urls = Array.from({ length: size }, () => this.addServer());
    this.instances = Array.from({ length: INSTANCES }, (_, place) => {
      const clock = { skewMs: this.random.between(-5000, 5000), rate: 1, lateMs: 0 };
      const disk = { directories: new Map(), fullDisk: 0, diskBackMs: 0 };
      return { name: `i${place + 1}`, place, ...clock, ...disk, life: null, backend: null, links: new Map() };
    });
    const scripts = Object.entries(system.SCRIPTS);
    this.#scriptNames = new Map(
      scripts.flatMap(([name, { sha, text }]) => [sha, text].map((s) => [s, name as ScriptName])),
    );
  }

  get nowMs(): number {
    return this.clockwork.nowMs;
  }

  /** Starts an empty server at a new address. */
  addServer(): string {
    const address = `redis://s${this.servers.size + 1}:6379`;
    this.servers.set(address, new SimulatedRedis(new Random(this.random.word()), () => this.nowMs));
    return address;
  }

  serverAt(address: string): SimulatedRedis {
    return this.servers.get(address) as SimulatedRedis;
  }

  linkOf(instance: Instance, address: string): Link {
    const link = instance.links.get(address) ?? new Link(this, instance, address);
    instance.links.set(address, link);
    return link;
  }

  /** Stops the run at the next event. */
  fail(message: string): void {
    this.#failure ??= new Violation(message);
  }

  async run(forMs: number, isOver: () => boolean = () => false): Promise<void> {
    await this.clockwork.run(this.nowMs + forMs, () => this.#failure !== null || isOver());
    if (this.#failure !== null) throw this.#failure;
  }

  note(place: number, what: string, detail = ''): void {
    this.journal.note(this.nowMs, place, what, detail);
  }

  start(instance: Instance, urls: readonly string[] = this.urls): void {
    if (instance.life !== null) return;
    const { clockwork, journal } = this;
    const life = new Incarnation({ machine: instance, clockwork, journal, seed: this.random.word(), saveMs: () => 0 });
    instance.life = life;
    const createClient = ({ url }: { url: string }): Connection => new Connection(this.linkOf(instance, url), life);
    const host: RedisHost = {
      env: life.env,
      namespace: NAMESPACE,
      load: () => Promise.resolve(createClient),
      onOutageChange: () => this.note(instance.place, 'outage', instance.backend?.outage ?? 'none'),
      onDataLost: () => this.note(instance.place, 'data lost'),
      onRecovery: () => undefined,
      onStartProgress: () => undefined,
      warn: (detail) => this.note(instance.place, 'warn', detail),
    };
    // The proposer uses its process only to exit after an internal error.
    const self = { signal: { aborted: false }, exit: (_: unknown, why: unknown) => this.fail(`exit: ${String(why)}`) };
    this.system.openRedis(urls, host, self as unknown as Self).then(
      (backend) => life.isOver || (instance.backend = backend),
      (error: unknown) => this.fail(`${instance.name} did not start: ${String(error)}`),
    );
  }

  crash(instance: Instance): void {
    this.note(instance.place, 'crashes');
    instance.life?.end();
    instance.life = instance.backend = null;
    for (const { connections } of instance.links.values()) for (const one of connections) void one.disconnect();
  }

  execute(instance: Instance, server: SimulatedRedis, command: readonly string[]): Value {
    const reply = server.execute(command);
    const name = this.#scriptNames.get(command[1] ?? '');
    if (name === undefined) return reply;
    const number = [...this.servers.values()].indexOf(server) + 1;
    this.note(instance.place, `s${number} ${name}`, `${shorten(command.slice(5))} -> ${shorten(reply)}`);
    for (const listener of this.listeners) listener(name, instance, server);
    return reply;
  }
}

/** Formats a value for a trace, without the zeros that pad its numbers. */
function shorten(value: Value): string {
  return JSON.stringify(value).replace(/0{4,}/g, '.');
}
