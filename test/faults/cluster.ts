/** The nodes of a run, each an OS process with clients in it. `end` removes all processes, files and links. */
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ClusterStatus } from '../../kv/index.ts';
import { deadlineExceeded } from '../kit/wait.ts';
import { NodeProgram } from '../kv/kit/cluster-program.ts';
import type { LoadOptions } from './clients.ts';
import type { Network } from './network.ts';
import type { Command, NodeOptions } from './node-program.ts';

const PROGRAM = new URL('./node-program.js', import.meta.url);
const STOP_TIMEOUT_MS = 60_000;
/** A resize waits for a quorum, which other faults may take away for a while. */
const RESIZE_TIMEOUT_MS = 60_000;
const START_TIMEOUT_MS = 120_000;
const RESIZE_TRY_MS = 5_000;

export interface ClusterSettings {
  readonly nodes: number;
  readonly tuning: NodeOptions['tuning'];
  readonly load: Omit<LoadOptions, 'prefix' | 'seed'>;
  readonly seed: number;
}

interface Member {
  readonly number: number;
  readonly name: string;
  program: NodeProgram<Command> | null;
  starts: number;
  isPaused: boolean;
  /** It belongs to the cluster; one more is kept for when that grows. */
  isPart: boolean;
  /** It is being started, or is meant to end. */
  isBusy: boolean;
}

export class FaultCluster {
  readonly folder: string;
  readonly #settings: ClusterSettings;
  readonly #network: Network;
  readonly #members: readonly Member[];
  /** Nodes that ended without being told to. */
  readonly crashes: string[] = [];
  readonly notes: string[] = [];
  /** From when it begins to grow until it has shrunk again. */
  isResizing = false;

