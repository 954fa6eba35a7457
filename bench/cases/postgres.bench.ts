/** Postgres mode, compared with plain statements on a server with the same settings. */
import { setTimeout as pause } from 'node:timers/promises';
import { Pool } from 'pg';
import { kv, startQuorate } from '../../kv/index.ts';
import type { BenchCase, Samples, Size, Variant } from '../case.ts';
import { driveFor, driveWarm, type Request } from '../load/drive.ts';
import { forkInstance, type Instance, type InstanceKind } from '../load/instances.ts';
import { CALLERS } from '../load/levels.ts';
import { missingPostgres, PLAIN_TABLE, plainStore, startPostgres, startSlowPostgres } from '../load/postgres.ts';
import { startProxy } from '../load/proxy.ts';
import type { Store } from '../load/stores.ts';
import { medianOf } from '../statistics.ts';

const [OURS, PLAIN] = ['quorate', 'plain'];
const EXISTING_KEYS = 1000;
const COMMIT_DELAY_MS = 2;
const WARMUP_MS = 3000;
const MEASURE_MS = 2000;
const FLEET = 50;
/** Longer than the default lease, so that an instance that cannot renew loses its lock. */
const FLEET_WRITES_MS = 20_000;
/** The time after which a lock request is assumed to be queued. */
const QUEUED_MS = 30;

type Open = (url: string) => Promise<Store>;

const openOurs: Open = async (url) => {
  const quorate = await startQuorate({ postgres: url, logger: false });
  await quorate.ready();
  return {
    put: async (key, value) => void (await kv.set(key, value)),
    get: (key) => kv.get(key),
    stop: () => quorate.stop(),
  };
};

const openPlain: Open = async (url) => {
  const pool = new Pool({ connectionString: url, max: CALLERS });
  await pool.query(`CREATE TABLE IF NOT EXISTS ${PLAIN_TABLE}`);
  return plainStore(pool);
};

function variant(name: string, run: Variant['run']): Variant {
  return { name, missing: missingPostgres, run };
}

function oursAndPlain(run: (size: Size, open: Open) => Promise<Samples>): Variant[] {
  return [variant(OURS, (size) => run(size, openOurs)), variant(PLAIN, (size) => run(size, openPlain))];
}

async function expectValue(store: Store, key: string, value: string): Promise<void> {
  if ((await store.get(key)) !== value) throw new Error(`${key} does not have the value ${value}`);
}

async function measureSets(size: Size, open: Open): Promise<Samples> {
  const store = await open(await startPostgres());
  const created = await driveWarm(size, CALLERS, (i) => store.put(`key ${i}`, `value ${i}`));
  await expectValue(store, 'key 0', 'value 0');
  const replaced = await driveWarm(size, CALLERS, (i) => store.put(`key ${i % EXISTING_KEYS}`, `value ${i}`));
  await store.stop();
  return { new: created.rate, existing: replaced.rate };
}

/** Exchanges are counted in a second step, because the proxy that counts them adds latency. */
async function measureOneCaller(size: Size, open: Open): Promise<Samples> {
  const url = await startPostgres();
  const samples: Record<string, number[]> = {};
  const forEachRequest = async (
    at: string,
    figure: string,
    measure: (request: Request) => Promise<number>,
  ): Promise<void> => {
    const store = await open(at);
    await store.put('read', 'value');
    samples[`${figure}@get`] = [await measure(() => expectValue(store, 'read', 'value'))];
    samples[`${figure}@set`] = [await measure((i) => store.put('written', `value ${i}`))];
    await store.stop();
  };
  await forEachRequest(url, 'p50', async (request) => (await driveWarm(size, 1, request)).p50);
  const proxy = await startProxy(url);
  await forEachRequest(proxy.url, 'exchanges', async (request) => {
    const before = proxy.exchanges();
    const { length } = await driveFor(size.of(1000, 20), 1, request);
    return (proxy.exchanges() - before) / length;
  });
  return samples;
}

function forkInstances(count: number, url: string, kind: InstanceKind): Promise<Instance[]> {
  return Promise.all(Array.from({ length: count }, () => forkInstance(url, kind)));
}

