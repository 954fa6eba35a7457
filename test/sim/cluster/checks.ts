/** The invariants of the membership (PROTOCOL.md, 7 and 8), and the conditions for a settled cluster. */
import { isDeepStrictEqual } from 'node:util';
import { isForced } from '../../../kv/membership/config.ts';
import type { MemberId } from '../../../kv/paxos/messages.ts';
import { quorumSize } from '../../../kv/paxos/quorum.ts';
import { hasMember } from '../../../kv/paxos/transfer.ts';
import type { ClusterConfig, HardState } from '../../../kv/storage/hard-state.ts';
import { Violation } from '../invariants.ts';
import type { HardStates } from './hard-states.ts';
import type { Site, World } from './world.ts';

export type Reset = 'memory' | 'forced';

export interface Listeners {
  onSaved(site: Site): void;
  onReset(reset: Reset): void;
}

export class Checks {
  readonly counts = { configurations: 0, resets: 0 };
  readonly #world: World;
  readonly #hardStates: HardStates;
  readonly #listeners: Listeners;
  readonly #seen: WeakSet<HardState> = new WeakSet();
  readonly #ids: Map<Site, MemberId> = new Map();
  readonly #decided: Map<number, ClusterConfig> = new Map();
  /** The members that have durably accepted a configuration, by its JSON. */
  readonly #acceptors: Map<string, Set<MemberId>> = new Map();
  /** The generation of the tables with which a member has voted in an epoch. */
  readonly #generations: Map<string, number> = new Map();

  constructor(world: World, hardStates: HardStates, listeners: Listeners) {
    this.#world = world;
    this.#hardStates = hardStates;
    this.#listeners = listeners;
  }

  /** Runs after every event. */
  check(): void {
    for (const site of this.#world.sites) {
      const hard = this.#hardStates.of(site);
      if (hard === null) continue;
      if (!this.#seen.has(hard)) this.#onSaved(site, hard);
      this.#checkVoter(site, hard);
    }
  }

  /**
   * Whether all nodes run in the newest configuration, every vote that can be filled is filled, and no node is waiting.
   */
  isSettled(): boolean {
    const { sites } = this.#world;
    const epoch = this.#hardStates.newest?.epoch;
    return sites.every(({ quorate, isStopping }) => {
      const status = quorate?.status;
      if (status?.backend !== undefined)
        return !isStopping && status.hasQuorum && status.nonVoters.length === sites.length;
      if (isStopping || status?.configuration == null || status.configuration.epoch !== epoch) return false;
      const { members, size } = status.configuration;
      const isFull = members.length === Math.min(size, sites.length);
      return isFull && members.every(({ state }) => state === 'voting') && status.conditions.length === 0;
    });
  }

  describeUnsettled(): string {
    return this.#world.sites
      .map(({ name, life, quorate }) => {
        if (quorate?.status == null) return `${name} ${life === null ? 'is not running' : 'has not started'}`;
        const { configuration, conditions } = quorate.status;
        const members = configuration?.members.map((member) => `${member.name} ${member.state}`).join(', ');
        return `${name}: epoch ${configuration?.epoch}, size ${configuration?.size}, ${members}; ${JSON.stringify(conditions)}`;
      })
      .join('\n');
  }

  #checkVoter(site: Site, hard: HardState): void {
    const acceptor = this.#world.tableOf(site, this.#world.bucket);
    if (acceptor?.active !== true) return;
    const { epoch, config } = acceptor;
    if (config === null || !hasMember(config, hard.id) || epoch > (hard.config?.epoch ?? 0))
      throw new Violation(`${site.name} votes in epoch ${epoch}, but has not saved that it is a member of it`);
    if (this.#hardStates.hasLostTables(site)) throw new Violation(`${site.name} votes with lost or damaged tables`);
    const voter = `${hard.id} ${epoch}`;
    if ((this.#generations.get(voter) ?? hard.generation) !== hard.generation)
      throw new Violation(`${site.name} has lost its tables in epoch ${epoch}, and votes in that epoch again`);
    this.#generations.set(voter, hard.generation);
  }

  #onSaved(site: Site, hard: HardState): void {
    this.#seen.add(hard);
    this.#listeners.onSaved(site);
    const { id, config, vote } = hard;
    if (vote.accepted !== null) this.#acceptorsOf(vote.accepted).add(id);
    const before = this.#ids.get(site) ?? id;
    this.#ids.set(site, id);
    if (config === null) return;
    if (before !== id && !this.#hardStates.outdated.has(before))
      throw new Violation(`${site.name} has discarded its id, although its directory is not an older copy`);
    const known = this.#decided.get(config.epoch);
    if (known === undefined) this.#onDecided(site, id, config);
    else if (!isDeepStrictEqual(known, config))
      throw new Violation(`two configurations for one epoch: ${JSON.stringify(known)} and ${JSON.stringify(config)}`);
  }

  #onDecided(site: Site, proposer: MemberId, config: ClusterConfig): void {
    const { epoch, size, members, prev, resetEpoch } = config;
    this.#decided.set(epoch, config);
    this.counts.configurations += 1;
    this.#world.note(site.place, 'decided', `epoch ${epoch}, size ${size}: ${members.map(({ name }) => name).join()}`);
    if (prev !== null && isForced(prev, config)) return this.#reset('forced');
    // A single member saves its acceptance and the decision at once.
    const acceptors = this.#acceptorsOf(config);
    if (prev === null ? size === 1 : prev.size === 1) acceptors.add(proposer);
    if (acceptors.size < quorumSize(prev?.size ?? size))
      throw new Violation(
        `epoch ${epoch} was decided, but only ${acceptors.size} members have saved their vote for it`,
      );
    if (prev === null || resetEpoch !== epoch) return;
    if (config.storage === 'disk' || this.#hardStates.hasData(prev))
      throw new Violation(`the cluster restarts empty in epoch ${epoch}, although a member still has data`);
    this.#reset('memory');
  }

  #reset(reset: Reset): void {
    this.counts.resets += 1;
    this.#listeners.onReset(reset);
  }

  #acceptorsOf(config: ClusterConfig): Set<MemberId> {
    const key = JSON.stringify(config);
    const acceptors = this.#acceptors.get(key) ?? new Set();
    this.#acceptors.set(key, acceptors);
    return acceptors;
  }
}
