/**
 * The ordered index of the keys on each server. It is a sorted set whose members are a key's position followed by the
 * key. The scripts add a key when the server accepts a value for it, and remove it when its tombstone is chosen, so
 * overwriting a value does not touch the index.
 *
 * Every quorum of one epoch has each chosen value somewhere, so the indexes of a quorum together have every live key.
 */
import { unlessUnreadable } from '../../errors.ts';
import { listingOrder, ORDERED_BYTES_MAX, rangeAfter, terminated, type KeyRange } from '../../order.ts';
import type { Config } from '../../paxos/messages.ts';
import { quorumSize } from '../../paxos/quorum.ts';
import { firstOf } from '../../waiting.ts';
import { sortKeyOfRegister } from '../register-order.ts';
import type { RegisterKey } from '../registers.ts';
import type { RedisAcceptor } from './acceptor.ts';
import { NEXT_CONFIG_KEY } from './config.ts';
import { INDEX_BUILT } from './status.ts';

export interface KeyPage {
  /** The keys that may be live, in order. There may be fewer than the limit. */
  readonly keys: RegisterKey[];
  /** Null on the last page. */
  readonly rest: KeyRange | null;
}

type RangeReply = readonly [members: readonly string[], hasMore: string];

/**
 * A position compares as the sort key does, whatever follows it. Its only zero byte is its last one. It is empty for a
 * key that is not a term, and such a key is not indexed. Version 0.1.0 probed each bucket by reading one of those.
 */
export function positionOf(key: RegisterKey): string {
  try {
    return key === NEXT_CONFIG_KEY ? '' : terminated(sortKeyOfRegister(key));
  } catch (error) {
    return unlessUnreadable(error) ?? '';
  }
}

const RECENT_MAX = 1024;
const recentPositions = new Map<RegisterKey, string>();

/** A write needs the position of its key several times for each server. */
export function recentPositionOf(key: RegisterKey): string {
  const known = recentPositions.get(key);
  if (known !== undefined) return known;
  const position = positionOf(key);
  if (recentPositions.size >= RECENT_MAX) recentPositions.clear();
  if (key.length <= ORDERED_BYTES_MAX) recentPositions.set(key, position);
  return position;
}

export function isIndexed({ server }: RedisAcceptor): boolean {
  return server.status?.index === INDEX_BUILT;
}

/** Lists the first or last keys of a range. Rejects unless a quorum of the voters answers from a whole index. */
export async function pageQuorum(
  { size }: Config,
  voters: readonly RedisAcceptor[],
  range: KeyRange,
  limit: number,
  isReverse = false,
): Promise<KeyPage> {
  // One more key shows whether this page is the last.
  const args = [terminated(range.from), terminated(range.to), String(limit + 1), isReverse ? '1' : ''];
  const compare = listingOrder(isReverse);
  const requests = voters.map((voter) => voter.run('range', args) as Promise<RangeReply>);
  const replies = await firstOf(requests, quorumSize(size));
  // Beyond the end of a reply that was cut, that server may have keys that the others lack.
  const [end] = replies.flatMap(([members, hasMore]) => (hasMore ? members.slice(-1) : [])).toSorted(compare);
  const known = replies
    .flatMap(([members]) => members)
    .filter((member) => end === undefined || compare(member, end) <= 0);
  const members = known.toSorted(compare).filter((member, i, all) => member !== all[i - 1]);
  const keys = members.slice(0, limit).map((member) => member.slice(member.indexOf('\0') + 1));
  const isLast = end === undefined && members.length <= limit;
  return { keys, rest: isLast ? null : rangeAfter(range, sortKeyOfRegister(keys.at(-1) as RegisterKey), isReverse) };
}

/**
 * Adds the keys that a server had before its index. Resolves to false if another instance is ahead, and rejects if the
 * server fails. The server stores the state with each page: a random name for this build, and the cursor of the scan.
 */
export async function buildIndex(acceptor: RedisAcceptor): Promise<boolean> {
  for (let state = acceptor.server.status?.index ?? ''; state !== INDEX_BUILT;) {
    const [build, from = ''] = state.split(' ');
    const [cursor, keys] = await acceptor.scanPage(from);
    const next = cursor === '' ? INDEX_BUILT : `${build} ${cursor}`;
    const pairs = keys.flatMap((key) => [key, positionOf(key)]);
    if ((await acceptor.tryRun('index', [state, next, ...pairs])) === null) return false;
    state = next;
  }
  return true;
}
