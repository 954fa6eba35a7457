/** Measures throughput, latency and memory in this OS process. */
import { Bench } from 'tinybench';
import type { Size } from './case.ts';

export const TIME_MS = 2000;
const WARMUP_MS = 2000;

/** Repeats `batch`, which performs `operations` operations, and resolves to the operations per second of each run. */
export async function measureRate(
  size: Size,
  operations: number,
  batch: () => Promise<void> | void,
): Promise<number[]> {
  const bench = new Bench({
    time: size.of(TIME_MS, 0),
    iterations: size.of(8, 1),
    warmup: !size.smoke,
    warmupTime: WARMUP_MS,
    warmupIterations: 3,
    retainSamples: true,
    throws: true,
  });
  // The task is async, because tinybench calls a plain function one extra time to inspect its result.
  bench.add('batch', async () => {
    await batch();
  });
  const [task] = await bench.run();
  const result = task?.result;
  if (result?.state !== 'completed' || result.latency.samples === undefined) {
    throw new Error(`the measurement did not complete: ${result?.state ?? 'no task'}`);
  }
  return result.latency.samples.map((ms) => (operations * 1000) / ms);
}

/** Warms up, and then resolves to the duration of each of `count` runs in microseconds. */
export async function measureLatency(count: number, run: () => Promise<void>): Promise<number[]> {
  for (let i = 0; i < count; i++) await run();
  const samples: number[] = [];
  for (let i = 0; i < count; i++) {
    const start = performance.now();
    await run();
    samples.push((performance.now() - start) * 1000);
  }
  return samples;
}

/** Forces a garbage collection. It requires `--expose-gc`. */
export function collectGarbage(): void {
  const { gc } = globalThis as { gc?: () => void };
  if (gc === undefined)
    throw new Error('Measuring memory requires garbage collection. Start Node.js with --expose-gc.');
  gc();
  gc();
}

/** Returns the memory that this thread uses, on and off the heap. */
export function usedBytes(): number {
  collectGarbage();
  collectGarbage(); // The memory of buffers is freed concurrently, so one collection is not enough.
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
}
