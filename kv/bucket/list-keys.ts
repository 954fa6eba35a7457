/**
 * Lists the keys of a bucket. Each page is requested from all connected members, and the pages of a quorum are merged.
 * listing-pages.ts is the member's side of this exchange, and disputes.ts resolves the keys on which members disagree.
 */
import type { TimerHandle } from '../../runtime/index.ts';
import { Fifo, messageOf, nameAtom, tuple2, type Scheduler } from '../../runtime/internal.ts';
import { tryCall } from '../servers/processes.ts';
import { StoreError, unlessUnreadable } from '../errors.ts';
import { KeyMap } from '../key-map.ts';
import { decodeKey } from '../key.ts';
import { sameBallot } from '../paxos/ballot.ts';
import { newestChange } from '../paxos/change.ts';
import { joinTables } from '../paxos/entries.ts';
import type { Ballot, Cell, Config, Entry, Key, Member, NodeName } from '../paxos/messages.ts';
import { choice, quorumSize, sameMember } from '../paxos/quorum.ts';
import { acceptorName, proposerName } from './names.ts';
import { logStoreError } from '../servers/casts.ts';
import { shardAt, SHARDS } from '../storage/keys/shards.ts';
import { AcceptorServer } from './acceptor/acceptor-server.ts';
import { settleDisputes, type Cells, type NewestCells } from './disputes.ts';
import { isExternal, streamPages } from './external.ts';
import { isDisputed, PAGE_TIMEOUT_MS, readKeysPage, type KeysPage } from './listing-pages.ts';
import { ProposerServer, queryReadiness } from './proposer/proposer-server.ts';
import type { Selector } from '../selector.ts';

const QUORUM_WAIT_MS = 10_000;
/**
 * Remote members time out sooner than this. A request that takes longer shows that a thread of this node was blocked,
 * so its failure does not mean that the quorum is lost.
 */
const STALLED_MS = PAGE_TIMEOUT_MS + 500;
const LOCAL_PAGE_TIMEOUT_MS = STALLED_MS + 100;
const STALLS_MS_MAX = 30_000;
const STRAGGLER_WAIT_MS = 100;
const RETRY_MS_MIN = 5;
const RETRY_MS_MAX = 500;

export interface ListingCaller {
  /** Once this signal has aborted, no further request is sent. */
  readonly signal?: AbortSignal | undefined;
  /** Called when the listing has to wait for other listings or for a blocked thread. */
  readonly onWait?: (() => void) | undefined;
  /** The longest wait for a blocked thread. Default: 30 s. */
  readonly stallsMsMax?: number;
}

/** Yields the live keys in batches, decoded. Yields null and ends if fewer than a quorum of the members answer. */
export async function* streamKeys(
  at: Scheduler,
  bucket: string,
  selector: Selector | null,
  caller: ListingCaller,
): AsyncGenerator<unknown[] | null> {
  for await (const cells of streamCells(at, bucket, selector, caller)) {
    if (cells === null) return yield null;
    yield cells.filter(([, cell]) => cell.live).map(([key]) => decodeKey(key));
  }
}

/** Collects all pages of `streamCells` into one map. Resolves to null without a quorum. */
export async function collectCells(
  at: Scheduler,
  bucket: string,
  selector: Selector | null,
  caller: ListingCaller = {},
): Promise<Map<Key, Cell> | null> {
  const all = new KeyMap<Cell>();
  for await (const cells of streamCells(at, bucket, selector, caller)) {
    if (cells === null) return null;
    for (const [key, cell] of cells) all.set(key, cell);
  }
  return all;
}

/** One page, merged from the pages of at least a quorum. */
interface MergedPage {
  readonly newest: NewestCells;
  readonly next: number;
}

/**
 * Yields the cells of the selected keys (all keys if `selector` is null) page by page. The cells have no value and no
 * lifetime, and their history has only the newest change. Without a quorum it yields null and ends.
 *
 * If members disagree on whether a key exists, that is resolved. The other fields of a cell may come from a write that
 * is never chosen.
 */
export async function* streamCells(
  at: Scheduler,
  bucket: string,
  selector: Selector | null,
  caller: ListingCaller,
): AsyncGenerator<Cells | null> {
  const state = await retryAfterStalls(at, bucket, caller, () => queryReadiness(at, bucket), Boolean);
  if (state === null) return yield null;
  if (isExternal(at)) return yield* streamPages(at, bucket, selector);
  for (let from = 0; from < SHARDS;) {
    const request = (): Promise<MemberPages | null> =>
      retryAfterStalls(at, bucket, caller, () => requestFromMembers(at, bucket, selector, from), hasQuorumOfPages);
    const requestPage = (isRetry: boolean): Promise<MergedPage | null> =>
      requestFromQuorum(
        at,
        isRetry,
        () => state.awaitsQuorum && caller.signal?.aborted !== true,
        () => limitListings(at, `members of ${bucket}`, request, caller.onWait, hasQuorumOfPages),
      );
    const page = await requestPage(false);
    if (page === null) return yield null;
    const cells = await settleDisputes(at, bucket, page.newest, async () => (await requestPage(true))?.newest ?? null);
    if (cells === null) return yield null;
    yield cells;
    from = page.next;
  }
}
/** Repeats a request that failed only because a thread of this node was blocked. @throws `timeout` */

