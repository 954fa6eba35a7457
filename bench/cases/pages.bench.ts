/** Measures in every mode whether the cost of one page of `kv.list` depends on the size of the store. */
import { kv, startQuorate, type QuorateOptions } from '../../kv/index.ts';
import type { BenchCase, Samples, Size, Variant } from '../case.ts';
import { DEFAULTS, startCluster } from '../load/cluster.ts';
import { createDirectory } from '../load/directory.ts';
import { driveWarm } from '../load/drive.ts';
import { missingPostgres, startPostgres } from '../load/postgres.ts';
import { DURABLE, missingRedis, startRedis } from '../load/redis.ts';

const PAGE = 100;
const SMALL = 10_000;
const LARGE = 1_000_000;
const FILLERS = 256;
const PREFIX = 'item:';
/** A prime, so that consecutive pages begin all over the store. */
const STRIDE = 104_729;

type Start = () => Promise<{ stop(): Promise<void> }>;

const keyOf = (i: number): string => PREFIX + String(i).padStart(9, '0');

async function readPage(after: number): Promise<void> {
  const options = { prefix: PREFIX, after: keyOf(after), limit: PAGE };
  let last = after;
  for await (const { key, value } of kv.list(options)) {
    if (key !== keyOf(++last) || value !== last)
      throw new Error(`the page has ${String(key)} instead of ${keyOf(last)}`);
  }
  if (last !== after + PAGE) throw new Error(`the page has ${last - after} keys`);
}

async function measurePages(size: Size, start: Start): Promise<Samples> {
  const store = await start();
  let count = 0;
  const measureAmong = async (keys: number): Promise<number[]> => {
    const fill = async (): Promise<void> => {
      while (count < keys) await kv.set(keyOf(count), count++);
    };
    await Promise.all(Array.from({ length: FILLERS }, fill));
    return [(await driveWarm(size, 1, (i) => readPage((i * STRIDE) % (count - PAGE)))).p50];
  };
  const small = await measureAmong(size.smoke ? 2 * PAGE : SMALL);
  const large = await measureAmong(size.of(LARGE, 4 * PAGE));
  await store.stop();
  return { small, large };
}

async function startAlone(options: QuorateOptions): ReturnType<Start> {
  const quorate = await startQuorate({ ...options, logger: false });
  await quorate.ready();
  return quorate;
}

async function startOnRedis(): ReturnType<Start> {
  const servers = await Promise.all([1, 2, 3].map(() => startRedis(DURABLE)));
  return startAlone({ redis: servers.map(({ port }) => `redis://127.0.0.1:${port}`) });
}

function pageCase(mode: string, start: Start, missing: Variant['missing'] = () => null): BenchCase {
  return {
    name: `postgres/page/${mode}`,
    about: 'median time for a page of 100 keys among 10,000 and among a million (target: at most x 2)',
    figures: { small: 'us', large: 'us' },
    variants: [{ name: 'quorate', missing, run: (size) => measurePages(size, start) }],
    ratios: [{ figure: 'large', of: 'quorate', to: 'quorate', toFigure: 'small' }],
    passes: 1,
    timeoutMs: 1_200_000,
  };
}

export const pageCases: readonly BenchCase[] = [
  pageCase('postgres', async () => startAlone({ postgres: await startPostgres() }), missingPostgres),
  pageCase('local', () => startAlone({ dataDir: createDirectory() })),
  pageCase('peers', () => startCluster(DEFAULTS)),
  pageCase('redis', startOnRedis, missingRedis),
];
