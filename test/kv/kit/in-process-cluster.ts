/** A cluster of nodes in one thread, over the memory transport and with simulated disks. */
import { startQuorate, type Quorate, type QuorateOptions } from '../../../kv/index.ts';
import { FaultyDisk } from '../../../kv/tools/testing/faulty-disk.ts';
import { Random } from '../../../kv/tools/testing/random.ts';
import { realEnv } from '../../../runtime/env.ts';
import { LocalNode } from '../../../runtime/index.ts';
import { offerDefaultScheduler } from '../../../runtime/node/default-scheduler.ts';
import { Exit } from '../../../runtime/term/exit-reason.ts';
import type { Connection, Transport } from '../../../runtime/transport/transport.ts';
import { LogRecorder } from '../../kit/log.ts';
import { MemoryNetwork } from '../../kit/memory-network.ts';
import { until } from '../../kit/wait.ts';

export { until as eventually };

/** Options for tests of graceful shutdown in real time. The long lease keeps a busy machine from expiring it. */
export const LONG_LEASE: Pick<QuorateOptions, 'leaseMs'> = { leaseMs: 6000 };

/** Wraps the transport of one node so that a test can disconnect the node from the network. */
class Plug {
  readonly #transport: Transport;
  readonly #connections: Set<Connection> = new Set();
  #isPulled = false;

  constructor(transport: Transport) {
    this.#transport = transport;
  }

  pull(): void {
    this.#isPulled = true;
    for (const connection of this.#connections) connection.destroy();
    this.#connections.clear();
  }

  plugIn(): void {
    this.#isPulled = false;
  }

  transport(): Transport {
    const { listen, dial } = this.#transport;
    return {
      dial: (address, events) => this.#add(dial(this.#isPulled ? { host: 'nowhere', port: 1 } : address, events)),
      listen: (address, accept) => listen(address, (connection) => accept(this.#add(connection))),
    };
  }

  #add(connection: Connection): Connection {
    this.#connections.add(connection);
    if (this.#isPulled) queueMicrotask(() => connection.destroy());
    return connection;
  }
}

export class InProcessCluster {
  readonly #network: MemoryNetwork = new MemoryNetwork({ env: realEnv });
  readonly #plugs: Map<string, Plug> = new Map();
  /** The simulated directories by path. They outlive the nodes, as real disks do. */
  readonly #disks: Map<string, FaultyDisk> = new Map();
  readonly #nodes: Map<number, Quorate> = new Map();
  /** Resolves when all starts so far have finished. */
  #started: Promise<void> = Promise.resolve();
  readonly log: string[] = [];
  readonly logged: LogRecorder = new LogRecorder();

  async start(number: number, options: Partial<QuorateOptions> = {}): Promise<Quorate> {
    const starting = startQuorate({
      name: this.name(number),
      cookie: 'inside',
      threads: 0,
      transport: this.#plugOf(this.name(number)).transport(),
      dataDir: `/n${number}`,
      logger: (level, text, fields) => {
        this.log.push(`${number}: ${text}`);
        this.logged.logger(level, text, fields);
      },
      ...options,
      env: {
        directory: (path) => ({ ...this.disk(path).open(() => Promise.resolve()), path }),
        ...(options.env ?? realEnv),
      },
    });
    const earlier = this.#started;
    this.#started = starting.then(
      () => earlier,
      () => earlier,
    );
    const quorate = await starting;
    this.#nodes.set(number, quorate);
    // The first node must become the default node of the thread. A node with a custom `env` does not do so by itself.
    await earlier;
    if (options.env === undefined) offerDefaultScheduler(quorate.node.scheduler);
    return quorate;
  }

  /** Starts the nodes and waits until each has a quorum and reports no condition. */
  startSettled(...numbers: number[]): Promise<Quorate[]> {
    return this.startSettledWith({}, ...numbers);
  }

  async startSettledWith(options: Partial<QuorateOptions>, ...numbers: number[]): Promise<Quorate[]> {
    const nodes = await Promise.all(numbers.map((number) => this.start(number, options)));
    await settled(...nodes);
    return nodes;
  }

  /** Starts a plain node that has the cookie but is not part of the cluster. */
  stranger(name: string): Promise<LocalNode> {
    const options = { cookie: 'inside', threads: 0, transport: this.#network.transport(), logger: false } as const;
    return LocalNode.start({ name, ...options });
  }

  /** Stops a node as SIGKILL would: it notifies no other node and releases nothing. */
  async crash(quorate: Quorate): Promise<void> {
    const directory = `/${quorate.node.name.split('@')[0]}`;
    for (const path of [directory, `${directory}/buckets`]) this.disk(path).endIncarnation();
    quorate.node.scheduler.stop(Exit.kill);
    await quorate.node.stop();
  }

  /** Partitions a node from all other nodes until `plugIn` is called. */
  pull(name: string): void {
    this.#plugOf(name).pull();
  }

  plugIn(name: string): void {
    this.#plugOf(name).plugIn();
  }

  #plugOf(name: string): Plug {
    const plug = this.#plugs.get(name) ?? new Plug(this.#network.transport());
    this.#plugs.set(name, plug);
    return plug;
  }

  /** Returns the simulated directory at a path such as `/n1` or `/n1/buckets`. */
  disk(path: string): FaultyDisk {
    const disk = this.#disks.get(path) ?? new FaultyDisk(new Random(1));
    this.#disks.set(path, disk);
    return disk;
  }

  /** Deletes the node's data directory, so that its next start finds an empty directory. */
  loseDirectory(number: number): void {
    for (const path of [`/n${number}`, `/n${number}/buckets`]) this.#disks.delete(path);
  }

  name(number: number): string {
    return `n${number}@127.0.0.1`;
  }

  /** Also ends the nodes whose locks are still in use, as the exit of their OS processes would. */
  async end(): Promise<void> {
    await Promise.all([...this.#nodes.values()].map((one) => one.stop().then(() => one.node.stop())));
  }
}

export async function withCluster(fn: (cluster: InProcessCluster) => Promise<void>): Promise<void> {
  const cluster = new InProcessCluster();
  try {
    await fn(cluster);
  } finally {
    await cluster.end();
  }
}

/** Resolves when every node sees a quorum and reports no condition. */
export async function settled(...nodes: Quorate[]): Promise<void> {
  const isSettled = (): boolean =>
    nodes.every(({ status }) => status !== null && status.hasQuorum && status.conditions.length === 0);
  await until(isSettled, () => JSON.stringify(nodes.map((n) => n.status)));
}
