/** Key-value stores behind one interface: quorate and the systems that people would use instead. */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { kv, PaxosKV, startQuorate } from '../../kv/index.ts';
import type { Samples, Size, Variant } from '../case.ts';
import { startCluster, type ClusterShape } from './cluster.ts';
import { missingEtcd, startEtcd } from './etcd.ts';
import { PLAIN_TABLE, plainStore, startPool } from './postgres.ts';
import { DURABLE, missingRedis, startRedis, type Redis } from './redis.ts';

export interface Store {
  /** Rejects unless the write was acknowledged. */
  put(key: string, value: string): Promise<void>;
  get(key: string): Promise<unknown>;
  stop(): Promise<void> | void;
}

export interface ReplicatedStore extends Store {
  /** Kills one of the three servers: the leader, if the system has one. */
  kill(): Promise<void> | void;
}

type Calls = Pick<Store, 'put' | 'get'>;

const ours: Calls = {
  async put(key, value) {
    const result = await PaxosKV.put(key, value);
    if (!result.ok || result.value !== value)
      throw new Error(`the put of ${key} had an unexpected result: ${JSON.stringify(result)}`);
  },
  async get(key) {
    const result = await PaxosKV.get(key);
    return result.ok ? result.value : null;
  },
};

/** The calls that the README teaches. */
export const SET_AND_GET: Calls = {
  put: async (key, value) => void (await kv.set(key, value)),
  get: (key) => kv.get(key),
};

export async function startOurStore(shape: ClusterShape, calls: Calls = ours): Promise<ReplicatedStore> {
  const cluster = await startCluster(shape);
  return { ...calls, kill: () => cluster.kill(), stop: () => cluster.stop() };
}

function startServers(): Promise<Redis[]> {
  return Promise.all([startRedis(DURABLE), startRedis(DURABLE), startRedis(DURABLE)]);
}

/** One instance in Redis mode, with three servers. */
async function startOurStoreInRedis(): Promise<ReplicatedStore> {
  const servers = await startServers();
  const redis = servers.map(({ port }) => `redis://127.0.0.1:${port}`);
  const quorate = await startQuorate({ redis, logger: false, stopOnSignals: false });
  await quorate.ready();
  return {
    ...ours,
    kill: () => servers[1]?.kill(),
    async stop() {
      await quorate.stop();
      for (const server of servers) server.stop();
    },
  };
}

export async function startEtcdStore(): Promise<ReplicatedStore> {
  const etcd = await startEtcd();
  return {
    put: async (key, value) => void (await etcd.client.put(key).value(value).exec()),
    get: (key) => etcd.client.get(key).string(),
    kill: () => etcd.killLeader(),
    stop: () => etcd.stop(),
  };
}

export async function startPostgresStore(): Promise<Store> {
  return plainStore(await startPool(PLAIN_TABLE));
}

export async function startRedisStore(settings: readonly string[]): Promise<Store> {
  const redis = await startRedis(settings);
  return {
    put: async (key, value) => void (await redis.client.set(key, value)),
    get: (key) => redis.client.get(key),
    stop: () => redis.stop(),
  };
}

interface Gryadka {
  readonly Cache: new (id: number) => unknown;
  readonly AcceptorClient: new (options: object) => { start(): void; close(): void };
  readonly Proposer: new (
    cache: unknown,
    acceptors: readonly unknown[],
    quorum: object,
  ) => {
    changeQuery(
      key: string,
      change: (state: unknown) => readonly [unknown, null],
      query: (state: unknown) => unknown,
    ): Promise<{ readonly status: string; readonly details?: unknown }>;
  };
}

const require = createRequire(import.meta.url);

/** Gryadka is not a development dependency, because its own dependencies date from 2016. */
function missingGryadka(): string | null {
  try {
    require.resolve('gryadka');
    return null;
  } catch {
    return 'gryadka is not installed; run npm install --no-save gryadka@1.61.8';
  }
}

/** Starts Gryadka, which implements CASPaxos on three Redis servers. */
async function startGryadka(): Promise<ReplicatedStore> {
  const { AcceptorClient, Cache, Proposer } = require('gryadka') as Gryadka;
  const directory = dirname(require.resolve('gryadka'));
  const script = (name: string): string => readFileSync(join(directory, 'src', 'lua', `${name}.lua`), 'utf8');
  const servers = await startServers();
  const acceptors = await Promise.all(
    servers.map(async ({ client, port }) => {
      const [prepare, accept] = await Promise.all(
        ['prepare', 'accept'].map((name) => client.script('LOAD', script(name))),
      );
      const storage = { host: '127.0.0.1', port };
      const acceptor = new AcceptorClient({ storage, prepare, accept, isTransient: false });
      acceptor.start();
      return acceptor;
    }),
  );
  const proposer = new Proposer(new Cache(1), acceptors, { read: 2, write: 2 });
  const change = async (key: string, to: (state: unknown) => unknown): Promise<unknown> => {
    const answer = await proposer.changeQuery(
      key,
      (state) => [to(state), null],
      (state) => state,
    );
    if (answer.status !== 'OK') throw new Error(`${key}: ${answer.status}`);
    return answer.details;
  };
  return {
    put: async (key, value) => void (await change(key, () => value)),
    get: (key) => change(key, (state) => state),
    kill: () => servers[1]?.kill(),
    stop() {
      for (const acceptor of acceptors) acceptor.close();
      for (const server of servers) server.stop();
    },
  };
}

/** Returns a variant for each replicated store that runs on external servers. */
export function otherStores(drive: (size: Size, start: () => Promise<ReplicatedStore>) => Promise<Samples>): Variant[] {
  return [
    { name: 'quorate, on Redis', missing: missingRedis, run: (size) => drive(size, startOurStoreInRedis) },
    { name: 'etcd', missing: missingEtcd, run: (size) => drive(size, startEtcdStore) },
    { name: 'gryadka', missing: () => missingRedis() ?? missingGryadka(), run: (size) => drive(size, startGryadka) },
  ];
}
