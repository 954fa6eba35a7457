/** Reads the membership from the servers' data, and checks its invariants after every step. */
import { NEXT_CONFIG_KEY } from '../../../kv/backends/redis/config.ts';
import { decodeEntry } from '../../../kv/backends/redis/encoding.ts';
import type { Config, Member } from '../../../kv/paxos/messages.ts';
import { transferQuorum } from '../../../kv/paxos/transfer.ts';
import type { SimulatedRedis } from './server.ts';
import { HASH, keyOf, type RedisWorld } from './world.ts';

export class Invariants {
  readonly counts = { configurations: 0, bootstraps: 0, resyncs: 0 };
  /** The version of the last acknowledged write of each key. */
  readonly acknowledged: Map<string, number> = new Map();
  readonly #world: RedisWorld;
  readonly #onRestartedEmpty: () => void;
  /** The configurations of the current store, by epoch. */
  #decided: Config[] = [];
  readonly #seen: Set<string> = new Set();
  /** The servers of another store. */
  readonly #foreign: Set<SimulatedRedis> = new Set();

  constructor(world: RedisWorld, onRestartedEmpty: () => void) {
    this.#world = world;
    this.#onRestartedEmpty = onRestartedEmpty;
    world.listeners.add((name, _instance, server) => {
      if (name !== 'status' && this.#foreign.has(server)) return world.fail('a server of another store was used');
      if (name !== 'adopt' && name !== 'complete') return;
      this.#recordConfig(server);
      this.#checkCopies();
    });
  }

  get config(): Config | undefined {
    return this.#decided.at(-1);
  }

  get addresses(): readonly string[] {
    return this.config?.members.map(({ name }) => name) ?? this.#world.urls;
  }

  hashAt(address: string): ReadonlyMap<string, string> {
    return hashOf(this.#world.serverAt(address));
  }

  /** Whether the server is complete in the newest configuration, and has accepted no successor of it. */
  isSettled(address: string): boolean {
    const { config } = this;
    const member = config?.members.find(({ name }) => name === address);
    const hash = this.hashAt(address);
    const hasProposal = decodeEntry(hash.get(`k${NEXT_CONFIG_KEY}`) ?? '', '').cell !== null;
    const isCurrent = this.#world.serverAt(address).isUp && Number(hash.get('epoch')) === config?.epoch;
    return member !== undefined && isCurrent && this.#isComplete(member) && !hasProposal;
  }

  /** Makes the server the only member of another store with the same namespace. */
  makeForeign(address: string): void {
    const server = this.#world.serverAt(address);
    const members = [{ name: address, id: 'other@1' }];
    const configuration = JSON.stringify({ cluster: 'other', epoch: 99, size: 1, members, syncEpoch: 1, prev: null });
    const fields = {
      format: '2',
      member: 'other@1',
      run: server.run,
      epoch: '00000099',
      synced: '00000001',
      configuration,
    };
    const voting = { toVote: '00000001', toBeComplete: '00000001', clock: '0'.repeat(16), floor: '0'.repeat(40) };
    server.restore(new Map([[HASH, new Map(Object.entries({ ...fields, ...voting }))]]));
    this.#foreign.add(server);
  }

  describe(): string {
    const lines = this.addresses.map((address) => {
      const { isUp, run } = this.#world.serverAt(address);
      const fields = ['member', 'run', 'epoch', 'synced', 'claim'].map((field) => this.hashAt(address).get(field));
      return `${address} (${isUp ? run : 'down'}): ${fields.join(' ')}`;
    });
    return [...lines, ...this.#world.instances.map(({ name, backend }) => `${name}: ${backend?.outage}`)].join('\n');
  }

  #isComplete({ name, id }: Member): boolean {
    const hash = this.hashAt(name);
    const isSynced = Number(hash.get('synced')) >= (this.config?.syncEpoch ?? Infinity);
    return hash.get('member') === id && hash.get('run') === this.#world.serverAt(name).run && isSynced;
  }

  #recordConfig(server: SimulatedRedis): void {
    const text = hashOf(server).get('configuration');
    if (text === undefined || this.#seen.has(text)) return;
    const config = JSON.parse(text) as Config;
    // A first configuration counts when a server votes in it.
    if (config.epoch === 1 && Number(hashOf(server).get('synced')) === 0) return;
    this.#seen.add(text);
    this.counts.configurations += 1;
    if (config.epoch === 1) return this.#onBootstrap(config);
    if (config.cluster !== this.config?.cluster) return;
    if (config.syncEpoch === config.epoch) this.counts.resyncs += 1;
    if (this.#decided[config.epoch - 1] !== undefined) this.#world.fail(`two configurations in epoch ${config.epoch}`);
    this.#decided[config.epoch - 1] = config;
  }

  #onBootstrap(config: Config): void {
    this.#decided = [config];
    this.counts.bootstraps += 1;
    if (this.counts.bootstraps === 1) return;
    this.acknowledged.clear();
    this.#onRestartedEmpty();
  }

  /** Checks that at most r - 1 complete members lack an acknowledged write (PROTOCOL.md, 9.7). */
  #checkCopies(): void {
    const { config } = this;
    if (config === undefined) return;
    const hashes = config.members.filter((member) => this.#isComplete(member)).map(({ name }) => this.hashAt(name));
    for (const [key, version] of this.acknowledged) {
      const lacking = hashes.filter((hash) => {
        const [entry, floor = ''] = [hash.get(`k${keyOf(key)}`), hash.get('floor')];
        const { acceptedAt, lowWaterBefore } = decodeEntry(entry ?? '', floor);
        // Only keys that are deleted can have been purged.
        const purged = key.startsWith('once') ? 0 : lowWaterBefore.round;
        return Math.max(acceptedAt.round, purged) < version;
      });
      if (lacking.length >= transferQuorum(config))
        this.#world.fail(`${lacking.length} of ${config.size} members are complete but lack ${key}`);
    }
  }
}

function hashOf(server: SimulatedRedis): ReadonlyMap<string, string> {
  return server.files.get(HASH) ?? new Map();
}
