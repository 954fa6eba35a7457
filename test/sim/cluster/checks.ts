/**
 * What must hold of the cluster as a whole, whatever happens to it: configurations, who votes, and that nothing is left
 * behind.
 */
import { equalTerms } from '../../../runtime/term/equal.ts';
import { Violation } from '../invariants.ts';
import type { BootRecord, Config } from './system.ts';
import type { Site, World } from './world.ts';

const CLUSTER_CHAIN = '$c';

export class Checks {
  readonly counts = { configurations: 0, fresh: 0 };
  readonly #world: World;
  readonly #onFresh: () => void;
  /** What was recorded as decided, by chain and epoch. */
  readonly #decided: Map<string, Config> = new Map();
  /** Looked at: a record keeps the same objects. */
  readonly #seen: WeakSet<Config> = new WeakSet();
  #cluster: string | null = null;
  /** The newest of the cluster. */
  #own: Config | null = null;
  /** Of every bucket. */
  readonly #newest: Map<string, Config> = new Map();

  constructor(world: World, onFresh: () => void) {
    this.#world = world;
    this.#onFresh = onFresh;
  }

  /** A record is durable from now on; nothing that follows from it has been sent yet. */
  onSaved(site: Site, record: BootRecord): void {
    for (const config of record.system.configs) this.#onDecided(site, CLUSTER_CHAIN, config);
    for (const [bucket, chain] of Object.entries(record.buckets))
      for (const config of chain.configs) this.#onDecided(site, bucket, config);
  }

  /** Whoever votes in a bucket is a member of the configuration that it votes in. */
  votes(): void {
    for (const site of this.#world.sites) {
      const acceptor = this.#world.bucketOf(site)?.table.core ?? null;
      if (acceptor === null || !acceptor.active) continue;
      const { me, config } = acceptor;
      const isListed = config?.members.some((m) => m.name === me.name && m.id === me.id && m.boot === me.boot) === true;
      if (!isListed) throw new Violation(`${site.name} votes as boot ${me.boot}, which has no seat`);
    }
  }