/** Resolves to the durations of all writes. */
async function writeWith(instances: readonly Instance[], lengthMs: number): Promise<number[]> {
  return (await Promise.all(instances.map((instance) => instance.write(lengthMs)))).flat();
}

/** The plain variant shows that the delay exists, and that commits do not wait for each other by themselves. */
async function measureSlowCommits(size: Size, kind: InstanceKind): Promise<Samples> {
  const url = await startSlowPostgres(COMMIT_DELAY_MS);
  // This commit also waits until the standby has connected.
  await (await openPlain(url)).stop();
  const instances = await forkInstances(8, url, kind);
  await writeWith(instances, size.of(WARMUP_MS, 0));
  const lengthMs = size.of(MEASURE_MS, 20);
  const samples: Record<string, number[]> = {};
  for (const count of [1, 8]) {
    const durations = await writeWith(instances.slice(0, count), lengthMs);
    if (medianOf(durations) < COMMIT_DELAY_MS * 1000) throw new Error('the commits did not wait for the standby');
    samples[`p50@${count}`] = [medianOf(durations)];
    samples[`rate@${count}`] = [(durations.length * 1000) / lengthMs];
  }
  return samples;
}

interface Reads {
  /** The table rows that all instances have read. */
  readonly rows: number;
  /** The blocks that the idle instances have read. Postgres counts only blocks, and not rows, for each user. */
  readonly idleBlocks: number;
}

const READS = `SELECT
  (SELECT sum(seq_tup_read + coalesce(idx_tup_fetch, 0))::float8 FROM pg_stat_user_tables) AS rows,
  (SELECT sum(shared_blks_hit + shared_blks_read)::float8 FROM pg_stat_statements
    WHERE userid = 'idle'::regrole) AS "idleBlocks"`;

/** If every instance read the writes of the others, a write would cost at least 50 rows. */
async function measureFleet(size: Size): Promise<Samples> {
  const url = await startPostgres('max_connections=200', 'shared_preload_libraries=pg_stat_statements');
  const pool = new Pool({ connectionString: url });
  await pool.query('CREATE EXTENSION pg_stat_statements; CREATE ROLE idle LOGIN SUPERUSER');
  const [writers, idle]: [Instance[], Instance[]] = [[], []];
  // Fifty simultaneous starts would exceed the start timeout on a small machine.
  while (idle.length < (size.smoke ? 1 : FLEET / 2)) {
    const pair = await Promise.all([forkInstance(url, 'light'), forkInstance(url.replace('bench@', 'idle@'), 'light')]);
    writers.push(pair[0]);
    idle.push(pair[1]);
  }
  const all = [...writers, ...idle];
  await Promise.all(all.map((instance, i) => instance.acquire(`lock ${i}`)));
  // The idle instances must have read the records of the last starts before their reads are counted.
  await pause(size.of(WARMUP_MS, 0));
  const calm = await countReads(pool, () => pause(size.of(6000, 4000), []));
  const busy = await countReads(pool, () => writeWith(writers, size.of(FLEET_WRITES_MS, 4000)));
  const releases = await Promise.allSettled(all.map((instance) => instance.release()));
  await pool.end();
  return {
    'locks lost': [releases.filter(({ status }) => status === 'rejected').length],
    writes: [busy.writes],
    'rows per write': [(busy.rows - calm.rows) / busy.writes],
    'blocks@calm': [calm.idleBlocks / idle.length],
    'blocks@busy': [busy.idleBlocks / idle.length],
  };
}

/** Resolves to rates per second. `work` resolves to one element for each of its writes. */
async function countReads(pool: Pool, work: () => Promise<unknown[]>): Promise<Reads & { readonly writes: number }> {
  const read = async (): Promise<Reads> => (await pool.query<Reads>(READS)).rows[0] as Reads;
  const [before, startMs] = [await read(), performance.now()];
  const { length } = await work();
  const [after, seconds] = [await read(), (performance.now() - startMs) / 1000];
  return {
    rows: (after.rows - before.rows) / seconds,
    idleBlocks: (after.idleBlocks - before.idleBlocks) / seconds,
    writes: length / seconds,
  };
}

