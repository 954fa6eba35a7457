/**
 * Lists the keys of a bucket. Each page is requested from all connected members, and the pages of a quorum are merged.
 * listing-pages.ts is the member's side of this exchange, and disputes.ts resolves the keys on which members disagree.
 */
import type { TimerHandle } from '../../runtime/index.ts';
import { Fifo, messageOf, nameAtom, tuple2, type Scheduler } from '../../runtime/internal.ts';
import { tryCall } from '../common/processes.ts';
import { StoreError, unlessUnreadable } from '../errors.ts';
import { KeyMap } from '../key-map.ts';
import { decodeKey } from '../key.ts';
import { sameBallot } from '../paxos/ballot.ts';
import { newestChange } from '../paxos/change.ts';
import { joined } from '../paxos/entries.ts';
import type { Ballot, Cell, Config, Entry, Key, Member, NodeName } from '../paxos/messages.ts';
import { choice, quorumSize, sameMember } from '../paxos/quorum.ts';
import { acceptorName, proposerName } from '../common/bucket-names.ts';
import { tellTrouble } from '../common/cast.ts';
import { shardAt, SHARDS } from '../storage/keys/shards.ts';
import { AcceptorServer } from './acceptor/acceptor-server.ts';
import { settleDisputes, type Cells, type Newest } from './disputes.ts';
import { isExternal, streamPages } from './external.ts';
import { isDisputed, PART_MS, readPart, type KeysPart } from './listing.ts';
import { ProposerServer, askReadiness } from './proposer/proposer-server.ts';
import type { Selector } from '../common/selector.ts';

const VOTES_MS = 10_000;
/**
 * Remote members time out sooner than this. A request that takes longer shows that a thread of this node was blocked,
 * so its failure does not mean that the quorum is lost.
 */
const STALLED_MS = PART_MS + 500;
const OWN_PART_MS = STALLED_MS + 100;
const STALLS_MS_MAX = 30_000;
const SLOWEST_MS = 100;
const AGAIN_MS_MIN = 5;
const AGAIN_MS_MAX = 500;

export interface Asker {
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
  asker: Asker,
): AsyncGenerator<unknown[] | null> {
  for await (const cells of streamCells(at, bucket, selector, asker)) {
    if (cells === null) return yield null;
    yield cells.filter(([, cell]) => cell.live).map(([key]) => decodeKey(key));
  }
}

/** Collects all pages of `streamCells` into one map. Resolves to null without a quorum. */
export async function collectCells(
  at: Scheduler,
  bucket: string,
  selector: Selector | null,
  asker: Asker = {},
): Promise<Map<Key, Cell> | null> {
  const all = new KeyMap<Cell>();
  for await (const cells of streamCells(at, bucket, selector, asker)) {
    if (cells === null) return null;
    for (const [key, cell] of cells) all.set(key, cell);
  }
  return all;
}

/** One page, merged from the pages of at least a quorum. */
interface Told {
  readonly newest: Newest;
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
  asker: Asker,
): AsyncGenerator<Cells | null> {
  const state = await despiteStalls(at, bucket, asker, () => askReadiness(at, bucket), Boolean);
  if (state === null) return yield null;
  if (isExternal(at)) return yield* streamPages(at, bucket, selector);
  for (let from = 0; from < SHARDS;) {
    const request = (): Promise<Asked | null> =>
      despiteStalls(at, bucket, asker, () => askMembers(at, bucket, selector, from), isByQuorum);
    const askPart = (isAgain: boolean): Promise<Told | null> =>
      askQuorum(
        at,
        isAgain,
        () => state.awaitsQuorum && asker.signal?.aborted !== true,
        () => limitListings(at, `members of ${bucket}`, request, asker.onWait, isByQuorum),
      );
    const told = await askPart(false);
    if (told === null) return yield null;
    const cells = await settleDisputes(at, bucket, told.newest, async () => (await askPart(true))?.newest ?? null);
    if (cells === null) return yield null;
    yield cells;
    from = told.next;
  }
}
/** Repeats a request that failed only because a thread of this node was blocked. @throws `timeout` */