  /** May this machine lose its memory now, so that the others can still go on and give it back? */
  canSpare(site: Site): boolean {
    if (this.#world.parameters.storage === 'disk' || this.#world.parameters.isReckless) return true;
    const isSpare = (config: Config, bucket: string): boolean => {
      const others = this.#world.sites.filter((other) => other !== site && this.#holds(other, bucket, config));
      if (!config.members.some(({ name }) => name === site.name)) {
        const { members, seats, mergeSize } = config;
        const isMergedFrom = config.prev?.members.some(({ name }) => name === site.name) === true;
        // until they have merged they need as many as the former configuration asks for, which may have been larger
        const merged = others
          .map((other) => this.#world.bucketOf(other, bucket)?.table.core)
          .filter((core) => core?.active === true && core.epoch === config.epoch);
        if (isMergedFrom && merged.length < mergeSize && others.length < Math.max(mergeSize, config.prev.mergeSize))
          return false;
        // it may be taking a vacant seat, with a vote that is on no disk yet: then a merge needs one more
        return members.length === seats || others.length >= Math.min(members.length, mergeSize + 1);
      }
      // the bucket may be following the cluster to more seats, likewise; an empty one counts as a member that is lost
      const following = this.#own !== null && this.#own.seats > config.size ? Math.ceil((config.size + 1) / 2) : 0;
      return others.length >= Math.max(config.mergeSize, config.prev?.mergeSize ?? 0, following);
    };
    for (const [bucket, newest] of this.#newest) if (!isSpare(newest, bucket)) return false;
    // what was voted on may have been decided, or will be
    for (const { disk } of this.#world.sites) {
      for (const [bucket, { vote }] of Object.entries(disk?.buckets ?? {})) {
        const isOver = (vote.config?.epoch ?? 0) <= (this.#newest.get(bucket)?.epoch ?? 0);
        if (vote.config !== null && !isOver && !isSpare(vote.config, bucket)) return false;
      }
    }
    return true;
  }

  /**
   * Every node runs and sees all members, and these see every node; every seat that can be filled is, by members that
   * vote; nobody with a seat waits.
   */
  isSettled(): boolean {
    return this.#world.sites.every((site) => {
      const status = site.quorate?.status;
      if (site.isStopping || status == null || status.configuration === null) return false;
      const { configuration, buckets, members, clients } = status;
      const isWhole = ({ seats, members: M }: typeof configuration): boolean =>
        seats === configuration.seats &&
        M.length === Math.min(seats, this.#world.sites.length) &&
        M.every(({ state, name }) => state === 'active' && members.includes(name));
      const isWell = isWhole(configuration) && buckets.every(isWhole);
      // clients that lost each other for long need not find each other again
      if (clients.includes(site.name)) return isWell;
      return isWell && members.length + clients.length === this.#world.sites.length && status.waits.length === 0;
    });
  }

  describeUnsettled(): string {
    return this.#world.sites
      .map((site) => {
        const status = site.quorate?.status ?? null;
        if (status === null) return `${site.name} ${site.life === null ? 'does not run' : 'has not started'}`;
        const members = [status.configuration, ...status.buckets]
          .map((of) => `${of?.seats}: ${of?.members.map(({ name, state }) => `${name} ${state}`).join(', ')}`)
          .join('; ');
        const seen = `${site.name} sees ${status.connected} of ${status.clusterSize}`;
        return `${seen}, seats ${members}, waits: ${status.waits.join('; ') || 'no'}`;
      })
      .join('\n');
  }

  /**
   * Has it something that a joiner can merge? One that missed a merge of all may find nobody any more to make up for
   * it.
   */
  #holds(site: Site, bucket: string, { members: M, epoch: e }: Config): boolean {
    const acceptor = site.isStopping ? null : (this.#world.bucketOf(site, bucket)?.table.core ?? null);
    if (acceptor === null || !(e === 1 || acceptor.active || acceptor.sealed !== null)) return false;
    for (let missed = acceptor.epoch + 1; missed < e; missed++)
      if (this.#decided.get(`${bucket} ${missed}`)?.mergeAll === true) return false;
    const { me } = acceptor;
    return M.some((m) => m.name === me.name && m.id === me.id && m.boot === me.boot);
  }

  #onDecided(site: Site, chain: string, config: Config): void {
    if (this.#seen.has(config)) return;
    this.#seen.add(config);
    const at = `${chain} ${config.epoch}`;
    const known = this.#decided.get(at);
    if (known !== undefined) {
      if (!equalTerms(known, config))
        throw new Violation(`two configurations for ${at}: ${JSON.stringify(known)} and ${JSON.stringify(config)}`);
      return;
    }
    this.#decided.set(at, config);
    this.counts.configurations += 1;
    this.#world.note(site.place, 'decided', `${at}: ${config.members.map((m) => `${m.name} ${m.boot}`).join(', ')}`);
    this.#cluster ??= config.cluster;
    if (config.cluster !== this.#cluster) throw new Violation(`two clusters: ${this.#cluster} and ${config.cluster}`);
    if (chain !== CLUSTER_CHAIN && config.epoch > (this.#newest.get(chain)?.epoch ?? 0))
      this.#newest.set(chain, config);
    if (chain === CLUSTER_CHAIN && config.epoch > (this.#own?.epoch ?? 0)) this.#own = config;
    if (config.fresh === true && chain !== CLUSTER_CHAIN) this.#onFreshDecided(chain, config);
    // machines fail so that the others can always give back what is lost, or all is
    if (config.forced === true && !this.#world.parameters.isReckless)
      throw new Violation(`${chain} goes on with what is left, and need not have lost anything`);
  }

  /** A bucket may begin anew only when nobody has anything of it any more. */
  #onFreshDecided(bucket: string, config: Config): void {
    this.counts.fresh += 1;
    if (this.#world.parameters.storage === 'disk')
      throw new Violation(`bucket ${bucket} begins anew although it is on disks`);
    const before = this.#decided.get(`${bucket} ${config.epoch - 1}`) ?? null;
    for (const member of before?.members ?? []) {
      const site = this.#world.sites.find(({ name }) => name === member.name);
      const holder = site === undefined ? null : (this.#world.bucketOf(site, bucket)?.table.core ?? null);
      if (holder !== null && holder.me.id === member.id && holder.me.boot === member.boot)
        throw new Violation(`bucket ${bucket} begins anew although ${member.name} has its state`);
    }
    if (bucket === this.#world.system.DEFAULT_BUCKET) this.#onFresh();
  }
}
