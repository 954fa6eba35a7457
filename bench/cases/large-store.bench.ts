/** Measures a large store: its memory, the restart of a member, and the deletion of many ephemeral keys at once. */
import { setTimeout as pause } from 'node:timers/promises';
import { PaxosKV, type PutOptions } from '../../kv/index.ts';
import type { BenchCase, Samples, Size } from '../case.ts';
import { IN_MEMORY, memberName, startCluster, type ClusterShape } from '../load/cluster.ts';
import { watchPauses } from '../load/pauses.ts';
import { usedBytes } from '../measure.ts';

const MILLION = 1_000_000;
const BOUND = 100_000;
const FILLERS = 256;
const WRITERS = 16;
const USUAL_MS = 2000;

/** Puts new keys while `shouldContinue` returns true, and resolves to their number. */
async function putWhile(
  shouldContinue: (count: number) => boolean,
  writers: number,
  prefix: string,
  value: string,
  options?: () => PutOptions,
): Promise<number> {
  let count = 0;
  const write = async (): Promise<void> => {
    while (shouldContinue(count)) {
      const result = await PaxosKV.put(`${prefix} ${count++}`, value, options?.());
      if (!result.ok) throw new Error(`put: ${result.message}`);
    }
  };
  await Promise.all(Array.from({ length: writers }, write));
  return count;
}

/** Resolves to the duration of `work` and to the number of small puts per millisecond that completed meanwhile. */
async function writeDuring(
  prefix: string,
  work: Promise<void>,
): Promise<{ readonly ms: number; readonly rate: number }> {
  const startedMs = performance.now();
  let isOver = false;
  const [count] = await Promise.all([
    putWhile(() => !isOver, WRITERS, prefix, ''),
    work.finally(() => (isOver = true)),
  ]);
  const ms = performance.now() - startedMs;
  return { ms, rate: count / ms };
}

async function driveReturn(
  size: Size,
  keys: number,
  valueBytes: number,
  more: Partial<ClusterShape> = {},
  options?: () => PutOptions,
): Promise<Samples> {
  const cluster = await startCluster({ ...IN_MEMORY, ...more });
  const before = usedBytes();
  const count = await putWhile((done) => done < size.of(keys, 20), FILLERS, 'key', 'x'.repeat(valueBytes), options);
  const each = (usedBytes() - before) / count;
  const usual = await writeDuring('before', pause(size.of(USUAL_MS, 50)));
  cluster.kill();
  // Forking blocks this thread, so the pause measurement starts afterward.
  const restarted = cluster.restart();
  const endWatch = watchPauses();
  const back = await writeDuring('meanwhile', restarted);
  const { wholeMs, ownMs } = endWatch();
  await cluster.stop();
  return {
    each: [each],
    votes: [back.ms * 1000],
    served: [back.rate / usual.rate],
    pause: [wholeMs * 1000],
    own: [ownMs * 1000],
  };
}

async function driveEnd(size: Size): Promise<Samples> {
  const cluster = await startCluster(IN_MEMORY);
  const count = await putWhile(
    (done) => done < size.of(BOUND, 20),
    FILLERS,
    'key',
    '',
    () => ({ node: memberName(2) }),
  );
  const startedMs = performance.now();
  cluster.kill();
  // Poll a sample of the keys, because listing all of them repeatedly would dominate the measurement.
  for (let i = 0; i < count; i += 997) while ((await PaxosKV.get(`key ${i}`)).ok) await pause(10);
  let endedMs: number;
  do endedMs = performance.now();
  while ((await PaxosKV.scan().next()).done !== true);
  await cluster.stop();
  return { gone: [(endedMs - startedMs) * 1000] };
}

const forAnHour = (): PutOptions => ({ until: Date.now() + 3_600_000 });

/** A member on disk recovers from its own files. A member in memory needs a state transfer. */
const ON_DISK = '1M keys, on disk';

const returns: BenchCase['variants'] = [
  { name: '1M keys of 100 bytes', run: (size) => driveReturn(size, MILLION, 100) },
  { name: ON_DISK, run: (size) => driveReturn(size, MILLION, 100, { storage: 'disk' }) },
  { name: '1M keys, 20 ms round trip', run: (size) => driveReturn(size, MILLION, 100, { roundTripMs: 20 }) },
  { name: '1M keys with a TTL', run: (size) => driveReturn(size, MILLION, 100, {}, forAnHour) },
  {
    name: '1M keys bound to a node',
    run: (size) => driveReturn(size, MILLION, 100, {}, () => ({ node: memberName(1) })),
  },
  { name: '500 keys of 500 KB', run: (size) => driveReturn(size, 500, 500_000) },
];

export const largeStoreCases: readonly BenchCase[] = [
  {
    name: 'kv/large',
    about:
      'memory per key; after a member is killed and restarted: the time until it votes, the relative throughput of ' +
      '16 writers, and the longest event loop pause with and without waits for a CPU',
    figures: { each: 'bytes', votes: 'us', served: 'times', pause: 'us', own: 'us' },
    variants: returns,
    passes: 1,
  },
  {
    name: 'kv/bound',
    about: 'from the SIGKILL of a node until the 100,000 keys that were bound to it are gone',
    figures: { gone: 'us' },
    variants: [{ name: 'quorate', run: driveEnd }],
  },
];