async function despiteStalls<T>(
  { env }: Scheduler,
  bucket: string,
  { signal, onWait, stallsMsMax = STALLS_MS_MAX }: Asker,
  request: () => Promise<T | null>,
  isAnswer: (seen: T | null) => boolean,
): Promise<T | null> {
  const untilMs = env.now() + stallsMsMax;
  while (signal?.aborted !== true) {
    const sinceMs = env.now();
    const seen = await request();
    if (isAnswer(seen) || env.now() - sinceMs < STALLED_MS) return seen;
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

function isByQuorum(asked: Asked | null): boolean {
  return asked !== null && asked.parts.filter(([, part]) => part !== null).length >= quorumSize(asked.config.size);
}

/**
 * Requests a page until a quorum answers. It retries while enough members are connected, as a read does, because
 * members briefly stop voting after each membership change.
 */
async function askQuorum(
  { env }: Scheduler,
  isAgain: boolean,
  awaitsQuorum: () => boolean,
  askAll: () => Promise<Asked | null>,
): Promise<Told | null> {
  const deadlineMs = env.now() + VOTES_MS;
  for (let waitMs = AGAIN_MS_MIN; ; waitMs = Math.min(2 * waitMs, AGAIN_MS_MAX)) {
    const asked = await askAll();
    const parts = asked?.parts.flatMap(([, part]) => (part === null ? [] : [part])) ?? [];
    if (asked !== null && isByQuorum(asked)) return joinParts(parts, asked.config, isAgain);
    const isConnected = asked !== null && parts.length + asked.idleCount >= quorumSize(asked.config.size);
    if (!(isConnected || awaitsQuorum()) || env.now() >= deadlineMs) return null;
    await new Promise<void>((resolve) => env.setTimer(waitMs, resolve));
  }
}

/** Merges the members' pages. They may end at different shards, so only the shards that all of them cover are used. */
function joinParts(parts: readonly KeysPart[], config: Config, isAgain: boolean): Told {
  const next = Math.min(...parts.map((part) => part.next));
  const found: Newest = [];
  for (const [key, held] of joined(parts.map(({ entries }) => entries))) {
    if (held === null || shardAt(key) >= next) continue;
    const newest = choice(held);
    if (newest !== null)
      found.push([key, newest.cell, isDisputed(newest, held, config, isAgain) ? newest.acceptedAt : null]);
  }
  return { newest: found, next };
}

/** Each member's entry for a key, or null for a member that does not answer. Null if the members are unknown. */
export async function collectInstance(
  at: Scheduler,
  bucket: string,
  key: Key,
): Promise<Map<NodeName, Entry | null | undefined> | null> {
  const asked = await askMembers(at, bucket, { kind: 'key', key }, 0, true);
  if (asked === null) return null;
  return new Map(asked.parts.map(([name, part]) => [name, part === null ? null : part.entries[0]?.[1]]));
}

/**
 * Whether a quorum reports `change` as the newest change of the key. Unlike a read, this transfers no value. False is
 * inconclusive, and the caller must then read the key.
 */
export async function isUnchanged(at: Scheduler, bucket: string, key: Key, change: Ballot): Promise<boolean> {
  const asked = await askMembers(at, bucket, { kind: 'key', key }, 0);
  if (asked === null) return false;
  const cells = asked.parts.map(([, part]) => part?.entries[0]?.[1].cell);
  const same = cells.filter((cell) => cell?.live === true && sameBallot(newestChange(cell), change));
  return same.length >= quorumSize(asked.config.size);
}

/** A member's page. It is null if the member is not connected, does not answer or does not vote. */
type Said = readonly [NodeName, KeysPart | null];

interface Asked {
  readonly config: Config;
  readonly parts: readonly Said[];
  /** The number of members that replied that they do not vote. */
  readonly idleCount: number;
}

/**
 * Requests a page from all connected members. It waits for a quorum of voters, or with `waitsForAll` for all members.
 */
async function askMembers(
  at: Scheduler,
  bucket: string,
  selector: Selector | null,
  from: number,
  isOfAll = false,
): Promise<Asked | null> {
  const proposer = nameAtom(proposerName(bucket));
  const view = await tryCall(at, (self) => ProposerServer.call(proposer, { kind: 'view' }, { self }));
  const config = view?.config;
  if (!view || config == null) return null;
  let idleCount = 0;
  const askMember = async (member: Member): Promise<Said> => {
    const { name } = member;
    if (!view.present.some((p) => sameMember(p, member))) return [name, null];
    const acceptor = tuple2(nameAtom(acceptorName(bucket)), nameAtom(name));
    const answer = await tryCall(at, async (self) => {
      const wish = { kind: 'keys', selector, from, ...(isOfAll ? {} : { epoch: config.epoch }) } as const;
      const timeoutMs = name === self.node ? OWN_PART_MS : PART_MS;
      const part = await AcceptorServer.call(acceptor, wish, { self, timeoutMs });
      if (part === null) idleCount += 1;
      return part;
    });
    return [name, answer === null ? null : partOrNone(at, bucket, name, () => readPart(answer, from, selector))];
  };
  const enough = isOfAll ? Infinity : quorumSize(config.size);
  const parts = await allOrEnough(at, config.members.map(askMember), enough);
  return { config, parts, idleCount };
}

/** Treats a malformed page as no answer, because the other members may still form a quorum. */
function partOrNone(at: Scheduler, bucket: string, member: NodeName, read: () => KeysPart): KeysPart | null {
  try {
    return read();
  } catch (error) {
    tellTrouble(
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
function allOrEnough({ env }: Scheduler, asked: readonly Promise<Said>[], enough: number): Promise<readonly Said[]> {
  return new Promise((resolve, reject) => {
    const said: Said[] = [];
    let timer: TimerHandle | undefined;
    const note = (one: Said): Said => {
      if (one[1] !== null && said.push(one) === enough) timer = env.setTimer(SLOWEST_MS, () => resolve([...said]));
      return one;
    };
    Promise.all(asked.map((one) => one.then(note)))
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
  isAnswer: (seen: T) => boolean = (seen) => seen !== null,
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
      const seen = await request();
      if (isAnswer(seen)) queue.served += 1;
      if (isAnswer(seen) || queue.served === served) return seen;
      onWait?.();
    }
  } finally {
    if (--queue.count >= CONCURRENT_LISTINGS_MAX) queue.waiting.shift()?.();
    else if (queue.count === 0) queues.delete(name);
  }
}
