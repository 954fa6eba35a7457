/**
 * Lists the keys of a bucket in key order. Each page is requested from all connected members, and the pages of a quorum
 * are merged.
 *
 * listing-pages.ts is the member's side of this exchange, and disputes.ts resolves the keys on which members disagree.
 */
import type { TimerHandle } from '../../runtime/index.ts';
import { Fifo, messageOf, nameAtom, tuple2, type Scheduler } from '../../runtime/internal.ts';
import { tryCall } from '../servers/processes.ts';
import { bucketAsSubject, describeBucket, StoreError, unlessUnreadable } from '../errors.ts';
import { KeyMap } from '../key-map.ts';
import {
  ALL_KEYS,
  boundBefore,
  listingOrder,
  rangeAfter,
  rangeOfPrefix,
  sortKeyOf,
  sortPrefixOf,
  splitRange,
  type DirectedRange,
  type KeyRange,
  type SortKey,
} from '../order.ts';
import { sameBallot } from '../paxos/ballot.ts';
import { newestChange } from '../paxos/change.ts';
import { joinTables } from '../paxos/entries.ts';
import type { Ballot, Cell, Config, Entry, Key, Member, NodeName } from '../paxos/messages.ts';
import { choice, quorumSize, sameMember } from '../paxos/quorum.ts';
import { acceptorName, proposerName } from './names.ts';
import { logStoreError } from '../servers/casts.ts';
import { VALUE_HEAD_BYTES } from '../storage/fields.ts';
import { PROBE_KEY } from '../storage/storable.ts';
import { AcceptorServer, type KeysRequest } from './acceptor/acceptor-server.ts';
import { settleDisputes, type Cells, type NewestCells } from './disputes.ts';
import { isExternal, requestBackendPage, type CellPage } from './external.ts';
import {
  headOf,
  INDEXING,
  isDisputed,
  isReadable,
  PAGE_ENTRIES_MAX,
  readKeysPage,
  type KeysPage,
} from './listing-pages.ts';
import { ProposerServer, queryReadiness } from './proposer/proposer-server.ts';
import { selectsOf, type Selector } from '../selector.ts';

const QUORUM_WAIT_MS = 10_000;
/** How long a caller waits for a page from a remote member. */
const PAGE_TIMEOUT_MS = 2000;
/**
 * Remote members time out sooner than this. A request that takes longer shows that a thread of this node was blocked,
 * so its failure does not mean that the quorum is lost.
 */
const STALLED_MS = PAGE_TIMEOUT_MS + 500;
const LOCAL_PAGE_TIMEOUT_MS = STALLED_MS + 100;
const STALLS_MS_MAX = 30_000;
const STRAGGLER_WAIT_MS = 100;
const INDEXING_WAIT_MS = 20;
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

export interface StreamOptions {
  /** The listing starts after this key, which need not exist. */
  readonly after?: Key | null;
  /** The number of keys that the caller expects to need. It is the size of the first page, and later pages grow. */
  readonly limit?: number;
  /** Asks for the values, where a page can carry them. See `listPage`. */
  readonly valueBytes?: number;
}

/**
 * Yields the cells of the selected keys (all keys if `selector` is null) in key order, in pages as `listPage` returns
 * them. Without a quorum it yields null and ends.
 */
export async function* streamCells(
  at: Scheduler,
  bucket: string,
  selector: Selector | null,
  caller: ListingCaller,
  { after = null, limit = Infinity, valueBytes = 0 }: StreamOptions = {},
): AsyncGenerator<Cells | null> {
  const selects = selector === null ? null : selectsOf(selector);
  const whole = rangeOfPrefix(sortPrefixOf(selector));
  let range: KeyRange | null = after === null ? whole : rangeAfter(whole, sortKeyOf(after));
  for (let size = limit; range !== null; size *= 2) {
    const page: CellPage | null = await listPage(at, bucket, range, size, caller, valueBytes);
    if (page === null) return yield null;
    yield selects === null ? page.cells : page.cells.filter(([key]) => selects(key));
    range = page.rest;
  }
}

/**
 * The first cells of a range in its direction, at most `limit` of them. The page may include tombstones, and may be
 * short or empty before the end of the range. Resolves to null without a quorum. Of the external buckets, only that of
 * the registers can be listed in reverse.
 *
 * In Postgres and Redis mode, the cells have the first `valueBytes` of their values. With Paxos, they have no lifetime,
 * and their history has only the newest change. If members disagree on whether a key exists, that is resolved. A cell
 * has the start of its value only if `valueBytes` is at most `VALUE_HEAD_BYTES` and a read could have returned the
 * cell. The fields of a cell without a value may come from a write that is never chosen.
 */
