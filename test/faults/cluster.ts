/**
 * The nodes of a run. Each node is an OS process that also runs clients. `end` removes all processes, files and links.
 */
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
  /** Whether the node belongs to the cluster. The spare node does so only while the cluster has grown. */
  isInCluster: boolean;
  /** Whether the node is starting or is being stopped, so that its exit is expected. */
  isBusy: boolean;
}

export class FaultCluster {
  readonly directory: string;
  readonly #settings: ClusterSettings;
  readonly #network: Network;
  readonly #members: readonly Member[];
  /** A description of each node that exited unexpectedly. */
  readonly crashes: string[] = [];
  readonly notes: string[] = [];
  /** True from the start of `grow` to the end of `shrink`. */
  isResizing = false;

  private constructor(directory: string, network: Network, settings: ClusterSettings) {
    this.directory = directory;
    this.#network = network;
    this.#settings = settings;
    this.#members = Array.from({ length: settings.nodes + 1 }, (_, index) => ({
      number: index + 1,
      name: `n${index + 1}@127.0.0.1`,
      program: null,
      starts: 0,
      isPaused: false,
      isInCluster: index < settings.nodes,
      isBusy: true,
    }));
  }

  static async create(network: Network, settings: ClusterSettings): Promise<FaultCluster> {
    return new FaultCluster(await mkdtemp(join(tmpdir(), 'quorate-faults-')), network, settings);
  }

  /** Returns the numbers of all nodes, including the spare node. */
  static numbersOf(nodes: number): number[] {
    return Array.from({ length: nodes + 1 }, (_, index) => index + 1);
  }

  /** The numbers of the nodes that have started and are neither stopping nor paused. */
  get running(): number[] {
    return this.#members
      .filter(({ program, isPaused, isBusy }) => program !== null && !isPaused && !isBusy)
      .map(({ number }) => number);
  }

  get numbers(): number[] {
    return this.#current.map(({ number }) => number);
  }

  /** The number of the node that joins when the cluster grows. */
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
      directory: this.directory,
      load: { ...load, seed: seed * 100 + number * 10 + member.starts, prefix: `${number}.${member.starts}` },
    };
    const program = new NodeProgram<Command>(options, { program: PROGRAM, ...place });
    member.program = program;
    member.isBusy = true;
    void program.ended.then(() => this.#ended(member, program));
    this.#network.moved(number, await this.#started(member.name, program));
  }

  /** Starts the clients of the node. From then on, faults may target the node. */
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

  /** Returns why the node is not yet healthy and connected to all other nodes, or null if it is. */
  async #problemOf({ name, program }: Member): Promise<string | null> {
    if (program === null) return `${name} is not running`;
    const [status, isUp] = (await Promise.all([program.ask('status'), program.ask('isUp')])) as [
      ClusterStatus,
      boolean,
    ];
    const { hasQuorum, connected, waits } = status;
    if (isUp && hasQuorum && waits.length === 0 && connected === this.#current.length) return null;
    return `${name}: up ${isUp}, connected ${connected}, waits: ${waits.join('; ')}`;
  }

  /** Increases the cluster size by one and starts the spare node. */
  async grow(): Promise<void> {
    const member = this.#member(this.spare);
    this.isResizing = true;
    await this.#resize(this.#current.length + 1);
    member.isInCluster = true;
    await this.start(member.number);
    await this.load(member.number);
  }

  /** Stops the spare node and decreases the cluster size by one. */
  async shrink(): Promise<void> {
    const member = this.#member(this.spare);
    await this.stop(member.number);
    member.isInCluster = false;
    await this.#resize(this.#current.length);
    this.isResizing = false;
  }

  /** Resolves to the port of the node once it has started. Rejects on timeout. */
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

  /** Tries the nodes in turn, because any of them may be paused, partitioned or down. */
  async #resize(size: number): Promise<void> {
    const deadline = performance.now() + RESIZE_TIMEOUT_MS;
    for (let attempt = 0; ; attempt++) {
      const running = this.running.filter((number) => number !== this.spare);
      const number = running[attempt % Math.max(1, running.length)];
      const asked =
        number === undefined
          ? Promise.reject(new Error('no node is running'))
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

  /** Resolves when all nodes are healthy. Rejects on timeout with the remaining problems. */
  async settle(timeoutMs: number): Promise<void> {
    const deadline = performance.now() + timeoutMs;
    for (;;) {
      const problems = (await Promise.all(this.#current.map((member) => this.#problemOf(member)))).filter(Boolean);
      if (problems.length === 0) return;
      if (performance.now() > deadline) throw new Error(`not settled after ${timeoutMs} ms: ${problems.join(' | ')}`);
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
  }

  /** Resolves when `ready()` resolves on the node. Rejects on timeout with the remaining conditions. */
  async ready(number: number, timeoutMs: number): Promise<void> {
    await this.#program(number).ask('ready', timeoutMs);
  }

  /** Puts `keys` permanent keys through the first node. */
  async fill(keys: number): Promise<void> {
    await this.#program(this.numbers[0] as number).ask('fill', keys);
  }

  /** Returns how many of the keys from `fill` the node does not find. */
  async missing(number: number, keys: number): Promise<number> {
    const found = (await this.#program(number).ask('missing', keys)) as { readonly missing: number };
    return found.missing;
  }

  /** Stops all clients after their current operations. */
  async halt(): Promise<void> {
    await Promise.all(this.running.map((number) => this.#program(number).ask('halt')));
  }

  /** Reads all of the keys on every running node. */
  async readAll(keys: readonly string[]): Promise<void> {
    await Promise.all(this.running.map((number) => this.#program(number).ask('read', keys)));
  }

  async histories(): Promise<string[]> {
    const files = await readdir(this.directory);
    return files.filter((file) => file.endsWith('.history')).map((file) => join(this.directory, file));
  }

  async end(): Promise<void> {
    for (const member of this.#members) {
      member.isBusy = true;
      await member.program?.kill();
    }
    await this.#network.close();
    await rm(this.directory, { recursive: true, force: true });
  }

  #ended(member: Member, program: NodeProgram<Command>): void {
    for (const line of program.stderr.split('\n'))
      if (line.includes('DATA LOST')) this.notes.push(`${member.name}: ${line}`);
    if (!member.isBusy)
      this.crashes.push(`${member.name} exited unexpectedly (${program.exit}): ${program.stderr.slice(-2000)}`);
    if (member.program !== program) return;
    Object.assign(member, { program: null, isPaused: false });
    this.#network.moved(member.number, null);
  }

  get #current(): readonly Member[] {
    return this.#members.filter(({ isInCluster }) => isInCluster);
  }

  #member(number: number): Member {
    const member = this.#members[number - 1];
    if (member === undefined) throw new Error(`there is no node ${number}`);
    return member;
  }

  #program(number: number): NodeProgram<Command> {
    const { program, name } = this.#member(number);
    if (program === null) throw new Error(`${name} is not running`);
    return program;
  }
}