async function retryAfterStalls<T>(
  { env }: Scheduler,
  bucket: string,
  { signal, onWait, stallsMsMax = STALLS_MS_MAX }: ListingCaller,
  request: () => Promise<T | null>,
  isAnswer: (result: T | null) => boolean,
): Promise<T | null> {
  const untilMs = env.now() + stallsMsMax;
  while (signal?.aborted !== true) {
    const sinceMs = env.now();
    const result = await request();
    if (isAnswer(result) || env.now() - sinceMs < STALLED_MS) return result;
    onWait?.();
    if (sinceMs >= untilMs)
      throw new StoreError(
        'timeout',
        'not-applied',
        `listing bucket ${bucket} timed out because a thread of this node is unresponsive; see health()`,
      );
  }
  return null;
}

function hasQuorumOfPages(replies: MemberPages | null): boolean {
  return (
    replies !== null && replies.pages.filter(([, page]) => page !== null).length >= quorumSize(replies.config.size)
  );
}

/**
 * Requests a page until a quorum answers. It retries while enough members are connected, as a read does, because
 * members briefly stop voting after each membership change.
 */
async function requestFromQuorum(
  { env }: Scheduler,
  isRetry: boolean,
  awaitsQuorum: () => boolean,
  requestAll: () => Promise<MemberPages | null>,
): Promise<MergedPage | null> {
  const deadlineMs = env.now() + QUORUM_WAIT_MS;
  for (let waitMs = RETRY_MS_MIN; ; waitMs = Math.min(2 * waitMs, RETRY_MS_MAX)) {
    const replies = await requestAll();
    const pages = replies?.pages.flatMap(([, page]) => (page === null ? [] : [page])) ?? [];
    if (replies !== null && hasQuorumOfPages(replies)) return mergePages(pages, replies.config, isRetry);
    const isConnected = replies !== null && pages.length + replies.nonVotingCount >= quorumSize(replies.config.size);
    if (!(isConnected || awaitsQuorum()) || env.now() >= deadlineMs) return null;
    await new Promise<void>((resolve) => env.setTimer(waitMs, resolve));
  }
}

/** Merges the members' pages. They may end at different shards, so only the shards that all of them cover are used. */
function mergePages(pages: readonly KeysPage[], config: Config, isRetry: boolean): MergedPage {
  const next = Math.min(...pages.map((page) => page.next));
  const found: NewestCells = [];
  for (const [key, held] of joinTables(pages.map(({ entries }) => entries))) {
    if (held === null || shardAt(key) >= next) continue;
    const newest = choice(held);
    if (newest !== null)
      found.push([key, newest.cell, isDisputed(newest, held, config, isRetry) ? newest.acceptedAt : null]);
  }
  return { newest: found, next };
}

/** Each member's entry for a key, or null for a member that does not answer. Null if the members are unknown. */
export async function collectInstance(
  at: Scheduler,
  bucket: string,
  key: Key,
): Promise<Map<NodeName, Entry | null | undefined> | null> {
  const replies = await requestFromMembers(at, bucket, { kind: 'key', key }, 0, true);
  if (replies === null) return null;
  return new Map(replies.pages.map(([name, page]) => [name, page === null ? null : page.entries[0]?.[1]]));
}

/**
 * Whether a quorum reports `change` as the newest change of the key. Unlike a read, this transfers no value. False is
 * inconclusive, and the caller must then read the key.
 */
export async function isUnchanged(at: Scheduler, bucket: string, key: Key, change: Ballot): Promise<boolean> {
  const replies = await requestFromMembers(at, bucket, { kind: 'key', key }, 0);
  if (replies === null) return false;
  const cells = replies.pages.map(([, page]) => page?.entries[0]?.[1].cell);
  const same = cells.filter((cell) => cell?.live === true && sameBallot(newestChange(cell), change));
  return same.length >= quorumSize(replies.config.size);
}

/** A member's page. It is null if the member is not connected, does not answer or does not vote. */
type MemberPage = readonly [NodeName, KeysPage | null];