async function measureHandoff(size: Size): Promise<Samples> {
  let [holder, waiter] = (await forkInstances(2, await startPostgres(), 'default')) as [Instance, Instance];
  await holder.acquire('lock');
  const handOff = async (count: number, queuedMs: number): Promise<number[]> => {
    const durations: number[] = [];
    for (; durations.length < count; [holder, waiter] = [waiter, holder]) {
      const granted = waiter.acquire('lock');
      await pause(queuedMs);
      const releasedAt = await holder.release();
      const duration = (await granted) - releasedAt;
      if (duration < 0) throw new Error('the lock had two holders');
      durations.push(duration);
    }
    return durations;
  };
  await handOff(size.of(500, 1), 2);
  return { p50: await handOff(size.of(100, 2), QUEUED_MS) };
}

async function measureCommit(size: Size, pauseMs: number): Promise<Samples> {
  const store = await openPlain(await startPostgres());
  const commit: Request = (i) => store.put('key', `value ${i}`);
  await driveFor(size.of(WARMUP_MS, 0), 1, commit);
  const p50: number[] = [];
  while (p50.length < size.of(pauseMs === 0 ? 2000 : 100, 2)) {
    if (pauseMs > 0) await pause(pauseMs);
    p50.push(...(await driveFor(0, 1, commit)).map(({ tookMs }) => tookMs * 1000));
  }
  await store.stop();
  return { p50 };
}

const PLAIN_PAUSED = 'plain, after the same pause';

export const postgresCases: readonly BenchCase[] = [
  {
    name: 'postgres/set',
    about:
      'kv.set of new and existing keys with 64 callers, and a prepared upsert with a pool of 64 (target: at least x 2)',
    figures: { new: 'per_s', existing: 'per_s' },
    variants: oursAndPlain(measureSets),
    ratios: ['new', 'existing'].map((figure) => ({ figure, of: OURS, to: PLAIN })),
    passes: 2,
  },
  {
    name: 'postgres/one-caller',
    about: 'kv.get and kv.set with one caller, and prepared statements',
    figures: { 'p50@get': 'us', 'exchanges@get': 'times', 'p50@set': 'us', 'exchanges@set': 'times' },
    variants: oursAndPlain(measureOneCaller),
    ratios: ['get', 'set'].map((call) => {
      const label = `\`kv.${call}\` in Postgres mode, latency of one caller, to a prepared statement`;
      return { figure: `p50@${call}`, of: OURS, to: PLAIN, target: { label, atMost: 2.5 } };
    }),
    passes: 2,
  },
  {
    name: 'postgres/slow-commits',
    about:
      'kv.set in 1 and 8 OS processes with one caller each, and a synchronous standby 2 ms away (target: at most x 2)',
    figures: { 'p50@1': 'us', 'rate@1': 'per_s', 'p50@8': 'us', 'rate@8': 'per_s' },
    variants: [
      variant(OURS, (size) => measureSlowCommits(size, 'default')),
      variant(PLAIN, (size) => measureSlowCommits(size, 'plain')),
    ],
    ratios: [OURS, PLAIN].map((of) => ({ figure: 'p50@8', of, to: of, toFigure: 'p50@1' })),
    passes: 2,
  },
  {
    name: 'postgres/fleet',
    about:
      '50 OS processes hold a lock each, and 25 of them write: the rows that all of them read per write, and the ' +
      'blocks that one idle instance reads before and during the writes (target: no lock lost, and about x 1)',
    figures: {
      'locks lost': 'count',
      writes: 'per_s',
      'rows per write': 'count',
      'blocks@calm': 'per_s',
      'blocks@busy': 'per_s',
    },
    variants: [variant(OURS, measureFleet)],
    ratios: [{ figure: 'blocks@busy', of: OURS, to: OURS, toFigure: 'blocks@calm' }],
    passes: 1,
  },
  {
    name: 'postgres/handoff',
    about: 'from the release of a lock to its grant in another OS process, and one plain commit (target: at most x 5)',
    figures: { p50: 'us' },
    variants: [
      variant(OURS, measureHandoff),
      variant(PLAIN, (size) => measureCommit(size, 0)),
      variant(PLAIN_PAUSED, (size) => measureCommit(size, QUEUED_MS)),
    ],
    ratios: [PLAIN, PLAIN_PAUSED].map((to) => ({ figure: 'p50', of: OURS, to })),
    passes: 2,
  },
];
