/** Every everyday call of the store in every mode, on three instances with default options. */
import type { QuorateOptions } from '../../kv/index.ts';
import type { BenchCase, Ratio, Samples, Size, Unit, Variant } from '../case.ts';
import { forkEmpty, type Instance } from '../load/instances.ts';
import { CALLERS } from '../load/levels.ts';
import { MISSING, MODES, optionsOf, type Mode } from '../load/modes.ts';
import { missingPostgres, startPool } from '../load/postgres.ts';
import { PLAIN_COUNTS, WORKLOAD_NAMES, type WorkloadName } from '../load/workloads.ts';

const INSTANCES = 3;
const WARMUP_MS = 2000;
const MEASURE_MS = 1000;
/** The cleanup after a burst slows a single caller, and it would fill a much shorter measurement. */
const ALONE_MS = 1000;

export const PLAIN = 'plain Postgres';

interface Started {
  readonly instance: Instance;
  /** The workloads that it has. */
  readonly names: readonly WorkloadName[];
}

async function startOurs(mode: Mode, count: number): Promise<Started[]> {
  const start = async (options: QuorateOptions): Promise<Started> => {
    const instance = forkEmpty();
    return { instance, names: await instance.startWorkloads(options) };
  };
  const all = await optionsOf(mode, count);
  // In local mode, the instance that starts first holds the data.
  const holder = mode === 'local' ? [await start(all.shift() as QuorateOptions)] : [];
  return [...holder, ...(await Promise.all(all.map(start)))];
}

async function startPlain(count: number): Promise<Started[]> {
  const pool = await startPool(PLAIN_COUNTS);
  await pool.end();
  const start = async (): Promise<Started> => {
    const instance = forkEmpty();
    return { instance, names: await instance.startPlainWorkloads(pool.options.connectionString as string) };
  };
  return Promise.all(Array.from({ length: count }, start));
}

/** Spreads the callers evenly, and resolves to the rate of all instances together. */
async function rateOf(size: Size, all: readonly Started[], name: WorkloadName, callers: number): Promise<number> {
  const drive = (lengthMs: number): Promise<{ readonly rate: number }[]> =>
    Promise.all(all.map(({ instance }, i) => instance.drive(name, Math.floor((callers + i) / all.length), lengthMs)));
  await drive(size.of(WARMUP_MS, 0));
  return (await drive(size.of(MEASURE_MS, 0))).reduce((sum, { rate }) => sum + rate, 0);
}

/** The single caller is on the last instance, which does not hold the data in local mode. */
async function measureAll(size: Size, all: readonly Started[]): Promise<Samples> {
  const { instance, names } = all.at(-1) as Started;
  const samples: Record<string, number[]> = {};
  // Large values come last, because the compaction of their logs would slow the calls after them.
  const isLarge = (name: WorkloadName): number => Number(name.endsWith('100 KB'));
  const ordered = [...names].sort((a, b) => isLarge(a) - isLarge(b));
  // Without this round, the first call would also pay for optimizing the code that all calls share.
  await rateOf(size, all, ordered[0] as WorkloadName, size.smoke ? INSTANCES : CALLERS);
  for (const name of ordered) {
    samples[`rate@${name}`] = [await rateOf(size, all, name, size.smoke ? INSTANCES : CALLERS)];
    samples[`p50@${name}`] = [(await instance.drive(name, 1, size.of(ALONE_MS, 0))).p50];
  }
  return samples;
}

async function measureGrowth(size: Size, all: readonly Started[]): Promise<Samples> {
  await rateOf(size, all, 'lock, one key', all.length);
  const [one, many] = [
    await rateOf(size, all.slice(0, 1), 'lock, one key', 1),
    await rateOf(size, all, 'lock, one key', all.length),
  ];
  return { 'rate@1': [one], 'rate@8': [many] };
}

function variantsOf(modes: readonly Mode[], count: number, measure: typeof measureAll): Variant[] {
  const countOf = (size: Size): number => (size.smoke ? INSTANCES : count);
  return [
    ...modes.map((name): Variant => {
      return { name, missing: MISSING[name], run: async (size) => measure(size, await startOurs(name, countOf(size))) };
    }),
    { name: PLAIN, missing: missingPostgres, run: async (size) => measure(size, await startPlain(countOf(size))) },
  ];
}

const toPlain = (of: Mode, figure: string): Ratio => ({ figure, of, to: PLAIN });

function onPaxos(call: WorkloadName, to: WorkloadName, label: string, atLeast: number): Ratio {
  return { figure: `rate@${call}`, of: 'peers', to: 'peers', toFigure: `rate@${to}`, target: { label, atLeast } };
}

export const matrixCases: readonly BenchCase[] = [
  {
    name: 'matrix/calls',
    about: 'everyday calls on three instances: the rate with 64 callers in all, and the latency of a single caller',
    figures: Object.fromEntries(
      WORKLOAD_NAMES.flatMap((name): [string, Unit][] => [
        [`rate@${name}`, 'per_s'],
        [`p50@${name}`, 'us'],
      ]),
    ),
    variants: variantsOf(MODES, INSTANCES, measureAll),
    ratios: [
      ...MODES.flatMap((of) => [toPlain(of, 'rate@update, one key'), toPlain(of, 'rate@lock, one key')]),
      onPaxos('set, one key', 'set, own keys', '`kv.set` of one key, to one key per caller', 1),
      onPaxos('once, new keys', 'set, new keys', '`once` on new keys, to `kv.set`', 0.4),
    ],
    passes: 1,
  },
  {
    name: 'matrix/instances',
    about: 'one lock, with one caller on each of 1 and 8 instances; plain Postgres uses an advisory lock',
    figures: { 'rate@1': 'per_s', 'rate@8': 'per_s' },
    variants: variantsOf(['Postgres'], 8, measureGrowth),
    ratios: [{ figure: 'rate@8', of: 'Postgres', to: 'Postgres', toFigure: 'rate@1' }, toPlain('Postgres', 'rate@8')],
    passes: 1,
  },
];