interface MemberPages {
  readonly config: Config;
  readonly pages: readonly MemberPage[];
  /** The number of members that replied that they do not vote. */
  readonly nonVotingCount: number;
}

/**
 * Requests a page from all connected members. It waits for a quorum of voters, or with `waitsForAll` for all members.
 */
async function requestFromMembers(
  at: Scheduler,
  bucket: string,
  selector: Selector | null,
  from: number,
  waitsForAll = false,
): Promise<MemberPages | null> {
  const proposer = nameAtom(proposerName(bucket));
  const view = await tryCall(at, (self) => ProposerServer.call(proposer, { kind: 'view' }, { self }));
  const config = view?.config;
  if (!view || config == null) return null;
  let nonVotingCount = 0;
  const requestFromMember = async (member: Member): Promise<MemberPage> => {
    const { name } = member;
    if (!view.present.some((p) => sameMember(p, member))) return [name, null];
    const acceptor = tuple2(nameAtom(acceptorName(bucket)), nameAtom(name));
    const answer = await tryCall(at, async (self) => {
      const request = { kind: 'keys', selector, from, ...(waitsForAll ? {} : { epoch: config.epoch }) } as const;
      const timeoutMs = name === self.node ? LOCAL_PAGE_TIMEOUT_MS : PAGE_TIMEOUT_MS;
      const page = await AcceptorServer.call(acceptor, request, { self, timeoutMs });
      if (page === null) nonVotingCount += 1;
      return page;
    });
    return [
      name,
      answer === null ? null : readPageOrNull(at, bucket, name, () => readKeysPage(answer, from, selector)),
    ];
  };
  const enough = waitsForAll ? Infinity : quorumSize(config.size);
  const pages = await allOrEnough(at, config.members.map(requestFromMember), enough);
  return { config, pages, nonVotingCount };
}

/** Treats a malformed page as no answer, because the other members may still form a quorum. */
function readPageOrNull(at: Scheduler, bucket: string, member: NodeName, read: () => KeysPage): KeysPage | null {
  try {
    return read();
  } catch (error) {
    logStoreError(
      at,
      'bucket_error',
      `bucket ${bucket}: ignored a malformed key listing from ${member}: ${messageOf(error)}`,
    );
    return unlessUnreadable(error);
  }
}

/**
 * Waits for all replies, but only briefly after `enough` pages have arrived, so that an unresponsive member does not
 * delay the listing.
 */
function allOrEnough(
  { env }: Scheduler,
  replies: readonly Promise<MemberPage>[],
  enough: number,
): Promise<readonly MemberPage[]> {
  return new Promise((resolve, reject) => {
    const arrived: MemberPage[] = [];
    let timer: TimerHandle | undefined;
    const note = (one: MemberPage): MemberPage => {
      if (one[1] !== null && arrived.push(one) === enough)
        timer = env.setTimer(STRAGGLER_WAIT_MS, () => resolve([...arrived]));
      return one;
    };
    Promise.all(replies.map((one) => one.then(note)))
      .finally(() => timer?.cancel())
      .then(resolve, reject);
  });
}

/** The most concurrent requests per queue. It is high because a member scans its table once for concurrent requests. */
export const CONCURRENT_LISTINGS_MAX = 256;

interface ListingQueue {
  count: number;
  /** The number of requests that were answered. */
  served: number;
  readonly waiting: Fifo<() => void>;
}

const listingQueues: WeakMap<Scheduler, Map<string, ListingQueue>> = new WeakMap();

/**
 * Limits the concurrent listing requests of a thread, with one queue per `name`. Members drop requests that have waited
 * too long, so most of a burst of thousands would find no quorum. A request that gets no answer while others do is
 * retried.
 */
export async function limitListings<T>(
  at: Scheduler,
  name: string,
  request: () => Promise<T>,
  onWait?: () => void,
  isAnswer: (result: T) => boolean = (result) => result !== null,
): Promise<T> {
  const queues = listingQueues.get(at) ?? new Map<string, ListingQueue>();
  const queue = queues.get(name) ?? { count: 0, served: 0, waiting: new Fifo() };
  listingQueues.set(at, queues.set(name, queue));
  if (++queue.count > CONCURRENT_LISTINGS_MAX) {
    onWait?.();
    await new Promise<void>((resolve) => queue.waiting.push(resolve));
  }
  try {
    for (;;) {
      const { served } = queue;
      const result = await request();
      if (isAnswer(result)) queue.served += 1;
      if (isAnswer(result) || queue.served === served) return result;
      onWait?.();
    }
  } finally {
    if (--queue.count >= CONCURRENT_LISTINGS_MAX) queue.waiting.shift()?.();
    else if (queue.count === 0) queues.delete(name);
  }
}
