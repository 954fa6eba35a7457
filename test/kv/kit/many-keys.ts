/**
 * Writes and checks many keys concurrently. The keys are `prefix0`, `prefix1` and so on, and each has its number as its
 * value.
 */
import { PaxosKV } from '../../../kv/index.ts';

/** Calls `each` for every number below `count`, with `outstanding` calls in flight. */
async function spread(count: number, outstanding: number, each: (i: number) => Promise<void>): Promise<void> {
  let next = 0;
  const worker = async (): Promise<void> => {
    while (next < count) await each(next++);
  };
  await Promise.all(Array.from({ length: outstanding }, worker));
}

export async function putMany(prefix: string, count: number, outstanding: number): Promise<void> {
  await spread(count, outstanding, async (i) => {
    const result = await PaxosKV.put(`${prefix}${i}`, i);
    if (!result.ok) throw new Error(`put ${prefix}${i}: ${result.error}`);
  });
}

/** Returns the number of keys that are missing or have a different value, and one example. */
export async function findMissing(
  prefix: string,
  count: number,
): Promise<{ readonly missing: number; readonly example: unknown }> {
  const wrong: unknown[] = [];
  await spread(count, 256, async (i) => {
    const result = await PaxosKV.get(`${prefix}${i}`);
    if (!result.ok || result.value !== i) wrong.push([i, result]);
  });
  return { missing: wrong.length, example: wrong[0] ?? null };
}
