/** Measures the memory that this OS process retains. */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc') as () => void;

/** Returns the memory usage after a full garbage collection. */
export function retainedMemory(): NodeJS.MemoryUsage {
  collect();
  collect(); // Buffer memory is freed concurrently with the first collection.
  return process.memoryUsage();
}

export const retainedHeap = (): number => retainedMemory().heapUsed;
