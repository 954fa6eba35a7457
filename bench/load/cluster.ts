/** Starts a benchmark cluster with one OS process per node. This OS process is the first node, and forks the others. */
import { join } from 'node:path';
import { nameAtom } from '../../runtime/term/atom.ts';
import { tuple } from '../../runtime/index.ts';
import { realEnv } from '../../runtime/internal.ts';
import { startEpmdServer } from '../../runtime/dist/epmd-server.ts';
import { tcpTransport } from '../../runtime/transport/tcp.ts';
import { PaxosKV, startQuorate, type Quorate, type QuorateOptions } from '../../kv/index.ts';
import { registerCounters } from './counters.ts';
import { createDirectory } from './directory.ts';
import { forkPeer } from './fork-peer.ts';
import { serveHolders } from './lock-holder.ts';
import { slowTransport } from './slow-transport.ts';

const READY_TIMEOUT_MS = 120_000;
const RIVAL = nameAtom('rival');

/** Options that are omitted have the defaults of `startQuorate`. */
export interface ClusterShape extends Pick<
  QuorateOptions,
  'threads' | 'implicitSelf' | 'storage' | 'locks' | 'postgres'
> {
  readonly members: number;
  /** The delay that is added to each round trip. It requires `threads: 0`. */
  readonly roundTripMs?: number;
  /** The forked nodes host the `Counter` actors. */
  readonly hasCounters?: boolean;
}

export const DEFAULTS: ClusterShape = { members: 3 };
/** The caller runs on the thread that owns the sockets and the store. */
export const ONE_THREAD: ClusterShape = { members: 3, threads: 0, implicitSelf: false };
export const THREADED_IN_MEMORY: ClusterShape = { ...DEFAULTS, storage: 'memory' };
export const IN_MEMORY: ClusterShape = { ...ONE_THREAD, storage: 'memory' };

export interface Cluster {
  readonly quorate: Quorate;
  /** Makes the second node put a different value under the key at about the same time. */
  contend(key: string): void;
  /** Kills the second node with SIGKILL. */
  kill(): void;
  /** Restarts the second node, and resolves when it votes. */
  restart(): Promise<void>;
  stop(): Promise<void>;
}

export async function startCluster(shape: ClusterShape): Promise<Cluster> {
  const epmd = await startEpmdServer(tcpTransport, realEnv, { host: '127.0.0.1', port: 0 });
  const { members } = shape;
  const others = Array.from({ length: members - 1 }, (_, i) => i + 2);
  const directory = createDirectory();
  const args = [String(epmd.port), JSON.stringify(shape), directory];
  const [quorate, ...peers] = await Promise.all([
    startMember(1, epmd.port, shape, directory),
    ...others.map((number) => forkPeer('cluster-member.js', [String(number), ...args])),
  ]);
  if (shape.postgres === undefined) await untilAllVote(quorate, members);
  const rival = tuple(RIVAL, nameAtom(memberName(2)));
  return {
    quorate,
    contend: (key) => quorate.node.send(rival, key),
    kill: () => peers[0]?.kill(),
    async restart() {
      peers[0] = await forkPeer('cluster-member.js', ['2', ...args]);
    },
    async stop() {
      for (const peer of peers) peer.stop();
      await quorate.stop();
      await epmd.close();
    },
  };
}

/** Starts a member of the cluster, and resolves when it is ready. */
export async function startMember(
  number: number,
  epmdPort: number,
  shape: ClusterShape,
  directory: string,
): Promise<Quorate> {
  const { members, roundTripMs, hasCounters = false, ...options } = shape;
  const quorate = await startQuorate({
    name: memberName(number),
    cookie: 'bench',
    epmd: { port: epmdPort, embedded: false },
    ...(shape.postgres === undefined && { clusterSize: members, dataDir: join(directory, String(number)) }),
    logger: false,
    ...(roundTripMs === undefined ? {} : { transport: slowTransport(roundTripMs / 2) }),
    ...options,
  });
  quorate.node.register(
    RIVAL,
    quorate.node.spawn(async (self) => {
      for (;;) void PaxosKV.put((await self.receive()) as string, number);
    }),
  );
  serveHolders(quorate);
  if (hasCounters && number > 1) registerCounters(true);
  await quorate.ready({ timeoutMs: READY_TIMEOUT_MS });
  return quorate;
}

export function memberName(number: number): string {
  return `bench${number}@127.0.0.1`;
}

/** Resolves when all members are connected and the status reports nothing to wait for. */
function untilAllVote(quorate: Quorate, members: number): Promise<void> {
  const isComplete = (): boolean => quorate.status?.connected === members && quorate.status.waits.length === 0;
  return new Promise((resolve, reject) => {
    const waits = (): string => quorate.status?.waits.join('; ') ?? 'no status';
    const timer = setTimeout(() => reject(new Error(`the cluster is not complete: ${waits()}`)), READY_TIMEOUT_MS);
    const check = (): void => {
      if (!isComplete()) return;
      clearTimeout(timer);
      quorate.off('status', check);
      resolve();
    };
    quorate.on('status', check);
    check();
  });
}
