/** Stores of three servers on this machine, one of which can be killed: ours, and what people would use instead. */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { PaxosKV, startQuorate } from '../../kv/index.ts';
import type { Samples, Size, Variant } from '../case.ts';
import { ONE_THREAD, startCluster } from './cluster.ts';
import { missingEtcd, startEtcd } from './etcd.ts';
import { DURABLE, missingRedis, startRedis, type Redis } from './redis.ts';

export interface Store {
  /** Rejects when it is not known to be stored. */
  put(key: string, value: string): Promise<void>;
  get(key: string): Promise<unknown>;
  /** Ends one of the three at once; of those that have a leader, it. */
  kill(): Promise<void> | void;
  stop(): Promise<void> | void;
}

const ours: Pick<Store, 'put' | 'get'> = {
  async put(key, value) {
    const result = await PaxosKV.put(key, value);
    if (!result.ok || result.value !== value) throw new Error(`put of ${key}: ${JSON.stringify(result)}`);
  },
  async get(key) {
    const result = await PaxosKV.get(key);
    return result.ok ? result.value : null;
  },
};

export async function startOurStore(): Promise<Store> {
  const cluster = await startCluster(ONE_THREAD);
  return { ...ours, kill: () => cluster.kill(), stop: () => cluster.stop() };
}

function startServers(): Promise<Redis[]> {
  return Promise.all([startRedis(DURABLE), startRedis(DURABLE), startRedis(DURABLE)]);
}

/** One instance in Redis mode, with three servers. */
async function startOurStoreInRedis(): Promise<Store> {
  const servers = await startServers();
  const redis = servers.map(({ port }) => `redis://127.0.0.1:${port}`);
  const quorate = await startQuorate({ redis, threads: 0, logger: false, stopOnSignals: false });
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

const base64 = (text: string): string => Buffer.from(text).toString('base64');

async function startEtcdStore(): Promise<Store> {
  const etcd = await startEtcd();
  return {
    async put(key, value) {
      await etcd.ask('kv/put', { key: base64(key), value: base64(value) });
    },
    async get(key) {
      const { kvs } = await etcd.ask<{ kvs?: { value: string }[] }>('kv/range', { key: base64(key) });
      return kvs?.[0] === undefined ? null : Buffer.from(kvs[0].value, 'base64').toString();
    },
    kill: () => etcd.killLeader(),
    stop: () => etcd.stop(),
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

/** It is not installed with the others: what it depends on is from 2016. */
function missingGryadka(): string | null {
  try {
    require.resolve('gryadka');
    return null;
  } catch {
    return 'there is no gryadka: npm install --no-save gryadka@1.61.8';
  }
}

/** CASPaxos over three Redis, as ours above, by those who had the idea. */
async function startGryadka(): Promise<Store> {
  const { AcceptorClient, Cache, Proposer } = require('gryadka') as Gryadka;
  const folder = dirname(require.resolve('gryadka'));
  const script = (name: string): string => readFileSync(join(folder, 'src', 'lua', `${name}.lua`), 'utf8');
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

/** The same work for each store whose servers are other programs. */
export function otherStores(drive: (size: Size, start: () => Promise<Store>) => Promise<Samples>): Variant[] {
  return [
    { name: 'quorate, on Redis', missing: missingRedis, run: (size) => drive(size, startOurStoreInRedis) },
    { name: 'etcd', missing: missingEtcd, run: (size) => drive(size, startEtcdStore) },
    { name: 'gryadka', missing: () => missingRedis() ?? missingGryadka(), run: (size) => drive(size, startGryadka) },
  ];
}
