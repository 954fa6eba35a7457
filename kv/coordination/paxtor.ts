/** `Paxtor`: locks that belong to processes, and singleton actors. */
import { lock } from './locks/process-lock.ts';
import { queryLocks } from './locks/query.ts';
import { childSpec, hold, lookup, move, name, whereis } from './singletons/names.ts';

/**
 * Locks that belong to processes (`lock`, `query`), and singleton actors, which have one instance per cluster (`name`,
 * `whereis`, `lookup`, `move`, `childSpec`, `hold`).
 *
 * It follows the Elixir library Paxtor. To hold a lock for the duration of a function, use `withLock`.
 */
export const Paxtor: {
  readonly lock: typeof lock;
  readonly query: typeof queryLocks;
  readonly name: typeof name;
  readonly whereis: typeof whereis;
  readonly lookup: typeof lookup;
  readonly move: typeof move;
  readonly childSpec: typeof childSpec;
  readonly hold: typeof hold;
} = { lock, query: queryLocks, name, whereis, lookup, move, childSpec, hold };
