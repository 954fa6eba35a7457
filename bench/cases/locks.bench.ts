/** Measures locks on three OS processes, compared with etcd, Postgres and Redlock. */
import type { BenchCase, Samples, Size, Variant } from '../case.ts';
import { Paxtor, withLock } from '../../kv/index.ts';
import { atom, tuple } from '../../runtime/index.ts';
import {
  DEFAULTS,
  IN_MEMORY,
  memberName,
  startCluster,
  THREADED_IN_MEMORY,
  type ClusterShape,
} from '../load/cluster.ts';
import { driveWarm } from '../load/drive.ts';
import { missingEtcd } from '../load/etcd.ts';
import { CALLERS, driveLevels, latencyTarget, LEVEL_FIGURES, levelRatios, rateTarget } from '../load/levels.ts';
import { WAITERS } from '../load/lock-holder.ts';
import {
  startAdvisoryLocks,
  startBareRounds,
  startBareWrites,
  startEtcdLocks,
  startOurs,
  startRedlock,
  startRowLocks,
  type Ending,
  type LockCycles,
  type LockService,
} from '../load/locks.ts';
import { missingPostgres, startPostgres } from '../load/postgres.ts';
import { DURABLE, missingRedis } from '../load/redis.ts';
import { createUpdates } from '../load/updates.ts';
import { measureLatency } from '../measure.ts';

const HAND_OVERS = 50;
const WARMUP_HAND_OVERS = 2000;
const WAITERS_PER_NODE = 20;
const CONTENTION_MS = 3000;
const HELD = 100_000;

type Start = () => Promise<LockService>;

const ON_POSTGRES = 'quorate on Postgres';

const ours: Start = () => startOurs(IN_MEMORY, 'exclusive');
const startOnPostgres: Start = async () => startOurs({ ...DEFAULTS, postgres: await startPostgres() }, 'exclusive');

/** Returns the variants that acquire and release free locks in a loop. */
const cyclesOn =
  (keyOf: (i: number, caller: number) => string) =>
  (name: string, start: () => Promise<LockCycles>, missing: Variant['missing'] = () => null): Variant => {
    const run = async (size: Size): Promise<Samples> => {
      const service = await start();
      const samples = await driveLevels(size, (i, caller) => service.cycle(keyOf(i, caller), caller));
      await service.stop();
      return samples;
    };
    return { name, missing, run };
  };

const cycles = cyclesOn((_i, caller) => `lock ${caller}`);
const newCycles = cyclesOn((i) => `lock ${i}`);

async function driveUpdates(size: Size, shape: ClusterShape, callers: number): Promise<readonly number[]> {
  const cluster = await startCluster(shape);
  const { rate } = await driveWarm(size, callers, createUpdates());
  await cluster.stop();
  return rate;
}

/** Killing a holder also kills its node, so a run has only one `killed` sample. */
async function driveHandOver(size: Size, start: Start, ending: Ending): Promise<Samples> {
  const service = await start();
  await service.warmUp?.(size.of(WARMUP_HAND_OVERS, 1));
  const times: number[] = [];
  const rounds = size.of(HAND_OVERS, 2);
  for (let i = 0; i < rounds; i++) times.push(await service.handOver(`lock ${i}`, 'released'));
  if (ending === 'killed') times.splice(0, Infinity, await service.handOver('killed', ending));
  await service.stop();
  return { [ending]: times };
}

async function driveContended(size: Size): Promise<Samples> {
  const cluster = await startCluster(DEFAULTS);
  const measure = (): Promise<number> =>
    cluster.quorate.node.run(async (self) => {
      const startMs = performance.now();
      const request = [self.pid, size.of(WAITERS_PER_NODE, 2), size.of(CONTENTION_MS, 0)];
      for (const member of [1, 2, 3]) self.send(tuple(WAITERS, atom(memberName(member))), request);
      let grants = 0;
      for (let replies = 0; replies < 3; replies++) grants += (await self.receive()) as number;
      return (grants * 1000) / (performance.now() - startMs);
    });
  await measure(); // The first measurement is a warm-up.
  const rate = [await measure()];
  await cluster.stop();
  return { rate };
}

/**
 * Measures one more lock cycle while many locks are held, and the time to free them all. The surrounding `withLock`
 * checks that this load does not cost another holder its lock.
 */