  private constructor(folder: string, network: Network, settings: ClusterSettings) {
    this.folder = folder;
    this.#network = network;
    this.#settings = settings;
    this.#members = Array.from({ length: settings.nodes + 1 }, (_, index) => ({
      number: index + 1,
      name: `n${index + 1}@127.0.0.1`,
      program: null,
      starts: 0,
      isPaused: false,
      isPart: index < settings.nodes,
      isBusy: true,
    }));
  }

  static async create(network: Network, settings: ClusterSettings): Promise<FaultCluster> {
    return new FaultCluster(await mkdtemp(join(tmpdir(), 'quorate-faults-')), network, settings);
  }

  /** The numbers of all nodes that there may be. */
  static numbersOf(nodes: number): number[] {
    return Array.from({ length: nodes + 1 }, (_, index) => index + 1);
  }

  /** Those that have started, are not meant to end, and are not paused. */
  get running(): number[] {
    return this.#members
      .filter(({ program, isPaused, isBusy }) => program !== null && !isPaused && !isBusy)
      .map(({ number }) => number);
  }

  get numbers(): number[] {
    return this.#parts.map(({ number }) => number);
  }

  /** The one that comes when the cluster grows. */
  get spare(): number {
    return this.#settings.nodes + 1;
  }

  async start(number: number): Promise<void> {
    const member = this.#member(number);
    member.starts += 1;
    const place = this.#network.placeOf(number);
    const { nodes, tuning, load, seed } = this.#settings;
    const options: NodeOptions = {
      name: member.name,
      clusterSize: nodes,
      peers: this.#members.slice(0, nodes).map((member) => member.name),
      tuning,
      listen: place.listen,
      routes: Object.fromEntries([...place.routes].map(([other, route]) => [this.#member(other).name, route])),
      folder: this.folder,
      load: { ...load, seed: seed * 100 + number * 10 + member.starts, prefix: `${number}.${member.starts}` },
    };
    const program = new NodeProgram<Command>(options, { program: PROGRAM, ...place });
    member.program = program;
    member.isBusy = true;
    void program.ended.then(() => this.#ended(member, program));
    this.#network.moved(number, await this.#started(member.name, program));
  }

  /** Clients of the node begin; from then on it may be broken. */
  async load(number: number): Promise<void> {
    await this.#program(number).ask('load');
    this.#member(number).isBusy = false;
  }

  async kill(number: number): Promise<void> {
    this.#member(number).isBusy = true;
    await this.#program(number).kill();
  }

  /** Shuts the node down gracefully, and kills it if that takes too long. */
  async stop(number: number): Promise<void> {
    const program = this.#program(number);
    this.#member(number).isBusy = true;
    let timer: NodeJS.Timeout | undefined;
    await Promise.race([program.ask('stop'), new Promise((resolve) => (timer = setTimeout(resolve, STOP_TIMEOUT_MS)))]);
    clearTimeout(timer);
    await program.kill();
  }

  pause(number: number): void {
    this.#member(number).isPaused = true;
    this.#program(number).signal('SIGSTOP');
  }

  resume(number: number): void {
    this.#member(number).isPaused = false;
    this.#program(number).signal('SIGCONT');
  }

  /** Why the node does not work with all the others yet, or null. */
  async #problemOf({ name, program }: Member): Promise<string | null> {
    if (program === null) return `${name} is not running`;
    const [status, isUp] = (await Promise.all([program.ask('status'), program.ask('isUp')])) as [
      ClusterStatus,
      boolean,
    ];
    const { hasQuorum, connected, waits } = status;
    if (isUp && hasQuorum && waits.length === 0 && connected === this.#parts.length) return null;
    return `${name}: up ${isUp}, connected ${connected}, waits: ${waits.join('; ')}`;
  }

  /** Adds a vote, and starts the node that takes it. */
  async grow(): Promise<void> {
    const member = this.#member(this.spare);
    this.isResizing = true;
    await this.#resize(this.#parts.length + 1);
    member.isPart = true;
    await this.start(member.number);
    await this.load(member.number);
  }

  /** Stops the added node, and removes its vote. */
  async shrink(): Promise<void> {
    const member = this.#member(this.spare);
    await this.stop(member.number);
    member.isPart = false;
    await this.#resize(this.#parts.length);
    this.isResizing = false;
  }

  /** The port where it listens. Rejects when that takes too long. */
  async #started(name: string, program: NodeProgram<Command>): Promise<number> {
    let timer: NodeJS.Timeout | undefined;
    const late = new Promise<never>((_resolve, reject) => {
      const fail = (): void => reject(deadlineExceeded(START_TIMEOUT_MS, `${name} to start: ${program.stderr}`));
      timer = setTimeout(fail, START_TIMEOUT_MS);
    });
    try {
      return Number(await Promise.race([program.started(), late]));
    } finally {
      clearTimeout(timer);
    }
  }

  /** Asks one node after the other, for any of them may be paused, cut off or away. */
  async #resize(size: number): Promise<void> {
    const deadline = performance.now() + RESIZE_TIMEOUT_MS;
    for (let attempt = 0; ; attempt++) {
      const running = this.running.filter((number) => number !== this.spare);
      const number = running[attempt % Math.max(1, running.length)];
      const asked =
        number === undefined
          ? Promise.reject(new Error('no node runs'))
          : this.#program(number).ask('resize', size, RESIZE_TRY_MS);
      const failed = await asked.then(
        () => null,
        (error: unknown) => error as Error,
      );
      if (failed === null) return;
      if (performance.now() > deadline) throw failed;
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
  }

  /** All nodes run and wait for nothing. Rejects, saying what is awaited. */
  async settle(timeoutMs: number): Promise<void> {
    const deadline = performance.now() + timeoutMs;
    for (;;) {
      const problems = (await Promise.all(this.#parts.map((member) => this.#problemOf(member)))).filter(Boolean);
      if (problems.length === 0) return;
      if (performance.now() > deadline) throw new Error(`not settled after ${timeoutMs} ms: ${problems.join(' | ')}`);
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
  }

  /** Resolves when the node votes and all others do. Rejects, saying what is awaited. */
  async ready(number: number, timeoutMs: number): Promise<void> {
    await this.#program(number).ask('ready', timeoutMs);
  }

  /** Puts so many keys that stay, from one node. */
  async fill(keys: number): Promise<void> {
    await this.#program(this.numbers[0] as number).ask('fill', keys);
  }

  /** How many of these keys the node does not find. */
  async missing(number: number, keys: number): Promise<number> {
    const found = (await this.#program(number).ask('missing', keys)) as { readonly missing: number };
    return found.missing;
  }

  /** Clients finish what they do. */
  async halt(): Promise<void> {
    await Promise.all(this.running.map((number) => this.#program(number).ask('halt')));
  }

  /** Every node reads all of these keys. */
  async readAll(keys: readonly string[]): Promise<void> {
    await Promise.all(this.running.map((number) => this.#program(number).ask('read', keys)));
  }

  async histories(): Promise<string[]> {
    const files = await readdir(this.folder);
    return files.filter((file) => file.endsWith('.history')).map((file) => join(this.folder, file));
  }

  async end(): Promise<void> {
    for (const member of this.#members) {
      member.isBusy = true;
      await member.program?.kill();
    }
    await this.#network.close();
    await rm(this.folder, { recursive: true, force: true });
  }

  #ended(member: Member, program: NodeProgram<Command>): void {
    for (const line of program.stderr.split('\n'))
      if (line.includes('DATA LOST')) this.notes.push(`${member.name}: ${line}`);
    if (!member.isBusy)
      this.crashes.push(`${member.name} ended by itself (${program.exit}): ${program.stderr.slice(-2000)}`);
    if (member.program !== program) return;
    Object.assign(member, { program: null, isPaused: false });
    this.#network.moved(member.number, null);
  }

  get #parts(): readonly Member[] {
    return this.#members.filter(({ isPart }) => isPart);
  }

  #member(number: number): Member {
    const member = this.#members[number - 1];
    if (member === undefined) throw new Error(`there is no node ${number}`);
    return member;
  }

  #program(number: number): NodeProgram<Command> {
    const { program, name } = this.#member(number);
    if (program === null) throw new Error(`${name} does not run`);
    return program;
  }
}
