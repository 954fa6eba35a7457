/**
 * Operations on the store in clusters of three and five OS processes, by outstanding requests, next to the floor (bare
 * rounds between three processes, without any logic) and to a single Redis that replicates nothing.
 */
import type { BenchCase, Goal, Samples, Size, Variant } from '../case.ts';
import { kv, PaxosKV } from '../../kv/index.ts';
import { DEFAULTS, IN_MEMORY, ONE_THREAD, startCluster, type Cluster, type ClusterShape } from '../load/cluster.ts';
import { startCopies } from '../load/copies.ts';
import type { Request } from '../load/drive.ts';
import { createRounds, startFloor } from '../load/floor.ts';
import { createFolder } from '../load/folder.ts';
import { driveLevels, figuresAt, OUTSTANDING } from '../load/levels.ts';
import { DURABLE, missingRedis, startRedis, type Redis } from '../load/redis.ts';
import { otherStores, type Store } from '../load/stores.ts';

const ANCHOR_WARMUP_MS = 300;
const STORE_WARMUP_MS = 1800;
/** Reads go round over so many keys. */
const KEYS = 1000;

type Prepare = (cluster: Cluster) => Promise<Request> | Request;

async function driveStore(size: Size, shape: ClusterShape, prepare: Prepare): Promise<Samples> {
  const cluster = await startCluster(shape);
  const samples = await driveLevels(size, await prepare(cluster), STORE_WARMUP_MS);
  await cluster.stop();
  return samples;
}

async function driveFloor(size: Size, rounds: number): Promise<Samples> {
  const floor = await startFloor();
  const samples = await driveLevels(size, createRounds(floor, rounds), ANCHOR_WARMUP_MS);
  floor.stop();
  return samples;
}

async function driveRedis(
  size: Size,
  request: (redis: Redis, i: number) => Promise<unknown>,
  settings: readonly string[],
): Promise<Samples> {
  const redis = await startRedis(settings);
  for (let i = 0; i < KEYS; i++) await redis.setNew(`known ${i}`, String(i));
  const samples = await driveLevels(size, (i) => request(redis, i), ANCHOR_WARMUP_MS);
  redis.stop();
  return samples;
}

async function drivePuts(size: Size, start: () => Promise<Pick<Store, 'put' | 'stop'>>): Promise<Samples> {
  const store = await start();
  const samples = await driveLevels(size, (i) => store.put(`key ${i}`, String(i)), STORE_WARMUP_MS);
  await store.stop();
  return samples;
}

const setFresh = (to: Redis, i: number): Promise<void> => to.setNew(`key ${i}`, String(i));

const putFresh: Prepare = () => async (i) => {
  const put = await PaxosKV.put(`key ${i}`, i);
  if (!put.ok || put.value !== i) throw new Error(`put of key ${i}: ${JSON.stringify(put)}`);
};

const BUCKETS = ['a', 'b', 'c', 'd'];

const putSpread: Prepare = () => async (i) => {
  const put = await PaxosKV.put(`key ${i}`, i, { bucket: BUCKETS[i % BUCKETS.length] as string });
  if (!put.ok || put.value !== i) throw new Error(`put of key ${i}: ${JSON.stringify(put)}`);
};

/** Another node puts the same key at the same time: either value is right, and both get the same. */
const putContended: Prepare = (cluster) => async (i) => {
  cluster.contend(`key ${i}`);
  const put = await PaxosKV.put(`key ${i}`, 1);
  if (!put.ok || (put.value !== 1 && put.value !== 2)) throw new Error(`put of key ${i}: ${JSON.stringify(put)}`);
};

const read: Prepare = async () => {
  for (let i = 0; i < KEYS; i++) await PaxosKV.put(`known ${i}`, i);
  return async (i) => {
    const found = await PaxosKV.get(`known ${i % KEYS}`);
    if (!found.ok || found.value !== i % KEYS) throw new Error(`get of known ${i % KEYS}: ${JSON.stringify(found)}`);
  };
};

/**
 * Counters, each changed by one caller at a time, again and again: the next ballot was promised with the change before.
 */
const change: Prepare = () => {
  const free = Array.from({ length: Math.max(...OUTSTANDING) }, (_, i) => ({ key: `counter ${i}`, count: 0 }));
  return async () => {
    const counter = free.pop();
    if (counter === undefined) throw new Error('more callers than counters');
    const count = await kv.update<number>(counter.key, (present) => (present ?? 0) + 1);
    counter.count += 1;
    if (count !== counter.count) throw new Error(`${counter.key}: ${count}`);
    free.push(counter);
  };
};

function withDefaults(prepare: Prepare): Variant {
  return { name: 'quorate, default options', run: (size) => driveStore(size, DEFAULTS, prepare) };
}

