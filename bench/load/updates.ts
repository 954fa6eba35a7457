/** The `kv.update` workload, which the store cases and the lock cases share. */
import { kv } from '../../kv/index.ts';
import type { Request } from './drive.ts';

/** Returns a request in which each caller increments its own key and checks the result. */
export function createUpdates(): Request {
  const counts: number[] = [];
  return async (_i, caller) => {
    const count = await kv.update<number>(`counter ${caller}`, (present) => (present ?? 0) + 1);
    if (count !== (counts[caller] ?? 0) + 1)
      throw new Error(`an increment was lost or repeated: counter ${caller} is ${count}`);
    counts[caller] = count;
  };
}
