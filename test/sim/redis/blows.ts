/**
 * What is done to Redis servers and to the ways to them. Most of it waits for a step of some client: the moments
 * between two steps are short, and they are where it hurts.
 */
import type { ScriptName } from '../../../kv/backends/redis/scripts.ts';
import type { Random } from '../../../kv/testing/random.ts';
import type { Parameters } from '../cluster/parameters.ts';
import type { Site } from '../cluster/world.ts';
import type { Members } from './members.ts';
import type { Files, SimulatedRedis } from './server.ts';
import type { OnScript, RedisWorld } from './world.ts';

export type BlowKind =
  /** Of a server, which keeps its files; of all of them. */
  | 'restart'
  | 'blackout'
  /** It stands still; it refuses to write. */
  | 'pause'
  | 'refuse'
  /** It is emptied while it runs; it comes back without files; with older ones; with those of another server. */
  | 'flush'
  | 'lose'
  | 'backup'
  | 'clone'
  | 'flushAll'
  /** Clients are restarted, one by one, with a new one in its place; one is, with that of another installation. */
  | 'replace'
  | 'misname'
  /** Between a client and a server; between a client and all. */
  | 'break'
  | 'hold'
  | 'holdAll'
  /** Of a client. */
  | 'crash';

export interface Blow {
  readonly kind: BlowKind;
  readonly atMs: number;
  /** From then on it waits until a server has run this script so many times. */
  readonly after: { readonly script: ScriptName; readonly count: number } | null;
  readonly server: number;
  readonly forMs: number;
  readonly roll: number;
}

/** After these a server is another member, or has to be trusted. */
const OF_MEMORY: readonly BlowKind[] = [
  'restart',
  'blackout',
  'flush',
  'lose',
  'backup',
  'clone',
  'flushAll',
  'replace',
];
/** So long a blow waits for its script. */
const LURK_MS = 2500;
const SCRIPTS = [
  'status',
  'steps',
  'found',
  'adopt',
  'adopt',
  'trust',
  'some',
  'names',
  'take',
  'activate',
  'clear',
] as const;

/** They come in bursts: the first of one sets clients to work, and the others lie in wait for what those do. */
export function drawBlows(random: Random, kinds: readonly BlowKind[], { machines, busyMs }: Parameters): Blow[] {
  return Array.from({ length: 1 + random.below(4) }).flatMap(() => {
    const atMs = random.chance(0.15) ? 0 : random.between(0, busyMs - LURK_MS);
    const longestMs = random.pick([20, 200, 2000, 12_000]);
    return Array.from({ length: 1 + random.below(8) }, (_, i) => ({
      kind: random.pick(i === 0 ? kinds.filter((kind) => OF_MEMORY.includes(kind)) : kinds),
      atMs,
      after: i === 0 ? null : { script: random.pick(SCRIPTS), count: 1 + random.below(random.pick([3, 3, 15])) },
      server: random.below(machines),
      forMs: random.between(0, random.pick([20, longestMs])),
      roll: random.unit(),
    }));
  });
}

export class Blows {
  readonly counts = { restarts: 0, losses: 0 };
  readonly #world: RedisWorld;
  readonly #members: Members;
  readonly #isReckless: boolean;
  readonly #backups: Map<SimulatedRedis, Files[]> = new Map();
  /** Until these vote no other may restart: they have files that are not their latest, or not all clients name them. */
  readonly #misled: Set<SimulatedRedis> = new Set();
  #isHealed = false;

  /** `isReckless`: servers are emptied whether or not the others can give back what they had. */
  constructor(world: RedisWorld, members: Members, isReckless: boolean) {
    this.#world = world;
    this.#members = members;
    this.#isReckless = isReckless;
    world.listeners.add((name, _site, server) => {
      if (name === 'status' || !world.random.chance(0.2)) return;
      this.#backups.set(server, [...(this.#backups.get(server) ?? []), structuredClone(server.files)]);
    });
  }

