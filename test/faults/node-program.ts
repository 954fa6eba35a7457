/**
 * A node under test and its clients. The program is started by `child_process.fork` with its options as JSON, executes
 * the commands that it receives over IPC, and exits with its parent.
 */
import { join } from 'node:path';
import { Cluster, PaxosKV, startQuorate, type Quorate, type QuorateOptions } from '../../kv/index.ts';
import { findMissing, putMany } from '../kv/kit/many-keys.ts';
import { Load, type LoadOptions } from './clients.ts';
import { HistoryWriter } from './history.ts';

export interface NodeOptions {
  readonly name: string;
  readonly clusterSize: number;
  readonly peers: readonly string[];
  /** Options that differ from the defaults. */
  readonly tuning: Pick<QuorateOptions, 'threads' | 'netTicktimeMs' | 'storage'>;
  readonly listen: { readonly host: string; readonly port?: number };
  /** The address at which this node reaches each other node. */
  readonly routes: Readonly<Record<string, { readonly host: string; readonly port: number }>>;
  readonly directory: string;
  readonly load: LoadOptions;
}

export type Command = 'load' | 'halt' | 'status' | 'isUp' | 'ready' | 'fill' | 'missing' | 'read' | 'resize' | 'stop';

/** The prefix of the permanent keys that `fill` puts. */
const MANY = 'many';

const options = JSON.parse(process.argv[2] ?? '{}') as NodeOptions;
const history = new HistoryWriter(join(options.directory, `${options.load.prefix}.history`));

async function execute(quorate: Quorate, load: Load, op: Command, args: readonly unknown[]): Promise<unknown> {
  switch (op) {
    case 'load':
      load.start();
      return true;
    case 'halt':
      await load.halt();
      return true;
    case 'status':
      return Cluster.status();
    case 'isUp':
      return PaxosKV.waitForBucket(undefined, { timeoutMs: 0 }).then(
        () => true,
        () => false,
      );
    case 'ready':
      return quorate.ready({ timeoutMs: Number(args[0]) });
    case 'fill':
      await putMany(MANY, Number(args[0]), 256);
      return true;
    case 'missing':
      return findMissing(MANY, Number(args[0]));
    case 'read':
      for (const key of args[0] as readonly string[]) await load.readFinally(key);
      return true;
    case 'resize':
      await Cluster.resizeCluster(Number(args[0]), { timeoutMs: Number(args[1]) });
      return true;
    case 'stop':
      await load.halt();
      await quorate.stop();
      history.close();
      return true;
  }
}

function describe(error: unknown): { readonly code: unknown; readonly message: string } {
  const { code, message, stack } = error as { code?: unknown; message?: unknown; stack?: unknown };
  return { code, message: String(stack ?? message) };
}

function answer(id: number, work: Promise<unknown>): void {
  const send = (message: object): void => void (process.connected && process.send?.(message));
  work.then(
    (value) => send({ id, value }),
    (error: unknown) => send({ id, error: describe(error) }),
  );
}

async function start(): Promise<number> {
  const { name, clusterSize, peers, tuning, listen, routes, directory } = options;
  const quorate = await startQuorate({
    name,
    cookie: 'faults',
    clusterSize,
    peers,
    ...tuning,
    listen,
    resolve: (other) => routes[other] ?? null,
    dataDir: join(directory, name),
  });
  quorate.on('dataLost', (bucket) => process.stderr.write(`DATA LOST in ${bucket}\n`));
  const load = new Load(quorate.node, history, options.load);
  process.on('message', ({ id, op, args }: { id: number; op: Command; args: readonly unknown[] }) => {
    answer(id, execute(quorate, load, op, args));
  });
  return quorate.node.port ?? 0;
}

process.on('disconnect', () => process.exit(0));
// Ctrl-C in a terminal signals the whole process group, but only the parent may stop this process.
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => undefined);
answer(0, start());
