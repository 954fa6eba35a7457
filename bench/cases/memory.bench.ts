/** Measures the memory of an idle process, on and off the heap, averaged over many processes. */
import { LocalNode, type Pid, type Self } from '../../runtime/index.ts';
import { missingBeam, runOnBeam } from '../beam.ts';
import type { BenchCase, Samples, Size } from '../case.ts';
import { usedBytes } from '../measure.ts';

const PROCESSES = 100_000;
const MANY = 1_000_000;

const idle = async (self: Self): Promise<void> => void (await self.receive());

/** Measures the peak resident memory of the OS process while it spawns many idle processes. */
async function memoryOfMany(size: Size, implicitSelf: boolean): Promise<Samples> {
  const node = await LocalNode.start({ threads: 0, implicitSelf });
  const count = size.of(MANY, 2000);
  const pids: Pid[] = [];
  for (let i = 0; i < count; i++) {
    pids.push(node.spawn(idle));
    if (i % 1000 === 0) await new Promise((resolve) => setImmediate(resolve));
  }
  await new Promise((resolve) => setImmediate(resolve));
  if (node.scheduler.processCount !== count)
    throw new Error(`expected ${count} live processes, but found ${node.scheduler.processCount}`);
  const resident = process.resourceUsage().maxRSS * 1024;
  for (const pid of pids) node.send(pid, 'go');
  for (let turn = 0; turn < 1000 && node.scheduler.processCount > 0; turn++)
    await new Promise((resolve) => setImmediate(resolve));
  if (node.scheduler.processCount !== 0) throw new Error(`${node.scheduler.processCount} processes did not end`);
  await node.stop();
  return { resident: [resident] };
}

async function memoryOurs(size: Size, implicitSelf: boolean): Promise<Samples> {
  const node = await LocalNode.start({ threads: 0, implicitSelf });
  const count = size.of(PROCESSES, 5000);
  // Spawn some processes first, so that shared structures are not counted.
  for (let i = 0; i < 1000; i++) node.spawn(idle);
  await new Promise((resolve) => setImmediate(resolve));
  const before = usedBytes();
  for (let i = 0; i < count; i++) node.spawn(idle);
  for (let turn = 0; turn < count / 1000 + 2; turn++) await new Promise((resolve) => setImmediate(resolve));
  const bytes = (usedBytes() - before) / count;
  const alive = node.scheduler.processCount;
  if (alive !== count + 1000) throw new Error(`expected ${count + 1000} live processes, but found ${alive}`);
  await node.stop();
  return { each: [bytes] };
}

const ERLANG = `
-module(quorate_bench).
-export([run/2]).
run(Rounds, Count) -> [one_round(Count) || _ <- lists:seq(1, Rounds)].
one_round(Count) ->
    Before = erlang:memory(total),
    Pids = [spawn(fun() -> receive stop -> ok end end) || _ <- lists:seq(1, Count)],
    timer:sleep(100),
    After = erlang:memory(total) - Count * 16,
    [Pid ! stop || Pid <- Pids],
    timer:sleep(100),
    (After - Before) / Count.
`;

async function memoryBeam(size: Size): Promise<Samples> {
  return { each: await runOnBeam(ERLANG, 1, size.of(PROCESSES, 5000)) };
}

export const memoryCase: BenchCase = {
  name: 'process/memory',
  passes: 2,
  about: 'bytes of an idle process',
  figures: { each: 'bytes' },
  variants: [
    { name: 'quorate', run: (size) => memoryOurs(size, true) },
    { name: 'quorate, no implicit self', run: (size) => memoryOurs(size, false) },
    { name: 'beam', missing: missingBeam, run: memoryBeam },
  ],
  ratios: [{ figure: 'each', of: 'quorate, no implicit self', to: 'beam' }],
};

export const millionCase: BenchCase = {
  name: 'process/million',
  passes: 2,
  about: 'peak resident memory with a million idle processes',
  figures: { resident: 'bytes' },
  variants: [
    { name: 'quorate', run: (size) => memoryOfMany(size, true) },
    { name: 'quorate, no implicit self', run: (size) => memoryOfMany(size, false) },
  ],
};
