/** The state transfer (PROTOCOL.md, 7.4). Redis servers do not talk to each other, so an instance copies for them. */
import type { Key } from '../../paxos/messages.ts';
import type { RedisAcceptor } from './acceptor.ts';
import { positionOf } from './key-index.ts';

/** Other instances leave the transfer alone for this long after each page. */
const RESERVE_MS = 5000;

/**
 * Merges the entries of the sources into the target. Resolves to false if another instance is doing that. Rejects if a
 * server fails or the epoch changes.
 */
export async function transferState(target: RedisAcceptor, sources: readonly RedisAcceptor[]): Promise<boolean> {
  const task = `transfer:${target.id}:${target.term}`;
  if (!(await target.server.reserve(task, RESERVE_MS))) return false;
  const renew = (): Promise<unknown> => target.server.reserve(task, RESERVE_MS, true);
  for (const source of sources.filter(({ id }) => id !== target.id)) {
    // The target's keys come first. A source may have purged one of them, which only its low-water mark shows (3.13).
    for (const owner of [target, source])
      for await (const keys of owner.scan('all')) await Promise.all([copy(source, target, keys), renew()]);
  }
  return true;
}

/** Copies these keys. The low-water mark is copied even if there are none. */
async function copy(source: RedisAcceptor, target: RedisAcceptor, keys: readonly Key[]): Promise<void> {
  const rest = [...keys];
  do {
    const [lowWater, entries] = (await source.run('fetch', rest)) as [string, string[]];
    const pairs = rest.splice(0, entries.length).flatMap((key, i) => [key, entries[i] as string, positionOf(key)]);
    await target.run('merge', [lowWater, ...pairs]);
  } while (rest.length > 0);
}
