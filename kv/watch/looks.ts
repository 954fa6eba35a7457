/**
 * The watches of prefixes of one thread look at a bucket some at a time. Members drop a question that has waited for
 * long, and its look begins anew: of thousands at once none would ever end.
 */
import { Fifo } from '../../runtime/fifo.ts';
import type { Scheduler } from '../../runtime/process/scheduler.ts';

/** No fewer: members go through their table once for all who ask together. */
export const LOOKS_AT_ONCE = 256;

interface Line {
  count: number;
  readonly waiting: Fifo<() => void>;
}

const linesOf: WeakMap<Scheduler, Map<string, Line>> = new WeakMap();

export async function lookInTurn<T>(at: Scheduler, bucket: string, look: () => Promise<T>): Promise<T> {
  const lines = linesOf.get(at) ?? new Map<string, Line>();
  const line = lines.get(bucket) ?? { count: 0, waiting: new Fifo() };
  linesOf.set(at, lines.set(bucket, line));
  if (++line.count > LOOKS_AT_ONCE) await new Promise<void>((resolve) => line.waiting.push(resolve));
  try {
    return await look();
  } finally {
    if (--line.count >= LOOKS_AT_ONCE) line.waiting.shift()?.();
    else if (line.count === 0) lines.delete(bucket);
  }
}
