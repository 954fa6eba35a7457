/** Lock services under load: ours, and what people would use instead, each on three servers on this machine. */
import { createRequire } from 'node:module';
import { setTimeout as pause } from 'node:timers/promises';
import type { Pid } from '../../runtime/index.ts';
import { tuple } from '../../runtime/index.ts';
import { Paxtor, withLock } from '../../kv/index.ts';
import { memberName, startCluster, type ClusterShape } from './cluster.ts';
import { startEtcd } from './etcd.ts';
import { startFloor } from './floor.ts';
import { HOLDER, type HoldRequest } from './lock-holder.ts';
import { startRedis } from './redis.ts';
import { nameAtom } from '../../runtime/term/atom.ts';

/** How a holder ends: it gives the lock back, or its process is killed. */
export type Ending = 'released' | 'killed';

export interface LockService {
  /** Takes a lock that nobody has, and gives it back. */
  cycle(key: string): Promise<unknown>;
  /** Microseconds from the end of a holder in another process until the one who waits here has the lock. */
  handOver(key: string, ending: Ending): Promise<number>;
  /** Hands so many over without a pause, where the servers' code is compiled while it runs. */
  warmUp?(count: number): Promise<void>;
  stop(): Promise<void> | void;
}

/** Until who asks for a lock surely waits for it. */
const QUEUED_MS = 30;
/** What the others' holders ask for. */
const TTL_MS = 10_000;
/** The shortest that etcd grants: for a holder that will be killed. */
const TTL_MS_MIN = 2000;

export async function startOurs(shape: ClusterShape, takeover: HoldRequest['takeover']): Promise<LockService> {
  const cluster = await startCluster(shape);
  const { node } = cluster.quorate;
  const handOver = (key: string, ending: Ending, queuedMs = QUEUED_MS): Promise<number> =>
    node.run(async (self) => {
      const request: HoldRequest = { key, takeover, from: self.pid };
      self.send(tuple(HOLDER, nameAtom(memberName(2))), request);
      const holder = (await self.receive()) as Pid;
      const next = Paxtor.lock(key, { self });
      await pause(queuedMs);
      const startedMs = performance.now();
      if (ending === 'killed') cluster.kill();
      else self.send(holder, 'release');
      const hold = await next;
      const tookMs = performance.now() - startedMs;
      await hold.release();
      return tookMs * 1000;
    });
  return {
    cycle: (key) => withLock(key, () => undefined),
    handOver,
    async warmUp(count) {
      for (let i = 0; i < count; i++) await handOver('warm', 'released', 0);
    },
    stop: () => cluster.stop(),
  };
}

/** No locks: only the rounds that they need at least, and the news of a death, over bare sockets. */
export async function startBareRounds(): Promise<LockService> {
  const floor = await startFloor();
  const cycle = (): Promise<void> => floor.round().then(() => floor.round());
  return {
    cycle,
    async handOver(_key, ending) {
      await pause(QUEUED_MS);
      const startedMs = performance.now();
      // the word to the holder and the one back are a round together
      await (ending === 'killed' ? floor.kill() : floor.round());
      await cycle();
      return (performance.now() - startedMs) * 1000;
    },
    async warmUp(count) {
      for (let i = 0; i < 3 * count; i++) await cycle();
    },
    stop: () => floor.stop(),
  };
}

interface Lease {
  release(): Promise<unknown>;
}

/** Of services whose locks end with their time: a holder that was killed is one that says nothing any more. */
function ofLeases(lock: (key: string, ttlMs: number) => Promise<Lease>, stop: () => void): LockService {
  return {
    cycle: async (key) => (await lock(key, TTL_MS)).release(),
    async handOver(key, ending) {
      const first = await lock(key, ending === 'killed' ? TTL_MS_MIN : TTL_MS);
      const killedMs = performance.now();
      const next = lock(key, TTL_MS);
      await pause(QUEUED_MS);
      const startedMs = ending === 'killed' ? killedMs : performance.now();
      if (ending === 'released') await first.release();
      const second = await next;
      const tookMs = performance.now() - startedMs;
      await second.release();
      return tookMs * 1000;
    },
    stop,
  };
}

interface Redlock {
  lock(key: string, ttlMs: number): Promise<{ unlock(): Promise<unknown> }>;
}

type RedlockClass = new (clients: readonly unknown[], options: { readonly retryCount: number }) => Redlock;

export async function startRedlock(): Promise<LockService> {
  const servers = await Promise.all([startRedis(), startRedis(), startRedis()]);
  const require = createRequire(import.meta.url);
  const RedlockOf = require('redlock') as RedlockClass;
  const clients = servers.map(({ client }) => client);
  const redlock = new RedlockOf(clients, { retryCount: 100 });
  const lock = async (key: string, ttlMs: number): Promise<Lease> => {
    const held = await redlock.lock(key, ttlMs);
    return { release: () => held.unlock() };
  };
  return ofLeases(lock, () => servers.forEach((server) => server.stop()));
}

export async function startEtcdLocks(): Promise<LockService> {
  const etcd = await startEtcd();
  const lock = async (key: string, ttlMs: number): Promise<Lease> => {
    const { ID } = await etcd.ask<{ ID: string }>('lease/grant', { TTL: ttlMs / 1000 });
    await etcd.ask('lock/lock', { name: Buffer.from(key).toString('base64'), lease: ID });
    return { release: () => etcd.ask('lease/revoke', { ID }) };
  };
  return ofLeases(lock, () => etcd.stop());
}
