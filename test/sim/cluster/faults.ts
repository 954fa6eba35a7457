/** Injects the planned faults into the machines, their disks and their network. */
import { DATA_DIR } from '../../../kv/tools/testing/world.ts';
import { snapshotOf } from '../../kit/disk-snapshots.ts';
import type { HardStates } from './hard-states.ts';
import type { Operators } from './operators.ts';
import type { PlannedFault } from './plan.ts';
import { WITNESS_MS } from './rollback.ts';
import type { Site, World } from './world.ts';

/** The minimum time before a node restarts. */
const RESTART_MS = 5;
/** Most disk hangs outlast a node's disk timeout, and some continue after all other faults have healed. */
const HANG_MS_MAX = 25_000;
/** A broken link between two nodes may last long, because the cluster keeps working while other nodes reach both. */
const LINK_MS_MAX = 10_000;
const TABLES = `${DATA_DIR}/buckets`;

export class Faults {
  readonly counts = { breaks: 0, partitions: 0, crashes: 0, stops: 0, freezes: 0, kills: 0, fullDisks: 0, losses: 0 };
  readonly #world: World;
  readonly #hardStates: HardStates;
  readonly #operators: Operators;
  readonly #onSkewed: (site: Site) => void;
  /** The number of faults that block each direction, indexed by `from * 64 + to`. */
  readonly #blocks: Map<number, number> = new Map();
  readonly #awaitingSave: PlannedFault[] = [];
  #isHealed = false;

  constructor(world: World, hardStates: HardStates, operators: Operators, onSkewed: (site: Site) => void) {
    this.#world = world;
    this.#hardStates = hardStates;
    this.#operators = operators;
    this.#onSkewed = onSkewed;
  }

