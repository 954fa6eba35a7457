/** A global view of the disks of all machines. It shows which nodes are members and which still have their tables. */
import type { Config } from '../../../kv/paxos/messages.ts';
import { quorumSize } from '../../../kv/paxos/quorum.ts';
import { hasMember, isComplete, selectSources, transferQuorum } from '../../../kv/paxos/transfer.ts';
import { withoutTables, type ClusterConfig, type HardState } from '../../../kv/storage/hard-state.ts';
import { DATA_DIR } from '../../../kv/tools/testing/world.ts';
import type { Site, World } from './world.ts';

export class HardStates {
  /** How often a machine has lost its tables or its whole directory. */
  losses = 0;
  /** The ids of the members that have gone back to a snapshot. They count as complete until they meet a peer. */
  readonly outdated: Set<string> = new Set();
  readonly #world: World;
  readonly #files: Map<Site, { readonly bytes: Buffer; readonly hard: HardState }> = new Map();
  /** The generation of tables that a machine has lost. Its hard state does not show the loss at once. */
  readonly #lost: Map<Site, number> = new Map();

  constructor(world: World) {
    this.#world = world;
  }

  /** The hard state that would survive a power loss. It is the same object until the file changes. */
  of(site: Site): HardState | null {
    const bytes = site.directories.get(DATA_DIR)?.syncedBytes('hard-state');
    if (bytes === undefined) return null;
    const known = this.#files.get(site);
    if (known?.bytes === bytes) return known.hard;
    const { value: hard } = JSON.parse(bytes.subarray(bytes.indexOf('\n')).toString()) as { value: HardState };
    this.#files.set(site, { bytes, hard });
    return hard;
  }

  get newest(): ClusterConfig | null {
    const configs = this.#world.sites.flatMap((site) => this.of(site)?.config ?? []);
    return configs.sort((a, b) => b.epoch - a.epoch)[0] ?? null;
  }

  loseTables(site: Site): void {
    const hard = this.of(site);
    if (hard === null || hard.syncedEpoch === 0) return;
    this.losses += 1;
    this.#lost.set(site, hard.generation);
  }

  loseDirectory(site: Site): void {
    this.losses += 1;
    this.#lost.delete(site);
  }

  hasLostTables(site: Site): boolean {
    return this.#lost.has(site) && this.#lost.get(site) === this.of(site)?.generation;
  }

  /** Returns the hard states of these machines, adjusted for the losses that they do not show yet. */
  actual(sites: readonly Site[] = this.#world.sites): HardState[] {
    return sites.flatMap((site) => {
      const hard = this.of(site);
      return hard === null ? [] : this.hasLostTables(site) ? withoutTables(hard) : hard;
    });
  }

  /** Whether a quorum of complete members remains without this machine, whichever accepted proposal is decided. */
  canSpare(site: Site): boolean {
    const { newest } = this;
    if (newest === null) return false;
    const others = this.actual(this.#world.sites.filter((other) => other !== site && !this.#isLeaving(other)));
    const proposed = this.actual().flatMap(({ vote }) =>
      vote.accepted?.epoch === newest.epoch + 1 ? vote.accepted : [],
    );
    return [newest, ...proposed].every(
      (config) => others.filter((hard) => isComplete(config, hard)).length >= quorumSize(config.size),
    );
  }

  /** Whether the cluster cannot continue without a reset, even when all machines are running. */
  isBeyondRepair(): boolean {
    const { newest } = this;
    if (newest === null || this.losses === 0) return false;
    const all = this.actual();
    const members = all.filter(({ id }) => hasMember(newest, id));
    if (members.length < quorumSize(newest.size)) return true;
    const behind = members.filter((hard) => !isComplete(newest, hard) && hard.lostEpoch < newest.epoch);
    // An initial member is complete as soon as it hears of the first configuration.
    const mayCatchUp = newest.epoch === 1 || selectSources(newest, all) !== null;
    const complete = members.filter((hard) => isComplete(newest, hard));
    return complete.length + (mayCatchUp ? behind.length : 0) < transferQuorum(newest);
  }

  hasData(config: Config): boolean {
    return this.actual().some(({ id, syncedEpoch }) => syncedEpoch > 0 && hasMember(config, id));
  }

  #isLeaving(site: Site): boolean {
    return this.#world.parameters.storage === 'memory' && site.isStopping;
  }
}