function inMemory(prepare: Prepare): Variant[] {
  return [
    { name: 'quorate, one thread', run: (size) => driveStore(size, IN_MEMORY, prepare) },
    { name: 'quorate, 5 nodes', run: (size) => driveStore(size, { ...IN_MEMORY, members: 5 }, prepare) },
  ];
}

const oneRound: Variant = { name: 'one bare round', run: (size) => driveFloor(size, 1) };
const twoRounds: Variant = { name: 'two bare rounds', run: (size) => driveFloor(size, 2) };

function copies(folder: () => string | undefined): Variant {
  return { name: 'three bare copies', run: (size) => drivePuts(size, () => startCopies(folder())) };
}

/** What the floor reaches of a goal, and what we reach of the floor. */
function byCopies(figure: string, to: string): Goal[] {
  return [
    { figure, of: 'three bare copies', to },
    { figure, of: 'quorate, one thread', to: 'three bare copies' },
  ];
}

function redis(request: (redis: Redis, i: number) => Promise<unknown>, settings: readonly string[] = []): Variant {
  return { name: 'redis', missing: missingRedis, run: (size) => driveRedis(size, request, settings) };
}

/** Ratios of the rate to each anchor, at every level. */
function ratesTo(...anchors: readonly string[]): Goal[] {
  return OUTSTANDING.flatMap((outstanding) =>
    anchors.map((to) => ({ figure: `rate@${outstanding}`, of: 'quorate, one thread', to })),
  );
}

const putGoals: readonly Goal[] = [
  { figure: 'p50@1', of: 'quorate, one thread', to: 'one bare round', atMost: 1.2 },
  { figure: 'p50@1', of: 'quorate', to: 'one bare round' },
  ...[64, 256].flatMap((outstanding): Goal[] => [
    { figure: `rate@${outstanding}`, of: 'quorate, one thread', to: 'redis', atLeast: 1.5 },
  ]),
  { figure: 'rate@256', of: 'quorate, one thread', to: 'one bare round', atLeast: 0.3 },
  { figure: 'rate@256', of: 'quorate, 5 nodes', to: 'quorate, one thread', atLeast: 0.7 },
  ...byCopies('p50@1', 'one bare round'),
  ...byCopies('rate@256', 'redis'),
  ...ratesTo('two bare rounds'),
];

function storeCase(
  name: string,
  about: string,
  variants: readonly Variant[],
  goals: readonly Goal[],
  passes = 2,
): BenchCase {
  return { name, about, figures: figuresAt(OUTSTANDING), variants, goals, passes };
}

export const storeCases: readonly BenchCase[] = [
  storeCase(
    'kv/put',
    'fresh puts in memory, a new key each: one round of Paxos',
    [
      ...inMemory(putFresh),
      { name: 'quorate', run: (size) => driveStore(size, { ...IN_MEMORY, threads: 1 }, putFresh) },
      oneRound,
      twoRounds,
      copies(() => undefined),
      redis(setFresh),
    ],
    putGoals,
  ),
  storeCase(
    'kv/durable',
    'fresh puts that are synced before they are answered: by three servers on one disk, and by a single Redis',
    [
      withDefaults(putFresh),
      { name: 'quorate, one thread', run: (size) => driveStore(size, ONE_THREAD, putFresh) },
      {
        name: 'quorate, 4 buckets',
        run: (size) => driveStore(size, { ...ONE_THREAD, buckets: BUCKETS }, putSpread),
      },
      copies(createFolder),
      redis(setFresh, DURABLE),
      ...otherStores(drivePuts),
    ],
    [
      ...[64, 256].map((level) => ({ figure: `rate@${level}`, of: 'quorate, one thread', to: 'redis', atLeast: 1 })),
      ...[16, 256].map((level) => ({ figure: `rate@${level}`, of: 'quorate, 4 buckets', to: 'quorate, one thread' })),
      ...[64, 256].flatMap((level) => byCopies(`rate@${level}`, 'redis')),
      ...ratesTo('etcd', 'gryadka'),
    ],
  ),
  storeCase(
    'kv/put-contended',
    'puts in memory of new keys that another node puts at the same time: two rounds of Paxos or more',
    [...inMemory(putContended), twoRounds],
    [{ figure: 'p50@1', of: 'quorate, one thread', to: 'two bare rounds', atMost: 4 }, ...ratesTo('two bare rounds')],
    1,
  ),
  storeCase(
    'kv/read',
    'linearizable reads of keys that all members hold: one round of Paxos; in memory, except with default options',
    [withDefaults(read), ...inMemory(read), oneRound, redis((to, i) => to.get(`known ${i % KEYS}`))],
    ratesTo('one bare round', 'redis'),
    1,
  ),
  storeCase(
    'kv/change',
    'changes in memory of a key by the proposer that changed it last: one round of Paxos',
    [...inMemory(change), oneRound],
    ratesTo('one bare round'),
    1,
  ),
];
