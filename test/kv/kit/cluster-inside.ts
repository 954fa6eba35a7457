/** A cluster of nodes in one thread, over the memory transport and with simulated disks. */
import { startQuorate, type Quorate, type QuorateOptions } from '../../../kv/index.ts';
import { FaultyDisk } from '../../../kv/tools/testing/faulty-disk.ts';
import { Random } from '../../../kv/tools/testing/random.ts';
import { realEnv } from '../../../runtime/env.ts';
import { LocalNode } from '../../../runtime/index.ts';
import { offerDefaultScheduler } from '../../../runtime/node/default.ts';
import { Exit } from '../../../runtime/term/exit-reason.ts';
import type { Connection, Transport } from '../../../runtime/transport/transport.ts';
import { LogRecorder } from '../../kit/log.ts';
import { MemoryNetwork } from '../../kit/memory-network.ts';
import { until } from '../../kit/wait.ts';

export { until as eventually };

/** For tests of graceful stops on the real clock: a busy machine must not cost a node its lease. */
export const PATIENT: Pick<QuorateOptions, 'leaseMs'> = { leaseMs: 6000 };

/** The cable of one node. */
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

export class InsideCluster {
  readonly #network: MemoryNetwork = new MemoryNetwork({ env: realEnv });
  readonly #plugs: Map<string, Plug> = new Map();
  /** By path. They outlive the nodes, as disks do. */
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
        folder: (path) => ({ ...this.disk(path).open(() => Promise.resolve()), place: path }),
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
    // The first node must become the default node of the thread, which its own `env` prevents.
    await earlier;
    if (options.env === undefined) offerDefaultScheduler(quorate.node.scheduler);
    return quorate;
  }

  /** Starts nodes and waits until nothing is awaited. */
  startSettled(...numbers: number[]): Promise<Quorate[]> {
    return this.startSettledWith({}, ...numbers);
  }

  async startSettledWith(options: Partial<QuorateOptions>, ...numbers: number[]): Promise<Quorate[]> {
    const nodes = await Promise.all(numbers.map((number) => this.start(number, options)));
    await settled(...nodes);
    return nodes;
  }

  /** A node that has the cookie, and no part in the cluster. */
  stranger(name: string): Promise<LocalNode> {
    const options = { cookie: 'inside', threads: 0, transport: this.#network.transport(), logger: false } as const;
    return LocalNode.start({ name, ...options });
  }

  /** Ends a node as a kill of its program would: nothing is said to the others, and nothing is given up. */
  async crash(quorate: Quorate): Promise<void> {
    const directory = `/${quorate.node.name.split('@')[0]}`;
    for (const path of [directory, `${directory}/buckets`]) this.disk(path).endLife();
    quorate.node.scheduler.stop(Exit.kill);
    await quorate.node.stop();
  }

  /** Cuts a node off from all others, which go on, until `plugIn`. */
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

  /** The simulated directory at a path such as `/n1` or `/n1/buckets`. */
  disk(path: string): FaultyDisk {
    const disk = this.#disks.get(path) ?? new FaultyDisk(new Random(1));
    this.#disks.set(path, disk);
    return disk;
  }

  /** The next start of that node finds an empty data directory. */
  loseDirectory(number: number): void {
    for (const path of [`/n${number}`, `/n${number}/buckets`]) this.#disks.delete(path);
  }

  name(number: number): string {
    return `n${number}@127.0.0.1`;
  }

  async end(): Promise<void> {
    await Promise.all([...this.#nodes.values()].map((node) => node.stop()));
  }
}

export async function withInside(fn: (cluster: InsideCluster) => Promise<void>): Promise<void> {
  const cluster = new InsideCluster();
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
