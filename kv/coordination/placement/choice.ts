/** Chooses the host of a singleton or of a shard of actors. All nodes that know the same hosts choose the same one. */
import { hashText } from '../../hash.ts';

/** The actors of a type are placed in this many shards. Shard numbers are stored, so this must never change. */
export const ACTOR_SHARDS = 256;
/** A host gets at most this many times the mean number of shards. A lower limit would move more of them in a deploy. */
const SHARE_MAX = 1.25;

/** Returns a number from 0 to `ACTOR_SHARDS - 1`. Shard numbers are stored, so the results must never change. */
export function shardOfActor(key: string): number {
  return mix(hashText(key)) & (ACTOR_SHARDS - 1);
}

/**
 * Returns the host of each shard, or an empty array if there are no hosts. A host that has its full share gets no
 * further shard, because hashing alone would give the busiest of 50 hosts twice the mean.
 */
export function assignShards<T>(hosts: readonly T[], nameOf: (host: T) => string): T[] {
  const countMax = Math.ceil((SHARE_MAX * ACTOR_SHARDS) / hosts.length);
  const open = new Set(hosts.map((host) => ({ host, name: nameOf(host), count: 0 })));
  const assigned: T[] = [];
  for (let shard = 0; shard < ACTOR_SHARDS; shard++) {
    const chosen = chooseByHash(String(shard), open, ({ name }) => name);
    if (chosen === undefined) break;
    assigned.push(chosen.host);
    if (++chosen.count === countMax) open.delete(chosen);
  }
  return assigned;
}

/** Rendezvous hashing: when a candidate is added or removed, only its own share of the keys moves. */
export function chooseByHash<T>(key: string, candidates: Iterable<T>, nameOf: (one: T) => string): T | undefined {
  const hash = hashText(key);
  let best: T | undefined;
  let bestRank = -Infinity;
  for (const candidate of candidates) {
    const rank = mix(hash ^ mix(hashText(nameOf(candidate))));
    if (rank > bestRank) [best, bestRank] = [candidate, rank];
  }
  return best;
}

/** The finalizer of MurmurHash3, after which every bit depends on every bit of the input. */
function mix(input: number): number {
  const first = Math.imul(input ^ (input >>> 16), 0x85ebca6b);
  const second = Math.imul(first ^ (first >>> 13), 0xc2b2ae35);
  return second ^ (second >>> 16);
}