export async function listPage(
  at: Scheduler,
  bucket: string,
  range: DirectedRange,
  limit: number,
  caller: ListingCaller,
  valueBytes = 0,
): Promise<CellPage | null> {
  const state = await retryAfterStalls(at, bucket, caller, () => queryReadiness(at, bucket), Boolean);
  if (state === null) return null;
  if (range.from >= range.to) return { cells: [], rest: null };
  const size = Math.min(limit, PAGE_ENTRIES_MAX);
  if (isExternal(at)) return requestBackendPage(at, bucket, range, size, valueBytes);
  const headBytes = valueBytes <= VALUE_HEAD_BYTES ? valueBytes : 0;
  const awaitsQuorum = (): boolean => state.awaitsQuorum && caller.signal?.aborted !== true;
  const { isReverse = false } = range;
  const requestPage = async ({ from, to }: KeyRange, isRetry: boolean): Promise<MergedPage | null> => {
    const entriesMax = isRetry ? PAGE_ENTRIES_MAX : size;
    const request = { kind: 'page', from, to, isReverse, limit: entriesMax, valueBytes: headBytes } as const;
    const askAll = (): Promise<MemberPages | null> =>
      retryAfterStalls(at, bucket, caller, () => requestFromMembers(at, bucket, request), hasQuorumOfReplies);
    const replies = await requestFromQuorum(at, awaitsQuorum, () =>
      limitListings(at, `members of ${bucket}`, askAll, caller.onWait, hasQuorumOfReplies),
    );
    if (replies === null) return null;
    if (pagesIn(replies).length >= quorumSize(replies.config.size)) return mergePages(replies, request, isRetry);
    // Indexing a large table takes seconds. An empty page shows the caller that the members are answering.
    await new Promise<void>((resolve) => at.env.setTimer(INDEXING_WAIT_MS, resolve));
    return { newest: [], next: isReverse ? to : from };
  };
  const page = await requestPage(range, false);
  if (page === null) return null;
  const [listed, rest] = splitRange(range, page.next);
  const settled = await settleDisputes(
    at,
    bucket,
    page.newest,
    async () => (await requestPage(listed, true))?.newest ?? null,
  );
  return settled && { cells: settled, rest: rest.from < rest.to ? rest : null };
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
        `Listing ${describeBucket(bucket)} timed out, because a thread of this node is unresponsive. See health().`,
      );
  }
  return null;
}

function pagesIn({ pages }: MemberPages): KeysPage[] {
  return pages.flatMap(([, page]) => (page === null ? [] : [page]));
}

function hasQuorumOfReplies(replies: MemberPages | null): boolean {
  return replies !== null && pagesIn(replies).length + replies.indexingCount >= quorumSize(replies.config.size);
}

/**
 * Requests a page until a quorum answers. It retries while enough members are connected, as a read does, because
 * members briefly stop voting after each membership change.
 */
async function requestFromQuorum(
  { env }: Scheduler,
  awaitsQuorum: () => boolean,
  requestAll: () => Promise<MemberPages | null>,
): Promise<MemberPages | null> {
  const deadlineMs = env.now() + QUORUM_WAIT_MS;
  for (let waitMs = RETRY_MS_MIN; ; waitMs = Math.min(2 * waitMs, RETRY_MS_MAX)) {
    const replies = await requestAll();
    if (hasQuorumOfReplies(replies)) return replies;
    const isConnected =
      replies !== null &&
      pagesIn(replies).length + replies.indexingCount + replies.nonVotingCount >= quorumSize(replies.config.size);
    if (!(isConnected || awaitsQuorum()) || env.now() >= deadlineMs) return null;
    await new Promise<void>((resolve) => env.setTimer(waitMs, resolve));
  }
}

/** The newest cells up to the bound `next`, in the order of the listing, merged from the pages of at least a quorum. */
interface MergedPage {
  readonly newest: NewestCells;
  readonly next: SortKey;
}

/**
 * Merges the members' pages, up to the end of the one that ends first. Beyond that end, a key that this member holds
 * would count as absent there, and an acknowledged write could be missed.
 */
function mergePages(
  replies: MemberPages,
  request: DirectedRange & { readonly limit: number },
  isRetry: boolean,
): MergedPage {
  const pages = pagesIn(replies);
  const { limit, isReverse } = request;
  const compare = listingOrder(isReverse);
  const end = pages.map(({ next }) => next).reduce((a, b) => (compare(a, b) < 0 ? a : b));
  const [{ from, to }] = splitRange(request, end);
  const found: { readonly sortKey: SortKey; readonly cell: NewestCells[number] }[] = [];
  for (const [key, held] of joinTables(pages.map(({ entries }) => entries))) {
    if (held === null || key === PROBE_KEY) continue;
    const [sortKey, newest] = [sortKeyOf(key), choice(held)];
    if (newest === null || sortKey < from || sortKey >= to) continue;
    const disputedAt = isDisputed(newest, held, replies.config, isRetry) ? newest.acceptedAt : null;
    const keepsValue = newest.cell.value === null || isReadable(newest, held, replies.config);
    found.push({ sortKey, cell: [key, keepsValue ? newest.cell : headOf(newest.cell), disputedAt] });
  }
  found.sort((a, b) => compare(a.sortKey, b.sortKey));
  const omitted = found[limit];
  const next = omitted === undefined ? end : boundBefore(omitted.sortKey, isReverse);
  return { newest: found.slice(0, limit).map(({ cell }) => cell), next };
}

