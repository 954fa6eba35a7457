/** The actors of the `actors` cases, as every node of their cluster registers them. */
import { Actor, actors, type Actors } from '../../kv/index.ts';
import type { Size } from '../case.ts';
import { usedBytes } from '../measure.ts';
import { driveWarm, type Load } from './drive.ts';

export class Counter extends Actor {
  state = { count: 0 };

  increment(): number {
    return ++this.state.count;
  }

  /** The memory of the thread that runs this actor. */
  usedBytes(): number {
    return usedBytes();
  }
}

/** The actors stay active even if a slow machine takes longer than the default `idleMs` to activate all of them. */
export function registerCounters(host: boolean): Actors<Counter> {
  return actors('counter', Counter, { host, idleMs: 3_600_000 });
}

/** Fails unless every call has incremented the counter exactly once. */
export async function driveCounter(
  size: Size,
  callers: number,
  increment: () => Promise<number | undefined>,
): Promise<Load> {
  let calls = 0;
  const load = await driveWarm(size, callers, () => (calls++, increment()));
  const count = await increment();
  if (count !== calls + 1)
    throw new Error(`increments were lost or repeated: the counter is ${count} after ${calls + 1} calls`);
  return load;
}
