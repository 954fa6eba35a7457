/** What this program keeps. */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc') as () => void;

/** Bytes that cannot be collected. */
export function memoryKept(): NodeJS.MemoryUsage {
  collect();
  collect(); // the memory of buffers is given back beside the first one
  return process.memoryUsage();
}

export const heapKept = (): number => memoryKept().heapUsed;
