/**
 * A cluster node in its own OS process. A test forks it with the options as JSON, and sends it commands over IPC. It
 * replies to every command.
 */
import { closeSync, openSync } from 'node:fs';
import { access, open } from 'node:fs/promises';
import {
  Bucket,
  Cluster,
  kv,
  PaxosKV,
  startQuorate,
  withLock,
  type Quorate,
  type QuorateOptions,
} from '../../../kv/index.ts';
import { Agent, Supervisor } from '../../../supervisors/index.ts';
import type { Pid } from '../../../runtime/index.ts';
import { findMissing, putMany } from './many-keys.ts';

export interface Command {
  readonly id: number;
  readonly op:
    | 'put'
    | 'set'
    | 'get'
    | 'keys'
    | 'status'
    | 'ready'
    | 'wholeReady'
    | 'health'
    | 'missing'
    | 'useName'
    | 'bind'
    | 'bindThread'
    | 'unbind'
    | 'pid'
    | 'load'
    | 'resize'
    | 'replace'
    | 'stop'
    | 'killThread'
    | 'openAll'
    | 'closeAll'
    | 'fillPool'
    | 'isPoolFull'
    | 'lock'
    | 'isLockLost'
    | 'startBucket'
    | 'stopBucket'
    | 'destroyBucket'
    | 'holds';
  readonly args: readonly unknown[];
}

export interface Answer {
  readonly id: number;
  readonly value?: unknown;
  readonly error?: { readonly code: unknown; readonly message: string };
}

/** `routes` maps node names to ports on loopback, so that a test can put a proxy between two nodes. */
type ProgramOptions = QuorateOptions & { readonly routes?: Readonly<Record<string, number>> };

const { routes, ...options } = JSON.parse(process.argv[2] ?? '{}') as ProgramOptions;
const resolve = (name: string) => ({ host: '127.0.0.1', port: routes?.[name] ?? 0 });
const bound: Map<string, Pid> = new Map();

async function execute(quorate: Quorate, { op, args }: Command): Promise<unknown> {
  const [key, value] = args;
  switch (op) {
    case 'put':
      return PaxosKV.put(key, value, args[2] as object | undefined);
    case 'set':
      return void (await kv.set(key, value));
    case 'get':
      return PaxosKV.get(key, args[1] as object | undefined);
    case 'keys':
      return PaxosKV.keys();
    case 'status':
      return Cluster.status();
    case 'ready':
      await PaxosKV.waitForBucket(args[1] as string | undefined, { timeoutMs: key as number });
      return true;
    case 'wholeReady':
      return quorate.ready({ timeoutMs: key as number });
    case 'health':
      return quorate.health();
    case 'missing':
      return findMissing(key as string, value as number);
    case 'useName': {
      const server = await quorate.node.run(() => Agent.start(() => key, { name: { global: key } }));
      await quorate.node.run(() => Agent.stop(server));
      return true;
    }
    case 'bind': {
      const pid = quorate.node.spawn(async (self) => void (await self.receive()));
      bound.set(String(key), pid);
      return PaxosKV.put(key, value, { pid });
    }
    case 'bindThread': {
      // This process crashes its thread when it receives a message.
      const owner = quorate.node.spawn((self) => self.receive(() => false));
      const placed = new URL('../../fixtures/placed.js', import.meta.url).href;
      const pid = await quorate.node.spawn(placed, 'takeDownThread', [owner, 'uncaught'], args[1] as object);
      bound.set(String(key), pid);
      return PaxosKV.put(key, 'bound', { pid });
    }
    case 'unbind': {
      const pid = bound.get(String(key));
      if (pid !== undefined) quorate.node.send(pid, 'end');
      return true;
    }
    case 'pid': {
      const found = await PaxosKV.pid(key);
      return found.ok ? String(found.value) : found;
    }
    case 'load':
      return load(key as string, value as number, args[2] as number);
    case 'replace':
      await Cluster.replaceMember(key as string, value as string, { timeoutMs: 60_000 });
      return true;
    case 'resize':
      await Cluster.resizeCluster(key as number, { timeoutMs: 120_000 });
      return true;
    case 'startBucket':
      buckets.set(String(key), await Bucket.startLink({ bucket: String(key), ...(value as object | undefined) }));
      return true;
    case 'stopBucket':
      await Supervisor.stop(buckets.get(String(key)) as Pid);
      return true;
    case 'holds': {
      const held = await PaxosKV.instanceStatus(key);
      return held.ok ? held.value.get(value as string)?.kind : held.error;
    }
    case 'destroyBucket':
      await Bucket.destroy(String(key));
      return true;
    case 'killThread':
      quorate.node.killThread((key as number | undefined) ?? quorate.node.systemThread);
      return true;
    case 'openAll':
      return openAll();
    case 'closeAll':
      for (const file of opened.splice(0)) closeSync(file);
      return true;
    case 'fillPool':
      return fillPool(String(key));
    case 'isPoolFull':
      return isPoolFull;
    case 'lock':
      lockSignal = await holdLock(key);
      return true;
    case 'isLockLost':
      return lockSignal?.aborted;
    case 'stop':
      await quorate.stop();
      return true;
  }
}

const buckets: Map<string, Pid> = new Map();
const opened: number[] = [];

/** Opens files until the OS process runs out of file descriptors. */
function openAll(): number {
  for (;;) {
    try {
      opened.push(openSync('/dev/null', 'r'));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'EMFILE') return opened.length;
      throw error;
    }
  }
}

let isPoolFull = false;

/** Blocks every thread of libuv's pool without using CPU: opening a FIFO waits for a writer. */
function fillPool(fifo: string): void {
  for (let i = 0; i < Number(process.env['UV_THREADPOOL_SIZE'] ?? 4); i++) void open(fifo, 'r');
  isPoolFull = true;
  void access(fifo).then(() => (isPoolFull = false));
}

let lockSignal: AbortSignal | undefined;

/** Takes a lock and never releases it. Resolves with the signal that aborts if the lock is lost. */
function holdLock(key: unknown): Promise<AbortSignal> {
  return new Promise((resolve, reject) => {
    withLock(key, ({ signal }) => new Promise(() => resolve(signal))).catch(reject);
  });
}

/** Puts `count` new keys with `outstanding` puts in flight, and measures the throughput and CPU time. */
async function load(
  prefix: string,
  count: number,
  outstanding: number,
): Promise<{ perSecond: number; cpuMicros: number; systemMicros: number }> {
  const started = performance.now();
  const cpu = process.cpuUsage();
  await putMany(prefix, count, outstanding);
  const { user, system } = process.cpuUsage(cpu);
  const cpuMicros = (user + system) / count;
  return { perSecond: (count / (performance.now() - started)) * 1000, cpuMicros, systemMicros: system / count };
}

function describe(error: unknown): { readonly code: unknown; readonly message: string } {
  const { code, message } = error as { code?: unknown; message?: unknown };
  return { code, message: String(message) };
}

try {
  const quorate = await startQuorate(routes === undefined ? options : { ...options, resolve });
  process.on('message', (command: Command) => {
    execute(quorate, command).then(
      (value) => process.send?.({ id: command.id, value } satisfies Answer),
      (error: unknown) => process.send?.({ id: command.id, error: describe(error) } satisfies Answer),
    );
  });
  process.on('SIGTERM', () => void quorate.stop().then(() => process.exit(0)));
  process.on('disconnect', () => process.exit(0));
  process.send?.({ id: 0, value: 'started' } satisfies Answer);
} catch (error) {
  process.send?.({ id: 0, error: describe(error) } satisfies Answer);
  process.disconnect();
}
