/** The actors of the `actors` cases, as every node of their cluster registers them. */
import { Actor, actors, type Actors } from '../../kv/index.ts';
import { usedBytes } from '../measure.ts';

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
