/**
 * Measures store operations on three OS processes, compared with other stores and with the floor, which is the same I/O
 * without any logic.
 */
import { PaxosKV } from '../../kv/index.ts';
import type { BenchCase, Samples, Size, Variant } from '../case.ts';
import {
  DEFAULTS,
  IN_MEMORY,
  ONE_THREAD,
  startCluster,
  THREADED_IN_MEMORY,
  type Cluster,
  type ClusterShape,
} from '../load/cluster.ts';
import { startCopies } from '../load/copies.ts';
import { driveWarm, type Request } from '../load/drive.ts';
import { missingEtcd } from '../load/etcd.ts';
import { createRounds, startFloor } from '../load/floor.ts';
import { createDirectory } from '../load/directory.ts';
import { driveLevels, latencyTarget, LEVEL_FIGURES, levelRatios, rateTarget } from '../load/levels.ts';
import { missingPostgres } from '../load/postgres.ts';
import { DURABLE, missingRedis } from '../load/redis.ts';
import {
  otherStores,
  SET_AND_GET,
  startEtcdStore,
  startOurStore,
  startPostgresStore,
  startRedisStore,
  type Store,
} from '../load/stores.ts';
import { createUpdates } from '../load/updates.ts';

/** The number of keys that reads cycle through. */
const KEYS = 1000;
const LARGE = 'x'.repeat(100_000);
const [THREADED, UNTHREADED] = ['quorate, memory', 'quorate, memory, one thread'];

async function drivePuts(size: Size, start: () => Promise<Omit<Store, 'get'>>): Promise<Samples> {
  const store = await start();
  const samples = await driveLevels(size, (i) => store.put(`key ${i}`, String(i)));
  await store.stop();
  return samples;
}

async function driveLarge(size: Size, start: () => Promise<Omit<Store, 'get'>>): Promise<Samples> {
  const store = await start();
  const { p50 } = await driveWarm(size, 1, (i) => store.put('key', LARGE + i));
  await store.stop();
  return { 'p50@1': [p50] };
}

async function driveGets(size: Size, start: () => Promise<Store>): Promise<Samples> {
  const store = await start();
  const keys = size.of(KEYS, 10);
  await Promise.all(Array.from({ length: keys }, (_, i) => store.put(`key ${i}`, String(i))));
  const samples = await driveLevels(size, async (i) => {
    const value = await store.get(`key ${i % keys}`);
    if (value !== String(i % keys))
      throw new Error(`the get of key ${i % keys} returned the wrong value: ${JSON.stringify(value)}`);
  });
  await store.stop();
  return samples;
}

/** Another node puts the same key at the same time, so either value is correct. */
function putContended(cluster: Cluster): Request {
  return async (i) => {
    cluster.contend(`key ${i}`);
    const put = await PaxosKV.put(`key ${i}`, 1);
    if (!put.ok || (put.value !== 1 && put.value !== 2))
      throw new Error(`the put of key ${i} had an unexpected result: ${JSON.stringify(put)}`);
  };
}

function onCluster(name: string, shape: ClusterShape, prepare: (cluster: Cluster) => Request): Variant {
  const run = async (size: Size): Promise<Samples> => {
    const cluster = await startCluster(shape);
    const samples = await driveLevels(size, prepare(cluster));
    await cluster.stop();
    return samples;
  };
  return { name, run };
}

function bareRounds(rounds: number): Variant {
  const run = async (size: Size): Promise<Samples> => {
    const floor = await startFloor();
    const samples = await driveLevels(size, createRounds(floor, rounds));
    floor.stop();
    return samples;
  };
  return { name: 'floor', run };
}

function ours(name: string, drive: typeof driveGets, shape: ClusterShape, calls?: typeof SET_AND_GET): Variant {
  return { name, run: (size) => drive(size, () => startOurStore(shape, calls)) };
}

