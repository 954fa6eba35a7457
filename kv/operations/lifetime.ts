/** The lifetimes that a caller gave, as a cell has them. */
import { nameAtom, type Atom } from '../../runtime/term/atom.ts';
import type { ReadLifetimes, CommonOptions } from './kv-options.ts';
import { findScheduler, presentEnv } from '../../runtime/node/default.ts';
import type { Cell, Key, Lifetime } from '../paxos/messages.ts';
import { plain, type Style } from './results.ts';
import { runRequest } from './run-request.ts';

/** A process that is there as long as its node. */
export const ANCHOR: Atom = nameAtom('Quorate.Anchor');

interface Given {
  /** Null when none was given. */
  readonly lifetime: Lifetime | null;
  /** What is left for the operation itself. */
  readonly timeoutMs: number;
}

/**
 * Runs an operation at once, except for a key that is bound to another one. That one is looked up first: rejects as a
 * read does.
 */
export function withLifetime<T>(
  read: ReadLifetimes,
  options: CommonOptions,
  run: (given: Given) => Promise<T>,
): Promise<T> {
  const { timeoutMs, pid, node, otherKey, until } = read;
  if (otherKey !== null) return boundToKey(read, otherKey, options).then(run);
  const isGiven = pid !== null || node !== null || until !== null;
  return run({ lifetime: isGiven ? anchored({ pid, node, key: null, until }) : null, timeoutMs });
}

/** Bound to the present incarnation of the other key; when that is not there the lifetime is over already. */
async function boundToKey(read: ReadLifetimes, otherKey: Key, options: CommonOptions): Promise<Given> {
  const { bucket, timeoutMs, pid, node, until } = read;
  const env = presentEnv();
  const deadline = env.now() + timeoutMs;
  const cell = await runRequest(bucket, { kind: 'get', key: otherKey, timeoutMs }, options, liveCell);
  const leftMs = Math.max(0, deadline - env.now());
  if (cell === null) return { lifetime: { pid, node, key: null, until: 0 }, timeoutMs: leftMs };
  return { lifetime: anchored({ pid, node, key: { key: otherKey, created: cell.created }, until }), timeoutMs: leftMs };
}

/** Only a node itself knows which run of it is meant. */
function anchored(lifetime: Lifetime): Lifetime {
  const { pid, node, key, until } = lifetime;
  const anchor = node === null || pid !== null ? undefined : findScheduler()?.whereis(ANCHOR);
  return anchor?.node === node ? { pid, node, key, until, anchor } : lifetime;
}

/** What a read found, null when nothing is there. */
export const liveCell: Style<Cell | null> = plain((outcome) =>
  outcome.kind === 'ok' && outcome.cell?.live === true ? outcome.cell : null,
);