async function driveHeld(size: Size): Promise<Samples> {
  const cluster = await startCluster(IN_MEMORY);
  const count = size.of(HELD, 20);
  const samples = await withLock('beside them', async () => {
    const more = await cluster.quorate.node.run(async (self) => {
      for (let i = 0; i < count; i += 500)
        await Promise.all(Array.from({ length: Math.min(500, count - i) }, (_, j) => Paxtor.lock(i + j, { self })));
      return measureLatency(size.of(500, 3), () => withLock('one more', () => undefined));
    });
    const endedMs = performance.now();
    for (let i = count - 1; i >= 0; i -= 997) await withLock(i, () => undefined);
    return { more, freed: [(performance.now() - endedMs) * 1000] };
  });
  await cluster.stop();
  return samples;
}

function peers(run: (size: Size, start: Start) => Promise<Samples>): Variant[] {
  return [
    { name: 'bare rounds', run: (size) => run(size, startBareRounds) },
    { name: 'redlock, not durable', missing: missingRedis, run: (size) => run(size, () => startRedlock([])) },
    { name: 'etcd', missing: missingEtcd, run: (size) => run(size, startEtcdLocks) },
  ];
}

export const lockCases: readonly BenchCase[] = [
  {
    name: 'locks/cycles',
    about: 'acquire and release a free lock, with one key per caller; the floor is two writes to three durable copies',
    figures: LEVEL_FIGURES,
    variants: [
      cycles('quorate', () => startOurs(DEFAULTS, 'exclusive')),
      cycles('quorate, memory', () => startOurs(THREADED_IN_MEMORY, 'exclusive')),
      {
        name: 'updates, memory',
        run: async (size) => ({ [`rate@${CALLERS}`]: await driveUpdates(size, THREADED_IN_MEMORY, CALLERS) }),
      },
      cycles('floor', startBareWrites),
      cycles('etcd', startEtcdLocks, missingEtcd),
      cycles('postgres', startRowLocks, missingPostgres),
      cycles('postgres, not durable', startAdvisoryLocks, missingPostgres),
      cycles('redlock', () => startRedlock(DURABLE), missingRedis),
      cycles('redlock, not durable', () => startRedlock([]), missingRedis),
    ],
    ratios: [
      ...levelRatios('quorate', 'floor', 'etcd', 'postgres', 'redlock'),
      { figure: `rate@${CALLERS}`, of: 'quorate, memory', to: 'updates, memory' },
    ],
    passes: 2,
  },
  {
    name: 'locks/new',
    about: 'acquire and release a lock with a new key',
    figures: LEVEL_FIGURES,
    variants: [
      newCycles('quorate', () => startOurs(DEFAULTS, 'exclusive')),
      newCycles(ON_POSTGRES, startOnPostgres, missingPostgres),
      newCycles('postgres', startRowLocks, missingPostgres),
      newCycles('redlock', () => startRedlock(DURABLE), missingRedis),
    ],
    ratios: [
      rateTarget('`withLock` on new keys', 'quorate', 'redlock', 0.8),
      latencyTarget('`withLock` on new keys', 'quorate', 'redlock', 1.5),
      rateTarget('`withLock` on new keys in Postgres mode', ON_POSTGRES, 'postgres', 2),
      ...levelRatios('quorate', 'postgres'),
    ],
    passes: 2,
  },
  {
    name: 'locks/released',
    about: 'in memory, from the release by a holder in another OS process to the grant to a waiter',
    figures: { released: 'us' },
    variants: [
      { name: 'quorate', run: (size) => driveHandOver(size, ours, 'released') },
      ...peers((size, start) => driveHandOver(size, start, 'released')),
    ],
  },
  {
    name: 'locks/killed',
    about:
      'in memory, from the SIGKILL of the holder to the next grant; on one machine quorate need not wait for the lease, and the peers have a lease of 2 s',
    figures: { killed: 'us' },
    variants: [
      { name: 'quorate', run: (size) => driveHandOver(size, ours, 'killed') },
      { name: 'quorate, fenced', run: (size) => driveHandOver(size, () => startOurs(IN_MEMORY, 'fenced'), 'killed') },
      ...peers((size, start) => driveHandOver(size, start, 'killed')),
    ],
    passes: 5,
  },
  {
    name: 'locks/contended',
    about: 'grants of one lock with 20 waiters on each of three nodes, and sequential updates of one key',
    figures: { rate: 'per_s' },
    variants: [
      { name: 'quorate', run: driveContended },
      { name: 'updates', run: async (size) => ({ rate: await driveUpdates(size, DEFAULTS, 1) }) },
    ],
    ratios: [{ figure: 'rate', of: 'quorate', to: 'updates' }],
    passes: 2,
  },
  {
    name: 'locks/held',
    about:
      'in memory, one lock cycle while 100,000 other locks are held, and the time to free those after their holder exits',
    figures: { more: 'us', freed: 'us' },
    variants: [{ name: 'quorate', run: driveHeld }],
    passes: 1,
  },
];
