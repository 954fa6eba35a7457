/** A store that holds much: its memory, a member that comes back to it, and the end of many keys at once. */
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

/** Puts new keys as long as `goesOn` says; resolves to how many. */
async function putWhile(
  goesOn: (count: number) => boolean,
  writers: number,
  prefix: string,
  value: string,
  options?: () => PutOptions,
): Promise<number> {
  let count = 0;
  const write = async (): Promise<void> => {
    while (goesOn(count)) {
      const result = await PaxosKV.put(`${prefix} ${count++}`, value, options?.());
      if (!result.ok) throw new Error(`put: ${result.message}`);
    }
  };
  await Promise.all(Array.from({ length: writers }, write));
  return count;
}

/** How long it took, and how many small puts a millisecond were answered meanwhile. */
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
  // to start a program is the bench's own pause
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
  // to list them all the time would be most of the work
  for (let i = 0; i < count; i += 997) while ((await PaxosKV.get(`key ${i}`)).ok) await pause(10);
  let endedMs: number;
  do endedMs = performance.now();
  while ((await PaxosKV.scan().next()).done !== true);
  await cluster.stop();
  return { gone: [(endedMs - startedMs) * 1000] };
}

const forAnHour = (): PutOptions => ({ until: Date.now() + 3_600_000 });

/** A member on disk recovers from its own files. A member in memory needs a state transfer. */
const ON_DISK = 'the same on disk';

const returns: BenchCase['variants'] = [
  { name: 'a million of 100 bytes', run: (size) => driveReturn(size, MILLION, 100) },
  { name: ON_DISK, run: (size) => driveReturn(size, MILLION, 100, { storage: 'disk' }) },
  { name: 'the same, 20 ms apart', run: (size) => driveReturn(size, MILLION, 100, { roundTripMs: 20 }) },
  { name: 'the same, each for an hour', run: (size) => driveReturn(size, MILLION, 100, {}, forAnHour) },
  {
    name: 'the same, bound to a node',
    run: (size) => driveReturn(size, MILLION, 100, {}, () => ({ node: memberName(1) })),
  },
  { name: '500 of 500 KB', run: (size) => driveReturn(size, 500, 500_000) },
];

export const largeStoreCases: readonly BenchCase[] = [
  {
    name: 'kv/large',
    about:
      'memory for each key; a member is killed and started again: until it votes, what 16 writers get meanwhile of ' +
      'their usual rate, and the longest pause of their node, also without its waits for a processor',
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