function singleServers(drive: typeof driveGets): Variant[] {
  return [
    { name: 'postgres', missing: missingPostgres, run: (size) => drive(size, startPostgresStore) },
    { name: 'redis', missing: missingRedis, run: (size) => drive(size, () => startRedisStore(DURABLE)) },
  ];
}

const common = { figures: LEVEL_FIGURES, passes: 2 };

export const storeCases: readonly BenchCase[] = [
  {
    ...common,
    name: 'kv/durable',
    about:
      'kv.set and PaxosKV.put of new keys, synced before the reply; a put is one Paxos round; the floor is three bare durable copies',
    variants: [
      ours('quorate', drivePuts, DEFAULTS, SET_AND_GET),
      ours('quorate, put', drivePuts, DEFAULTS),
      ours('quorate, put, one thread', drivePuts, ONE_THREAD),
      { name: 'floor', run: (size) => drivePuts(size, () => startCopies(createDirectory())) },
      ...otherStores(drivePuts),
      ...singleServers(drivePuts),
      { name: 'redis, not durable', missing: missingRedis, run: (size) => drivePuts(size, () => startRedisStore([])) },
    ],
    ratios: [
      rateTarget('`PaxosKV.put`', 'quorate, put', 'floor', 0.3),
      rateTarget('`PaxosKV.put`', 'quorate, put', 'etcd', 10),
      rateTarget('`kv.set` of new keys', 'quorate', 'etcd', 8),
      latencyTarget('`kv.set` of new keys', 'quorate', 'floor', 1.7),
      latencyTarget('`kv.set` of new keys', 'quorate', 'etcd', 0.7),
      ...levelRatios('quorate', 'postgres', 'redis', 'gryadka'),
    ],
  },
  {
    name: 'kv/large-value',
    about: 'kv.set of 100 KB with one caller; the floor is three bare durable copies',
    figures: { 'p50@1': 'us' },
    variants: [
      ours('quorate', driveLarge, DEFAULTS, SET_AND_GET),
      { name: 'floor', run: (size) => driveLarge(size, () => startCopies(createDirectory())) },
    ],
    ratios: [latencyTarget('`kv.set` of 100 KB', 'quorate', 'floor', 2)],
    passes: 2,
  },
  {
    ...common,
    name: 'kv/read',
    about: 'linearizable reads; the floor is one bare round trip to a majority',
    variants: [
      ours('quorate', driveGets, DEFAULTS, SET_AND_GET),
      bareRounds(1),
      { name: 'etcd', missing: missingEtcd, run: (size) => driveGets(size, startEtcdStore) },
      ...singleServers(driveGets),
    ],
    ratios: levelRatios('quorate', 'floor', 'etcd', 'postgres', 'redis'),
  },
  {
    ...common,
    name: 'kv/put',
    about: 'puts of new keys in memory: one Paxos round; the floor is three bare copies',
    variants: [
      ours(THREADED, drivePuts, THREADED_IN_MEMORY),
      ours(UNTHREADED, drivePuts, IN_MEMORY),
      ours(`${UNTHREADED}, 5 nodes`, drivePuts, { ...IN_MEMORY, members: 5 }),
      { name: 'floor', run: (size) => drivePuts(size, startCopies) },
    ],
    ratios: levelRatios(THREADED, UNTHREADED, 'floor'),
  },
  {
    ...common,
    name: 'kv/update',
    about: 'updates in memory, with one key per caller: one Paxos round',
    variants: [
      onCluster(THREADED, THREADED_IN_MEMORY, createUpdates),
      onCluster(UNTHREADED, IN_MEMORY, createUpdates),
      bareRounds(1),
    ],
    ratios: levelRatios(THREADED, UNTHREADED, 'floor'),
  },
  {
    ...common,
    name: 'kv/put-contended',
    about: 'puts in memory of new keys that another node puts at the same time: at least two Paxos rounds',
    variants: [onCluster(UNTHREADED, IN_MEMORY, putContended), bareRounds(2)],
    ratios: levelRatios(UNTHREADED, 'floor'),
  },
];
