/**
 * Machines that each have a Redis server, and a program that is a client of all of them. The programs know nothing of
 * each other. A server has the clock of its machine, and starts and ends by itself.
 */
import { SCRIPTS, type ScriptName } from '../../../kv/backends/redis/scripts.ts';
import type { Life } from '../../../kv/testing/life.ts';
import { Random } from '../../../kv/testing/random.ts';
import type { Parameters } from '../cluster/parameters.ts';
import type { QuorateOptions, System } from '../cluster/system.ts';
import { World, type Site } from '../cluster/world.ts';
import { Link } from './link.ts';
import type { Value } from './lua.ts';
import { SimulatedRedis } from './server.ts';

/** A server has run a script for the program of a machine. */
export type OnScript = (name: ScriptName, site: Site, server: SimulatedRedis) => void;

export class RedisWorld extends World {
  /** The bucket's. */
  readonly servers: SimulatedRedis[];
  /** By machine: what its next program names instead of those. */
  readonly misnamed: Map<Site, readonly SimulatedRedis[]> = new Map();
  readonly listeners: Set<OnScript> = new Set();
  /** Of the program that ran last on each machine, to each server. */
  readonly links: (readonly Link[])[] = this.sites.map(() => []);
  /** What the programs have logged as errors. */
  readonly errors: string[] = [];
  readonly #names: ReadonlyMap<string, ScriptName>;

  constructor(system: System, seed: number, parameters: Parameters, print: ((line: string) => void) | null) {
    super(system, seed, parameters, print);
    this.servers = this.sites.map((site) => this.createServer(site));
    const names = Object.keys(SCRIPTS) as ScriptName[];
    this.#names = new Map(names.flatMap((name) => Object.values(system.SCRIPTS[name]).map((text) => [text, name])));
  }

  createServer(site: Site): SimulatedRedis {
    return new SimulatedRedis(new Random(this.random.word()), () => this.systemTimeOf(site));
  }

  /** `s0` is none of the bucket's. */
  nameOf(server: SimulatedRedis): string {
    return `s${this.servers.indexOf(server) + 1}`;
  }

  override note(place: number, what: string, detail = ''): void {
    if (what === 'error') this.errors.push(detail);
    super.note(place, what, detail);
  }

  protected override optionsOf(site: Site): QuorateOptions {
    const { place, life } = site;
    const links = (this.misnamed.get(site) ?? this.servers).map(
      (server) => new Link(this, life as Life, server, (args) => this.#execute(site, server, args)),
    );
    this.links[place] = links;
    this.misnamed.delete(site);
    return { clusterSize: 1, peers: [site.name], locks: false };
  }

  #execute(site: Site, server: SimulatedRedis, args: readonly string[]): Value {
    const name = this.#names.get(args[1] ?? '');
    const answer = server.execute(args);
    if (name === undefined) return answer;
    this.note(site.place, `${this.nameOf(server)} ${name}`, `${shorten(args.slice(4))} -> ${shorten(answer)}`);
    try {
      for (const listener of this.listeners) listener(name, site, server);
    } catch (error) {
      this.fail(error as Error); // the client would take it for the server's answer
    }
    return answer;
  }
}

/** Without the zeros that give numbers their width. */
function shorten(value: Value): string {
  return JSON.stringify(value).replace(/0{4,}/g, '.');
}