/** Each member's entry for a key, or null for a member that does not answer. Null if the members are unknown. */
export async function collectInstance(
  at: Scheduler,
  bucket: string,
  key: Key,
): Promise<Map<NodeName, Entry | null | undefined> | null> {
  const replies = await requestFromMembers(at, bucket, { kind: 'entry', key }, true);
  if (replies === null) return null;
  return new Map(replies.pages.map(([name, page]) => [name, page === null ? null : page.entries[0]?.[1]]));
}

/**
 * Whether a quorum reports `change` as the newest change of the key. Unlike a read, this transfers no value. False is
 * inconclusive, and the caller must then read the key.
 */
export async function isUnchanged(at: Scheduler, bucket: string, key: Key, change: Ballot): Promise<boolean> {
  const replies = await requestFromMembers(at, bucket, { kind: 'entry', key });
  if (replies === null) return false;
  const cells = replies.pages.map(([, page]) => page?.entries[0]?.[1].cell);
  const same = cells.filter((cell) => cell?.live === true && sameBallot(newestChange(cell), change));
  return same.length >= quorumSize(replies.config.size);
}

/** A member's page. It is null if the member is not connected, does not answer, does not vote or is indexing. */
type MemberPage = readonly [NodeName, KeysPage | null];

interface MemberPages {
  readonly config: Config;
  readonly pages: readonly MemberPage[];
  /** The number of members that replied that they do not vote. */
  readonly nonVotingCount: number;
  /** The number of members that replied that their index is not ready. */
  readonly indexingCount: number;
}

/**
 * Requests a page from all connected members. It waits for a quorum of voters, or with `waitsForAll` for all members.
 */
async function requestFromMembers(
  at: Scheduler,
  bucket: string,
  request: KeysRequest,
  waitsForAll = false,
): Promise<MemberPages | null> {
  const proposer = nameAtom(proposerName(bucket));
  const view = await tryCall(at, (self) => ProposerServer.call(proposer, { kind: 'view' }, { self }));
  const config = view?.config;
  if (!view || config == null) return null;
  const call = waitsForAll ? request : { ...request, epoch: config.epoch };
  const range = request.kind === 'page' ? request : ALL_KEYS;
  let [nonVotingCount, indexingCount] = [0, 0];
  const requestFromMember = async (member: Member): Promise<MemberPage> => {
    const { name } = member;
    if (!view.present.some((p) => sameMember(p, member))) return [name, null];
    const acceptor = tuple2(nameAtom(acceptorName(bucket)), nameAtom(name));
    const answer = await tryCall(at, async (self) => {
      const timeoutMs = name === self.node ? LOCAL_PAGE_TIMEOUT_MS : PAGE_TIMEOUT_MS;
      const page = await AcceptorServer.call(acceptor, call, { self, timeoutMs });
      if (page === null) nonVotingCount += 1;
      if (page === INDEXING) indexingCount += 1;
      return page === INDEXING ? null : page;
    });
    return [name, answer === null ? null : readPageOrNull(at, bucket, name, () => readKeysPage(answer, range))];
  };
  const enough = waitsForAll ? Infinity : quorumSize(config.size);
  const pages = await allOrEnough(at, config.members.map(requestFromMember), enough);
  return { config, pages, nonVotingCount, indexingCount };
}

/** Treats a malformed page as no answer, because the other members may still form a quorum. */
function readPageOrNull(at: Scheduler, bucket: string, member: NodeName, read: () => KeysPage): KeysPage | null {
  try {
    return read();
  } catch (error) {
    logStoreError(
      at,
      'bucket_error',
      `${bucketAsSubject(bucket)} ignored a malformed key listing from ${member}: ${messageOf(error)}`,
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

/** The most concurrent requests per queue. */
export const CONCURRENT_LISTINGS_MAX = 256;

interface ListingQueue {
  count: number;
  /** The number of requests that were answered. */
  served: number;
  readonly waiting: Fifo<() => void>;
}

const listingQueues: WeakMap<Scheduler, Map<string, ListingQueue>> = new WeakMap();

/**
 * Limits the concurrent listing requests of a thread, with one queue per `name`. Most of a burst of thousands would
 * otherwise time out in the members' mailboxes. A request that gets no answer while others do is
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