  plan(fault: PlannedFault): void {
    this.#world.clockwork.after(fault.atMs, () =>
      fault.awaitsSave === true ? this.#awaitingSave.push(fault) : this.#inject(fault),
    );
  }

  onSaved({ place }: Site): void {
    const { random, parameters } = this.#world;
    const fault = this.#awaitingSave.length > 0 && random.chance(0.3) ? this.#awaitingSave.shift() : undefined;
    if (fault === undefined) return;
    const a = random.chance(0.5) && place !== fault.b ? place : fault.a;
    this.#later(random.pick([0, random.between(0, 4 * parameters.latencyMs[1])]), () => this.#inject({ ...fault, a }));
  }

  /** Ends the faults, and starts or resumes every node. */
  heal(): void {
    this.#isHealed = true;
    const { network, sites } = this.#world;
    this.#world.note(-1, 'everything heals');
    network.heal();
    for (const site of sites) {
      this.#freeDisk(site, site.fullDisk);
      this.#failSyncs(site, 0);
      site.life?.thaw();
      this.#world.start(site);
    }
  }

  #inject(fault: PlannedFault): void {
    const { sites, network, random } = this.#world;
    const site = sites[fault.a] as Site;
    const { forMs } = fault;
    switch (fault.kind) {
      case 'break':
        this.counts.breaks += 1;
        this.#world.note(fault.a, 'connection breaks', `to n${fault.b + 1}`);
        return network.break(fault.a, fault.b, () => (random.chance(0.2) ? forMs : random.between(0, 5)));
      case 'partition':
        return this.#partition(fault.side, fault.isOneWay, fault.isNoticed, forMs);
      case 'nodeSplit':
        return this.#partition(1 << fault.a, false, fault.isNoticed, forMs);
      case 'link':
        this.#world.note(fault.a, 'is partitioned', `from n${fault.b + 1}`);
        this.#cut(fault.a, fault.b, fault.isNoticed, fault.roll * LINK_MS_MAX);
        return this.#cut(fault.b, fault.a, false, fault.roll * LINK_MS_MAX);
      case 'slow':
        this.#world.note(fault.a, 'slow', `to n${fault.b + 1}`);
        network.slow(fault.a, fault.b, 5 + fault.roll * 100);
        return this.#later(forMs, () => network.slow(fault.a, fault.b, 1));
      case 'crash':
        return this.#crash(site, fault.isNoticed, forMs);
      case 'blackout':
        return this.#blackout(sites, forMs);
      case 'membersOut':
        return this.#blackout(sites.slice(0, this.#world.parameters.clusterSize), forMs / 4);
      case 'stop':
        return void this.#stop(site).then(() => this.#startAgain(site, forMs));
      case 'freeze':
      case 'sleep':
        return this.#freeze(site, forMs, fault.kind === 'sleep');
      case 'kill':
        return this.#kill(site, fault.roll);
      case 'killChild':
        return this.#killNamed(site, fault.roll < 0.5 ? this.#world.bucket : '$cluster');
      case 'skew':
        site.skewMs += (fault.roll - 0.5) * 4000;
        this.#world.note(fault.a, 'clock set', `by ${((fault.roll - 0.5) * 4000).toFixed(0)} ms`);
        return this.#onSkewed(site);
      case 'fullDisk':
        return this.#fillDisk(site, fault);
      case 'hangDisk':
        this.#world.note(site.place, 'disk hangs');
        site.diskBackMs = Math.max(site.diskBackMs, this.#world.nowMs + fault.roll * HANG_MS_MAX);
        return;
      case 'failSyncs':
        this.#failSyncs(site, 0.3);
        return this.#later(forMs, () => this.#failSyncs(site, 0));
      case 'wipe':
        return this.#wipe(site, fault);
      case 'damage':
        return this.#damage(site, fault);
      case 'rollback':
        return void this.#rollBack(site, fault);
      case 'grow':
        return this.#operators.grow(site);
      case 'resize':
        return void this.#operators.resize(site, 1 + Math.floor(fault.roll * sites.length));
      case 'replace':
        return this.#operators.replace(site, fault);
      case 'shrink':
        return void this.#shrink(site, fault);
    }
  }

  #partition(side: number, isOneWay: boolean, isNoticed: boolean, forMs: number): void {
    const { sites } = this.#world;
    this.counts.partitions += 1;
    this.#world.note(-1, 'partition', `${side.toString(2).padStart(sites.length, '0')}${isOneWay ? ' one way' : ''}`);
    for (const from of sites) {
      for (const to of sites) {
        const isAcross = ((side >> from.place) & 1) !== ((side >> to.place) & 1);
        if (!isAcross || (isOneWay && ((side >> from.place) & 1) === 1)) continue;
        this.#cut(from.place, to.place, isNoticed, forMs);
      }
    }
  }

  #cut(from: number, to: number, isNoticed: boolean, forMs: number): void {
    const { network, random } = this.#world;
    this.#block(from, to, 1);
    this.#later(forMs, () => this.#block(from, to, -1));
    if (isNoticed) network.break(from, to, () => random.between(0, 20));
  }

  #block(from: number, to: number, by: number): void {
    const direction = from * 64 + to;
    const count = (this.#blocks.get(direction) ?? 0) + by;
    this.#blocks.set(direction, count);
    if (count === 0) this.#world.network.unblock(from, to);
    else this.#world.network.block(from, to);
  }

  #crash(site: Site, isNoticed: boolean, forMs: number): void {
    if (site.life === null || !this.#mayEnd(site)) return;
    this.counts.crashes += 1;
    this.#world.crash(site, isNoticed);
    this.#later(RESTART_MS + forMs, () => this.#world.start(site));
  }

  /** These machines lose power at once, and restart at different times. */
  #blackout(sites: readonly Site[], forMs: number): void {
    const { random } = this.#world;
    this.#world.note(-1, 'blackout');
    for (const site of sites) {
      if (site.life !== null) this.counts.crashes += 1;
      this.#world.crash(site, false);
      this.#later(RESTART_MS + forMs * random.unit(), () => this.#world.start(site));
    }
  }

  /**
   * Whether the node may crash or stop. That is always allowed with disk storage, because the node keeps its tables.
   */
  #mayEnd(site: Site): boolean {
    const { storage, isReckless } = this.#world.parameters;
    return storage === 'disk' || isReckless || this.#hardStates.canSpare(site);
  }

  async #stop(site: Site): Promise<void> {
    if (site.isStopping || site.life?.isFrozen !== false || !this.#mayEnd(site)) return;
    this.counts.stops += 1;
    await this.#world.stop(site).catch((error: unknown) => this.#world.fail(error as Error));
  }

  /** Removes one or two members in a row. They stop before the request, or while it waits. */
  async #shrink(at: Site, { roll, isNoticed, forMs }: PlannedFault): Promise<void> {
    const status = at.quorate?.status;
    if (status == null) return;
    const members = this.#world.sites.filter((site) => site !== at && status.members.includes(site.name));
    const leaving = members.slice(roll < 0.5 ? -1 : -2);
    const resize = (): Promise<void> => this.#operators.resize(at, Math.max(1, status.clusterSize - leaving.length));
    const resized = isNoticed ? resize() : null;
    for (const site of leaving) await this.#stop(site);
    await (resized ?? resize());
    for (const site of leaving) this.#startAgain(site, forMs);
  }

  /** Crashes the machine, which restarts with an empty disk. */
  #wipe(site: Site, { isNoticed, forMs }: PlannedFault): void {
    if (!this.#mayLoseData(site)) return;
    this.#crash(site, isNoticed, forMs);
    if (site.life !== null) return;
    this.#world.note(site.place, 'loses its data directory');
    this.counts.losses += 1;
    site.directories.clear();
    this.#world.wiped.add(site);
    this.#hardStates.loseDirectory(site);
  }

  /** Crashes the machine, and truncates one of its table files or flips a bit in it. */
  #damage(site: Site, { isNoticed, forMs, roll }: PlannedFault): void {
    if (!this.#mayLoseData(site)) return;
    const wasStopped = site.life === null;
    this.#crash(site, isNoticed, forMs);
    const [hard, disk] = [this.#hardStates.of(site), site.directories.get(TABLES)];
    // The only member of a cluster refuses to start with damaged tables.
    if (disk === undefined || !hard?.syncedEpoch || hard.config?.members.length === 1) return;
    // A stopped node may have an unsynced watermark. If a later power loss undid it, the damage could not be detected.
    if (wasStopped) disk.powerLoss();
    const names = disk.names().filter((name) => name.startsWith(`${hard.generation}.`));
    // Damage after the watermark looks like a torn write, and the oldest segments may be obsolete.
    const segment = Math.max(0, ...names.map((name) => Number(/synced-(\d+)-[1-9]/.exec(name)?.[1] ?? 0)));
    const manifest = `${hard.generation}.manifest`;
    const isListed = segment >= Number(/"firstSegment":(\d+)/.exec(String(disk.syncedBytes(manifest)))?.[1]);
    const name = isListed && roll < 0.7 ? `${hard.generation}.wal-${segment}` : manifest;
    if (!names.includes(name) || this.#hardStates.hasLostTables(site)) return;
    this.#world.note(site.place, 'has a damaged file', name);
    this.counts.losses += 1;
    if (this.#world.random.chance(0.5)) disk.flipBit(name, 15);
    else disk.cut(name, 0);
    this.#hardStates.loseTables(site);
  }

  /** Takes a snapshot of the machine's disk, and after `forMs` restarts the machine from it. */
  async #rollBack(site: Site, { forMs }: PlannedFault): Promise<void> {
    const changes = (): number => this.#world.storageOf(site)?.syncedChanges ?? 0;
    const before = changes();
    this.#world.note(site.place, 'has a snapshot taken');
    const copies = await Promise.all(
      [...site.directories].map(async ([path, disk]) => [path, await snapshotOf(disk)] as const),
    );
    // Only a log that the peers have seen to grow is protected (PROTOCOL.md, 8.8).
    this.#later(WITNESS_MS / 2, () => {
      if (changes() === before) return;
      this.#later(forMs - WITNESS_MS / 2, () => {
        this.#crash(site, true, 0);
        this.#world.note(site.place, 'goes back to its snapshot');
        this.counts.losses += 1;
        for (const [path, copy] of copies) site.directories.set(path, copy);
        this.#hardStates.outdated.add(this.#hardStates.of(site)?.id ?? '');
      });
    });
  }

  /** Even a reckless run leaves one node to force a reset on. */
  #mayLoseData(site: Site): boolean {
    const hardStates = this.#hardStates;
    const { sites, parameters } = this.#world;
    if (hardStates.canSpare(site)) return !this.#operators.isForcing;
    const { newest } = hardStates;
    if (!parameters.isReckless || this.#operators.isForcing || newest?.resetEpoch !== 0) return false;
    const others = hardStates.actual(sites.filter((other) => other !== site));
    return others.some(({ config, syncedEpoch }) => config?.epoch === newest.epoch && syncedEpoch > 0);
  }

  /** Makes syncs fail with this probability. It skips the only member of a cluster, which would refuse to start. */
  #failSyncs(site: Site, chance: number): void {
    const disk = site.directories.get(TABLES);
    if (disk === undefined || (this.#hardStates.of(site)?.config?.members.length ?? 1) === 1) return;
    this.#world.note(site.place, 'syncs fail', `with a chance of ${chance}`);
    disk.failure = chance;
  }

  /** Restarts a node, even if it finished stopping only after the faults had healed. */
  #startAgain(site: Site, forMs: number): void {
    if (this.#isHealed) this.#world.start(site);
    else this.#later(RESTART_MS + forMs, () => this.#world.start(site));
  }

  #freeze(site: Site, forMs: number, isAsleep: boolean): void {
    const { life } = site;
    if (life === null || life.isFrozen) return;
    this.counts.freezes += 1;
    this.#world.note(site.place, isAsleep ? 'sleeps' : 'is paused');
    life.freeze(isAsleep);
    this.#later(forMs, () => {
      if (life.isOver) return;
      this.#world.note(site.place, 'resumes');
      life.thaw();
    });
  }

  /** Fills the disk. The node often crashes when the fault ends, and then restarts from what it had saved before. */
  #fillDisk(site: Site, { forMs, roll, isNoticed }: PlannedFault): void {
    this.counts.fullDisks += 1;
    this.#world.note(site.place, 'disk is full');
    site.fullDisk += 1;
    this.#later(forMs, () => {
      if (roll < 0.7) this.#crash(site, isNoticed, roll * forMs);
      this.#freeDisk(site, 1);
    });
  }

  /**
   * Frees the disk and records the time, because a startup that ran into the full disk may still fail a moment later.
   */
  #freeDisk(site: Site, faults: number): void {
    site.fullDisk -= faults;
    if (faults > 0) site.diskBackMs = Math.max(site.diskBackMs, this.#world.nowMs);
  }

  /** Kills one of the store's processes on a machine. This loses no data. */
  #kill(site: Site, roll: number): void {
    const { bucket, parameters, system } = this.#world;
    const parts = ['Acceptor', 'Proposer', 'Learner'].map((part) => `${bucket}.${part}`);
    const names = [...parts, ...(parameters.locks === null ? [] : [system.LOCK_SERVER.name])];
    this.#killNamed(site, names[Math.floor(roll * names.length)] as string);
  }

  #killNamed(site: Site, name: string): void {
    const { quorate, life } = site;
    const pid = quorate?.node.whereis(name);
    if (quorate === null || pid === undefined || life === null || life.isFrozen) return;
    this.counts.kills += 1;
    this.#world.note(site.place, 'killed', name);
    quorate.node.spawn((self) => self.exit(pid, this.#world.system.Exit.kill));
  }

  #later(delayMs: number, fn: () => void): void {
    this.#world.clockwork.after(delayMs, () => {
      if (!this.#isHealed) fn();
    });
  }
}
