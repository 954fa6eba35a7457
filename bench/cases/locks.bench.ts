/** Locks that three processes agree on, next to redlock on three Redis and to three members of etcd. */
import type { BenchCase, Samples, Size, Variant } from '../case.ts';
import { Paxtor, withLock } from '../../kv/index.ts';
import { DEFAULTS, IN_MEMORY, startCluster } from '../load/cluster.ts';
import { missingEtcd } from '../load/etcd.ts';
import { driveLevels, figuresAt } from '../load/levels.ts';
import {
  startBareRounds,
  startEtcdLocks,
  startOurs,
  startRedlock,
  type Ending,
  type LockService,
} from '../load/locks.ts';
import { missingRedis } from '../load/redis.ts';
import { measureLatency } from '../measure.ts';

const OUTSTANDING = [1, 16];
const WARMUP_MS = 1800;
/** Cycles go round over so many locks. */
const KEYS = 1000;
const HAND_OVERS = 50;
const WARMUP_HAND_OVERS = 2000;
const WAITERS = [5, 500];
const HELD = 100_000;

type Start = () => Promise<LockService>;

const ours: Start = () => startOurs(IN_MEMORY, 'exclusive');

async function driveCycles(size: Size, start: Start): Promise<Samples> {
  const service = await start();
  const samples = await driveLevels(size, (i) => service.cycle(`lock ${i % KEYS}`), WARMUP_MS, OUTSTANDING);
  await service.stop();
  return samples;
}

/** A killed holder takes its server with it: there is one of them in a run. */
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

/** All want the same lock: from one holder to the next. */
async function driveCrowd(size: Size): Promise<Samples> {
  const cluster = await startCluster(IN_MEMORY);
  const samples: Record<string, readonly number[]> = {};
  for (const waiters of WAITERS) {
    let atMs = 0;
    const times: number[] = [];
    const work = (): void => {
      const nowMs = performance.now();
      if (atMs > 0) times.push((nowMs - atMs) * 1000);
      atMs = nowMs;
    };
    await Promise.all(Array.from({ length: size.of(waiters, 3) }, () => withLock(`of ${waiters}`, work)));
    samples[`next@${waiters}`] = times;
  }
  await cluster.stop();
  return samples;
}

/** How long one lock more takes when there are many, and until they are free. Another holder must not suffer. */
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
    { name: 'redlock', missing: missingRedis, run: (size) => run(size, startRedlock) },
    { name: 'etcd', missing: missingEtcd, run: (size) => run(size, startEtcdLocks) },
  ];
}

export const lockCases: readonly BenchCase[] = [
  {
    name: 'locks/cycles',
    about: 'a free lock is taken and given back; in memory, except with default options',
    figures: figuresAt(OUTSTANDING),
    variants: [
      { name: 'quorate, default options', run: (size) => driveCycles(size, () => startOurs(DEFAULTS, 'exclusive')) },
      { name: 'quorate', run: (size) => driveCycles(size, ours) },
      ...peers(driveCycles),
    ],
    goals: OUTSTANDING.flatMap((outstanding) => [
      { figure: `rate@${outstanding}`, of: 'quorate', to: 'redlock', atLeast: 3 },
      { figure: `rate@${outstanding}`, of: 'bare rounds', to: 'redlock' },
      { figure: `rate@${outstanding}`, of: 'quorate', to: 'etcd' },
    ]),
  },
  {
    name: 'locks/released',
    about: 'in memory, from the release by a holder in another process to the next one, who waits',
    figures: { released: 'us' },
    variants: [
      { name: 'quorate', run: (size) => driveHandOver(size, ours, 'released') },
      ...peers((size, start) => driveHandOver(size, start, 'released')),
    ],
    goals: [{ figure: 'released', of: 'quorate', atMost: 1000 }],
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
    goals: [
      { figure: 'killed', of: 'quorate', atMost: 200_000 },
      { figure: 'killed', of: 'quorate, fenced', atMost: 5000 },
    ],
    passes: 5,
  },
  {
    name: 'locks/crowd',
    about: 'in memory, from one holder to the next while so many wait for the same lock',
    figures: Object.fromEntries(WAITERS.map((waiters) => [`next@${waiters}`, 'us' as const])),
    variants: [{ name: 'quorate', run: driveCrowd }],
    goals: [{ figure: 'next@500', of: 'quorate', atMost: 1000 }],
    passes: 2,
  },
  {
    name: 'locks/held',
    about:
      'in memory, a free lock is taken and given back while 100,000 others are held; from the end of their process until they are free',
    figures: { more: 'us', freed: 'us' },
    variants: [{ name: 'quorate', run: driveHeld }],
    goals: [],
    passes: 1,
  },
];
