/**
 * Starts, stops and crashes real nodes on simulated machines, all in one thread and with virtual time. The library is
 * passed in as an option, so that the negative controls of this repository can run a modified copy.
 */
import type { Exit } from '../../../runtime/index.ts';
import type { QuorateOptions } from '../../node/quorate-options.ts';
import type { Quorate } from '../../node/quorate.ts';
import type { startQuorate } from '../start.ts';
import { VirtualClock } from './virtual-clock.ts';
import { Journal } from './journal.ts';
import { Incarnation, type Machine } from './incarnation.ts';
import { Random } from './random.ts';
import { SimulatedNetwork } from './simulated-network.ts';

/** The delay before a node is started again after its start failed because of a full or hanging disk. */
const RESTART_MS = 300;

/** The data directory on every simulated machine. */
export const DATA_DIR = '/data';

/** A machine together with the node that currently runs on it. */
export interface Site extends Machine {
  life: Incarnation | null;
  /** Null while the node is stopped or starting. */
  quorate: Quorate | null;
  /** Whether a graceful shutdown has begun. */
  isStopping: boolean;
  /** How often a node was started on this machine. */
  lives: number;
}

export interface WorldHooks {
  /** Called when an incarnation has crashed, stopped or failed to start. */
  onEnded(site: Site, life: Incarnation): void;
  /** Called when a node has lost its connection to another node, or could not connect to it. */
  onLost(site: Site, other: string): void;
}

type Range = readonly [least: number, most: number];

export interface WorldOptions {
  /** The copy of the library to run. */
  readonly system: { readonly startQuorate: typeof startQuorate; readonly Exit: typeof Exit };
  readonly seed: number;
  readonly clockwork?: VirtualClock;
  readonly latencyMs: Range;
  /** The range of the disk latency. */
  readonly saveMs: Range;
  /** Receives a line for each event. */
  readonly print: ((line: string) => void) | null;
}

export abstract class SimulatedWorld {
  readonly clockwork: VirtualClock;
  readonly journal: Journal;
  readonly network: SimulatedNetwork;
  /** The random stream for the simulation's own choices. */
  readonly random: Random;
  readonly sites: Site[] = [];
  hooks: WorldHooks = { onEnded: noop, onLost: noop };
  readonly #options: WorldOptions;
  readonly #seeds: Random;
  #failure: Error | null = null;

  constructor(options: WorldOptions) {
    this.#options = options;
    this.clockwork = options.clockwork ?? new VirtualClock();
    this.journal = new Journal(options.print);
    this.random = new Random(options.seed);
    this.#seeds = new Random(this.random.word());
    this.network = new SimulatedNetwork({
      clockwork: this.clockwork,
      journal: this.journal,
      random: new Random(this.random.word()),
      latencyMs: options.latencyMs,
      kernelBytes: 131_072,
    });
  }

  /** Returns the additional options of `startQuorate` for this machine. */
  protected abstract optionsOf(site: Site): QuorateOptions;

  protected addSite(clock: Pick<Machine, 'skewMs' | 'rate' | 'lateMs'>): void {
    const place = this.sites.length;
    this.sites.push({
      name: `n${place + 1}@127.0.0.1`,
      place,
      directories: new Map(),
      fullDisk: 0,
      diskBackMs: 0,
      ...clock,
      life: null,
      quorate: null,
      isStopping: false,
      lives: 0,
    });
  }

  get nowMs(): number {
    return this.clockwork.nowMs;
  }

  /** Stops the run at the next event. */
  fail(error: Error): void {
    this.#failure ??= error;
  }

  async run(untilMs: number, isOver: () => boolean = () => false): Promise<void> {
    await this.clockwork.run(untilMs, () => this.#failure !== null || isOver());
    if (this.#failure !== null) throw this.#failure;
  }

  note(place: number, what: string, detail = ''): void {
    this.journal.note(this.nowMs, place, what, detail);
  }

  /** Starts the node of a machine, unless it is already running. */
  start(site: Site): void {
    if (site.life !== null) return;
    site.lives += 1;
    site.isStopping = false;
    this.note(site.place, 'starts');
    const life = new Incarnation({
      machine: site,
      clockwork: this.clockwork,
      journal: this.journal,
      seed: this.#seeds.word(),
      saveMs: () => this.random.between(...this.#options.saveMs),
    });
    site.life = life;
    const startedMs = this.nowMs;
    const options = this.optionsOf(site);
    const started = this.#options.system.startQuorate({
      name: site.name,
      cookie: 'simulated',
      threads: 0,
      peers: this.sites.slice(0, options.clusterSize ?? 3).map(({ name }) => name),
      env: life.env,
      dataDir: DATA_DIR,
      transport: this.network.transport(life),
      resolve: (name) => ({ host: name.split('@')[0] as string, port: 1 }),
      logger: (level, text, { code }) => {
        if (!life.isOver) this.note(site.place, level, `${code}: ${text}`);
        // A production node survives these errors, but they must fail a test.
        if (code === 'internal_error' || code === 'signal_failed') this.fail(new Error(`${site.name}: ${text}`));
      },
      ...options,
    });
    started.then(
      (quorate) => this.#onStarted(site, life, quorate),
      (error: unknown) => {
        if (life.isOver) return;
        if (site.fullDisk === 0 && site.diskBackMs <= startedMs)
          return this.fail(new Error(`${site.name} did not start: ${String(error)}`, { cause: error }));
        this.note(site.place, 'cannot start', String(error));
        this.#endIncarnation(site, life);
        this.network.onIncarnationEnd(life, true);
        this.clockwork.after(RESTART_MS, () => this.start(site));
      },
    );
  }

  /** The machine loses power: the node's memory is gone, and so is part of what it had not synced. */
  crash(site: Site, sendsReset: boolean): void {
    const { life, quorate } = site;
    if (life === null) return;
    this.note(site.place, 'crashes', sendsReset ? '' : 'unnoticed');
    this.#endIncarnation(site, life);
    for (const disk of site.directories.values()) disk.powerLoss();
    this.network.onIncarnationEnd(life, sendsReset);
    if (quorate === null) return;
    quorate.node.scheduler.stop(this.#options.system.Exit.kill);
    void quorate.node.stop();
  }

  /** Shuts the node down gracefully. */
  async stop(site: Site): Promise<void> {
    const { life, quorate } = site;
    if (life === null || quorate === null) return;
    this.note(site.place, 'stops');
    site.isStopping = true;
    try {
      await quorate.stop();
    } catch (error) {
      if (!life.isOver) throw error;
    }
    if (life.isOver) return;
    this.note(site.place, 'stopped', `${quorate.node.scheduler.processCount} processes left`);
    this.#endIncarnation(site, life);
    this.network.onIncarnationEnd(life, true);
  }

  /** Crashes all nodes that are still running. */
  end(): void {
    for (const site of this.sites) this.crash(site, false);
  }

  #onStarted(site: Site, life: Incarnation, quorate: Quorate): void {
    if (life.isOver) {
      void quorate.node.stop();
      return;
    }
    this.note(site.place, 'started');
    site.quorate = quorate;
    quorate.node.on('nodedown', (name) => life.isOver || this.hooks.onLost(site, name));
    quorate.node.on('unreachable', (name) => life.isOver || this.hooks.onLost(site, name));
  }

  #endIncarnation(site: Site, life: Incarnation): void {
    life.end();
    site.life = null;
    site.quorate = null;
    this.hooks.onEnded(site, life);
  }
}

function noop(): void {
  // The hooks do nothing by default.
}
