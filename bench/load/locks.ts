/** Lock services behind one interface: quorate and the alternatives that it is compared with. */
import { once } from 'node:events';
import { createRequire } from 'node:module';
import { setTimeout as pause } from 'node:timers/promises';
import type { PoolClient } from 'pg';
import type { Pid } from '../../runtime/index.ts';
import { tuple } from '../../runtime/index.ts';
import { Paxtor, withLock } from '../../kv/index.ts';
import { memberName, startCluster, type ClusterShape } from './cluster.ts';
import { startCopies } from './copies.ts';
import { startEtcd } from './etcd.ts';
import { startFloor } from './floor.ts';
import { createDirectory } from './directory.ts';
import { HOLDER, type HoldRequest } from './lock-holder.ts';
import { CALLERS } from './levels.ts';
import { startPool } from './postgres.ts';
import { startRedis } from './redis.ts';
import { nameAtom } from '../../runtime/term/atom.ts';

/** Whether the holder releases the lock or its OS process is killed. */
export type Ending = 'released' | 'killed';

export interface LockCycles {
  /** Acquires a free lock and releases it. */
  cycle(key: string, caller: number): Promise<unknown>;
  stop(): Promise<void> | void;
}

export interface LockService extends LockCycles {
  /** Resolves to the microseconds from the end of the previous hold until a waiter has the lock. */
  handOver(key: string, ending: Ending): Promise<number>;
  /** Performs `count` handoffs without a pause, to warm up the JIT compiler of the servers. */
  warmUp?(count: number): Promise<void>;
}

/** The time after which a lock request is assumed to be queued. */
const QUEUED_MS = 30;
/** The TTL of locks in the other services. */
const TTL_MS = 10_000;
/** The shortest TTL that etcd grants. It is used for a holder that will be killed. */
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

/** The lower bound for a lock: only its rounds and the detection of a closed connection, over plain sockets. */
export async function startBareRounds(): Promise<LockService> {
  const floor = await startFloor();
  const cycle = (): Promise<void> => floor.round().then(() => floor.round());
  return {
    cycle,
    async handOver(_key, ending) {
      await pause(QUEUED_MS);
      const startedMs = performance.now();
      // One round trip stands for asking the holder to release the lock, and for its reply.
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

/** Adapts a service whose locks expire. A killed holder is simulated by never releasing its lock. */
function leaseService(lock: (key: string, ttlMs: number) => Promise<Lease>, stop: () => void): LockService {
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

export async function startRedlock(settings: readonly string[]): Promise<LockService> {
  const servers = await Promise.all([1, 2, 3].map(() => startRedis(settings)));
  const require = createRequire(import.meta.url);
  const RedlockOf = require('redlock') as RedlockClass;
  const clients = servers.map(({ client }) => client);
  const redlock = new RedlockOf(clients, { retryCount: 100 });
  const lock = async (key: string, ttlMs: number): Promise<Lease> => {
    const held = await redlock.lock(key, ttlMs);
    return { release: () => held.unlock() };
  };
  return leaseService(lock, () => servers.forEach((server) => server.stop()));
}

/**
 * Locks share one session lease, as in etcd's Go client, so a cycle takes two writes. `Etcd3.lock` would take three,
 * and it cannot wait for a lock.
 */
export async function startEtcdLocks(): Promise<LockService> {
  const etcd = await startEtcd();
  const { client } = etcd;
  const session = await client.lease(TTL_MS / 1000).grant();
  const lock = async (key: string, ttlMs: number): Promise<Lease> => {
    const lease = ttlMs === TTL_MS ? session : (await client.leaseClient.leaseGrant({ TTL: ttlMs / 1000 })).ID;
    for (;;) {
      const put = client.put(key).value('').lease(lease);
      const { succeeded, header } = await client.if(key, 'Create', '==', 0).then(put).commit();
      if (succeeded) return { release: () => client.delete().key(key).exec() };
      const watcher = client
        .watch()
        .key(key)
        .startRevision(String(Number(header.revision) + 1))
        .watcher();
      await once(watcher, 'delete');
      watcher.cancel().catch(() => undefined);
    }
  };
  return leaseService(lock, () => etcd.stop());
}

/** Starts locks on a Postgres table. A lock is a row with an expiry time, so it survives a restart of the server. */
export async function startRowLocks(): Promise<LockCycles> {
  const pool = await startPool('locks (key text PRIMARY KEY, owner int, expires timestamptz)');
  const acquire = `INSERT INTO locks VALUES ($1, $2, now() + interval '${TTL_MS} ms') ON CONFLICT (key)
    DO UPDATE SET owner = $2, expires = excluded.expires WHERE locks.expires < now()`;
  const release = 'DELETE FROM locks WHERE key = $1 AND owner = $2';
  return {
    async cycle(key, caller) {
      for (const [name, text] of Object.entries({ acquire, release })) {
        const { rowCount } = await pool.query({ name, text, values: [key, caller] });
        if (rowCount !== 1) throw new Error(`could not ${name} ${key}`);
      }
    },
    stop: () => pool.end(),
  };
}

/** An advisory lock belongs to a connection and exists only in the memory of the server. */
export async function startAdvisoryLocks(): Promise<LockCycles> {
  const pool = await startPool();
  const connections = await Promise.all(Array.from({ length: CALLERS }, () => pool.connect()));
  return {
    async cycle(key, caller) {
      const connection = connections[caller] as PoolClient;
      for (const name of ['pg_advisory_lock', 'pg_advisory_unlock'])
        await connection.query({ name, text: `SELECT ${name}(hashtext($1))`, values: [key] });
    },
    async stop() {
      for (const connection of connections) connection.release();
      await pool.end();
    },
  };
}

/** Starts the lower bound for a durable lock: two synced writes to three OS processes, without any locking. */
export async function startBareWrites(): Promise<LockCycles> {
  const copies = await startCopies(createDirectory());
  return { cycle: (key) => copies.put(key, 'held').then(() => copies.put(key, 'free')), stop: () => copies.stop() };
}
