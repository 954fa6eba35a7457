/** How the servers stand in the bucket, read from their files, and what must hold of that at every moment. */
import { hashOf } from '../../../kv/backends/redis/client.ts';
import { OWN } from '../../../kv/backends/redis/scripts.ts';
import { configText, epochText, firstConfig } from '../../../kv/backends/redis/texts.ts';
import type { Site } from '../cluster/world.ts';
import { Violation } from '../invariants.ts';
import type { SimulatedRedis } from './server.ts';
import type { RedisWorld } from './world.ts';

const OTHERS_EPOCH = 99;
/** In the form of real ids: a server with others is refused for that, whoever it belongs to. */
const othersId = (place: number): string => `other${place}-${'0'.repeat(16)}`;

export class Members {
  readonly counts = { configurations: 0, foundings: 0 };
  readonly #world: RedisWorld;
  readonly #onAnew: () => void;
  /** Of the present founding, by epoch. */
  #decided: string[] = [];
  /** Those of all foundings. */
  readonly #known: Set<string> = new Set();

  readonly #others: Set<SimulatedRedis> = new Set();

  /** `onAnew`: the bucket begins empty, and not for the first time. */
  constructor(world: RedisWorld, onAnew: () => void) {
    this.#world = world;
    this.#onAnew = onAnew;
    world.listeners.add((name, _site, server) => {
      if (this.#others.has(server)) this.#checkOthers(server);
      else if (name === 'adopt' || name === 'activate') this.#onChanged(server);
    });
  }

  hashOf(server: SimulatedRedis): ReadonlyMap<string, string> {
    return server.files.get(hashOf(this.#world.bucket)) ?? new Map();
  }

  /** It votes in the newest configuration, and no successor of that is on its way. */
  isSettled(server: SimulatedRedis): boolean {
    const hash = this.hashOf(server);
    const config = hash.get('config') ?? '';
    const isAwake = server.isUp && hash.get('run') === server.run;
    return isAwake && hash.get('active') === '1' && config === this.#decided.at(-1) && !this.#isOffered(hash, config);
  }

  /** A server of another installation that has a bucket of the same name, and is further on. */
  createOthers(site: Site, isAwake: boolean): SimulatedRedis {
    const server = this.#world.createServer(site);
    const config = { ...firstConfig(this.#world.sites.map(({ place }) => othersId(place))), epoch: OTHERS_EPOCH };
    const fields = { id: othersId(0), run: isAwake ? server.run : '', epoch: epochText(OTHERS_EPOCH), active: '1' };
    const hash = new Map(Object.entries({ ...fields, config: configText(config) }));
    server.restore(new Map([[hashOf(this.#world.bucket), hash]]));
    this.#others.add(server);
    return server;
  }

  describe(): string {
    const { servers, sites } = this.#world;
    const lines = servers.map((server) => {
      const fields = [...this.hashOf(server)].filter(([field]) => /^(id|run|active|config|claim|k\$next)/.test(field));
      const shown = fields.map(([field, text]) => `${field}: ${text.replace(/^\d{100,}/, '')}`);
      return `${this.#world.nameOf(server)} (${server.isUp ? server.run : 'away'}) ${JSON.stringify(shown)}`;
    });
    const lacking = sites.filter((site) => !this.isWhole(site)).map(({ name }) => name);
    return [...lines, `clients that lack some: ${lacking.join(', ')}`].join('\n');
  }

  /** Its program counts on all servers. */
  isWhole(site: Site): boolean {
    return this.#world.bucketOf(site)?.proposer?.isWhole() === true;
  }

  #checkOthers(server: SimulatedRedis): void {
    if (this.hashOf(server).get('id') !== othersId(0))
      this.#world.fail(new Violation('a server of others was taken over'));
  }

  #isOffered(hash: ReadonlyMap<string, string>, config: string): boolean {
    return hash.get(OWN + config)?.charAt(130) === '1';
  }

  #onChanged(server: SimulatedRedis): void {
    const hash = this.hashOf(server);
    const config = hash.get('config');
    const epoch = Number(hash.get('epoch'));
    // a first one counts when somebody votes in it
    if (config === undefined || this.#known.has(config) || (epoch === 1 && hash.get('active') !== '1')) return;
    this.#known.add(config);
    this.counts.configurations += 1;
    if (epoch === 1) return this.#onFounded(config);
    const other = this.#decided[epoch - 1];
    if (other !== undefined) this.#world.fail(new Violation(`two configurations: ${other} and ${config}`));
    this.#decided[epoch - 1] = config;
  }

  #onFounded(config: string): void {
    this.#decided = [config];
    this.counts.foundings += 1;
    if (this.counts.foundings > 1) this.#onAnew();
  }
}
