/** Durable actors on three nodes with default options, in Paxos mode and in Postgres mode. */
import type { Actors } from '../../kv/index.ts';
import type { BenchCase, Samples, Size, Variant } from '../case.ts';
import { DEFAULTS, memberName, startCluster, type Cluster } from '../load/cluster.ts';
import { driveCounter, registerCounters, type Counter } from '../load/counters.ts';
import { driveCount, type Load } from '../load/drive.ts';
import { CALLERS } from '../load/levels.ts';
import { missingPostgres, startPool, startPostgres } from '../load/postgres.ts';
import { usedBytes } from '../measure.ts';

const ACTIVE = 10_000;
const [PAXOS, POSTGRES, ROW] = ['quorate', 'quorate, on Postgres', 'Postgres row'];

interface Setup {
  readonly size: Size;
  readonly cluster: Cluster;
  readonly counters: Actors<Counter>;
  /** The key of one actor on each node that hosts actors, by node name. */
  readonly keys: ReadonlyMap<string, string>;
}

/**
 * Returns a variant for Paxos mode and a variant for Postgres mode. This process is the first node and makes all calls.
 * With `isHost: false`, it runs none of the actors.
 */
function inBothModes(measure: (setup: Setup) => Promise<Samples>, { isHost = true } = {}): Variant[] {
  const run = async (size: Size, mode: { readonly postgres?: string }): Promise<Samples> => {
    const counters = registerCounters(isHost);
    const cluster = await startCluster({ ...DEFAULTS, ...mode, hasCounters: true });
    const samples = await measure({ size, cluster, counters, keys: await findKeys(counters, isHost ? 3 : 2) });
    await cluster.stop();
    return samples;
  };
  return [
    { name: PAXOS, run: (size) => run(size, {}) },
    { name: POSTGRES, missing: missingPostgres, run: async (size) => run(size, { postgres: await startPostgres() }) },
  ];
}

/** Actors move while hosts are joining, so the keys are chosen after every host has been seen once. */
async function findKeys(counters: Actors<Counter>, hosts: number): Promise<Map<string, string>> {
  let next = 0;
  const find = async (): Promise<Map<string, string>> => {
    const keys = new Map<string, string>();
    for (; keys.size < hosts; next++) keys.set((await counters.pid(`probe ${next}`)).node, `probe ${next}`);
    return keys;
  };
  await find();
  return find();
}

const hotFigures = ({ rate, p50, p99 }: Load): Samples => ({ rate, p50: [p50], p99: [p99] });

/** The actor is on another node than its callers, as a database would be. */
async function measureHot({ size, counters, keys }: Setup): Promise<Samples> {
  const key = keys.get(memberName(2)) as string;
  return hotFigures(await driveCounter(size, CALLERS, () => counters.get(key).increment()));
}

/** The baseline: increments one Postgres row. Each caller has its own connection and uses a prepared statement. */
function postgresRow(): Variant {
  const update = { name: 'increment', text: 'UPDATE counters SET count = count + 1 WHERE id = 1 RETURNING count' };
  const run = async (size: Size): Promise<Samples> => {
    const pool = await startPool('counters (id int PRIMARY KEY, count int)');
    await pool.query('INSERT INTO counters VALUES (1, 0)');
    const load = await driveCounter(
      size,
      CALLERS,
      async () => (await pool.query<Counter['state']>(update)).rows[0]?.count,
    );
    await pool.end();
    return hotFigures(load);
  };
  return { name: ROW, missing: missingPostgres, run };
}

/** Resolves to the keys. */
async function activate(counters: Actors<Counter>, prefix: string, count: number): Promise<string[]> {
  const keys = Array.from({ length: count }, (_, i) => `${prefix} ${i}`);
  await driveCount(count, CALLERS, (i) => counters.get(keys[i] as string).increment());
  return keys;
}

/**
 * Measures the memory of active actors. Their stored records are not counted, because those are on the system threads
 * and also exist while an actor sleeps.
 */
async function measureMemory({ size, counters, keys }: Setup): Promise<Samples> {
  const count = size.of(ACTIVE, 100);
  const measure = async (): Promise<{ hosts: number; caller: number }> => {
    const each = await Promise.all([...keys.values()].map((key) => counters.get(key).usedBytes()));
    return { hosts: each.reduce((sum, bytes) => sum + bytes), caller: usedBytes() };
  };
  await activate(counters, 'warm-up', count / 2);
  const before = await measure();
  await activate(counters, 'idle', count);
  const after = await measure();
  return { host: [(after.hosts - before.hosts) / count], caller: [(after.caller - before.caller) / count] };
}

/**
 * Measures how long the actors take to respond again after a node is killed. On one machine, the other nodes can tell
 * that the OS process is gone, so they need not wait for its lease.
 */
async function measureFailover({ size, cluster, counters }: Setup): Promise<Samples> {
  const keys = await activate(counters, 'active', size.of(ACTIVE, 100));
  const startMs = performance.now();
  cluster.kill();
  const results = await Promise.allSettled(keys.map((key) => counters.get(key).increment()));
  const recoveryMs = performance.now() - startMs;
  const counts = results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []));
  if (counts.some((count) => count !== 2)) throw new Error('an increment was lost or repeated');
  return { recovery: [recoveryMs * 1000], failed: [keys.length - counts.length] };
}

export const actorCases: readonly BenchCase[] = [
  {
    name: 'actors/hot',
    about: 'one actor on another node, 64 callers, every call a write; and the same as UPDATE ... RETURNING of one row',
    figures: { rate: 'per_s', p50: 'us', p99: 'us' },
    variants: [...inBothModes(measureHot), postgresRow()],
    ratios: [PAXOS, POSTGRES].map((of) => ({ figure: 'rate', of, to: ROW })),
  },
  {
    name: 'actors/memory',
    about: 'heap per idle activation with 10,000 of them, on their hosts and on a node that only calls them',
    figures: { host: 'bytes', caller: 'bytes' },
    variants: inBothModes(measureMemory, { isHost: false }),
    passes: 1,
  },
  {
    name: 'actors/failover',
    about: 'one node is killed, and all 10,000 active actors are called at once: the time until the last reply',
    figures: { recovery: 'us', failed: 'count' },
    variants: inBothModes(measureFailover),
    passes: 1,
  },
];