  plan(blow: Blow): void {
    const { clockwork, listeners, sites } = this.#world;
    const { after } = blow;
    let count = 0;
    const strike = (site: Site): void => {
      if (listeners.delete(lurk) && !this.#isHealed) this.#strike(blow, site);
    };
    const lurk: OnScript = (name, site) => {
      if (name === after?.script && (count += 1) === after.count) strike(site);
    };
    clockwork.after(blow.atMs, () => {
      listeners.add(lurk);
      clockwork.after(after === null ? 0 : LURK_MS, () => strike(this.#world.random.pick(sites)));
    });
  }

  /** Nothing more is done; what is under way comes to its end by itself. */
  heal(): void {
    this.#isHealed = true;
  }

  #strike({ kind, server: place, forMs, roll }: Blow, site: Site): void {
    const { servers, sites, links, random, clockwork } = this.#world;
    const server = servers[place] as SimulatedRedis;
    if (!this.#isAllowed(kind, server)) return;
    this.#world.note(site.place, `blow: ${kind}`, `${this.#world.nameOf(server)}, ${forMs.toFixed(0)} ms`);
    const own = links[site.place] ?? [];
    switch (kind) {
      case 'restart':
        return this.#restart(server, forMs);
      case 'blackout':
        return servers.forEach((one) => this.#restart(one, random.between(0, forMs)));
      case 'pause':
        return links.forEach((all) => all[place]?.hold('there', forMs));
      case 'refuse':
        server.isRefusing = true;
        return clockwork.after(forMs, () => (server.isRefusing = false));
      case 'flush':
        return this.#restore(server, new Map());
      case 'flushAll':
        return servers.forEach((one) =>
          clockwork.after(random.between(0, forMs * roll), () => this.#isHealed || this.#restore(one, new Map())),
        );
      case 'lose':
      case 'backup':
      case 'clone':
        this.#restart(server, forMs);
        return this.#restore(server, this.#filesFor(kind, server));
      case 'break':
        return own[place]?.break(roll < 0.7 ? 0 : forMs * roll, forMs);
      case 'hold':
        return own[place]?.hold(roll < 0.6 ? 'there' : 'back', forMs);
      case 'holdAll':
        return own.forEach((link) => link.hold(roll < 0.6 ? 'there' : 'back', forMs));
      case 'crash':
        return this.#restartClient(site, forMs);
      case 'replace':
        servers[place] = this.#world.createServer(sites[place] as Site);
        if (!this.#isReckless) this.#misled.add(servers[place]);
        return sites.forEach((one) => clockwork.after(random.between(0, forMs), () => this.#restartClient(one, 0)));
      case 'misname':
        this.#world.misnamed.set(site, servers.with(place, this.#members.createOthers(site, roll < 0.5)));
        this.#restartClient(site, 0);
        return clockwork.after(forMs + LURK_MS, () => this.#restartClient(site, 0));
    }
  }

  #restartClient(site: Site, forMs: number): void {
    this.#world.crash(site, true);
    this.#world.clockwork.after(forMs, () => this.#world.start(site));
  }

  /** As docs/redis.md has it. */
  #isAllowed(kind: BlowKind, server: SimulatedRedis): boolean {
    const { servers } = this.#world;
    for (const one of this.#misled) if (this.#members.isSettled(one)) this.#misled.delete(one);
    const unsettled = servers.filter((one) => one !== server && !this.#members.isSettled(one)).length;
    const isFounded = this.#members.counts.foundings > 0;
    if (kind === 'replace') return unsettled === 0 && this.#members.isSettled(server);
    if (kind === 'backup' || kind === 'clone') return unsettled === 0;
    if (!OF_MEMORY.includes(kind)) return true;
    if (this.#misled.size > 0) return false;
    return (
      kind === 'restart' ||
      kind === 'blackout' ||
      this.#isReckless ||
      !isFounded ||
      unsettled < (servers.length - 1) / 2
    );
  }

  #filesFor(kind: BlowKind, server: SimulatedRedis): Files {
    const { random, servers } = this.#world;
    if (kind === 'lose') return new Map();
    this.#misled.add(server);
    if (kind === 'clone') return random.pick(servers.filter((other) => other !== server)).files;
    return random.pick(this.#backups.get(server) ?? [new Map()]);
  }

  #restore(server: SimulatedRedis, files: Files): void {
    this.counts.losses += 1;
    this.#world.note(-1, `${this.#world.nameOf(server)} loses its data`);
    server.restore(files);
  }

  #restart(server: SimulatedRedis, forMs: number): void {
    const { servers, links, random, clockwork } = this.#world;
    if (!server.isUp) return;
    this.counts.restarts += 1;
    server.isUp = false;
    const noticeMs = random.chance(0.8) ? 0 : forMs + random.between(0, 1000);
    for (const all of links) all[servers.indexOf(server)]?.break(noticeMs, 0);
    clockwork.after(forMs, () => {
      server.begin();
      this.#world.note(-1, `${this.#world.nameOf(server)} runs as ${server.run}`);
    });
  }
}
