/**
 * A member's side of a key listing: it produces pages of its entries without their values. See list-keys.ts for the
 * caller's side.
 */
import type { Env } from '../../runtime/index.ts';
import { afterTurn } from '../../runtime/internal.ts';
import { sameBallot } from '../paxos/ballot.ts';
import type { Cell, Config, Holding, Key, KeyedEntry } from '../paxos/messages.ts';
import { knownChosen, quorumSize, type Choice } from '../paxos/quorum.ts';
import { readEntries, writeEntry } from '../storage/entry-fields.ts';
import { fieldsOf, malformed, readAll, readCount, writeCount } from '../storage/fields.ts';
import { bodyOf, commonPart, selectsOf, type Selector } from '../selector.ts';
import { assertEntry } from '../storage/storable.ts';

/** The entries of one or more whole shards. `next` is the first shard of the next page. */
export interface KeysPage {
  readonly next: number;
  readonly entries: readonly KeyedEntry[];
}

/** Encodes the entries of the selected keys without their values, or those of all keys if `selector` is null. */
export function writeKeysPage({ next, entries }: KeysPage, selector: Selector | null): Uint8Array {
  const selects = selector === null ? null : selectsOf(selector);
  return fieldsOf((writer) => {
    writeCount(writer, next);
    for (const [key, entry] of entries) {
      const { promised, acceptedAt, fast, cell, chosen, acceptedEpoch, lowWaterBefore } = entry;
      if (cell === null || selects?.(key) === false) continue;
      writeEntry(writer, key, {
        promised,
        acceptedAt,
        fast,
        cell: withoutValue(cell),
        chosen,
        acceptedEpoch,
        lowWaterBefore,
      });
    }
  });
}

/**
 * Whether the members' entries leave it open if the key exists. There are three cases:
 *
 * - The newest acceptance is not known to be chosen, so it may never be.
 * - A chosen value is held by fewer than a quorum. It may have been deleted before the listing began, and purged by the
 *   members that answered later (see `paxos/read.ts`). That is ruled out if a second request (`isRetry`) sees it again.
 * - The newest acceptance is a tombstone that no member reports as chosen. Counting acceptances is not enough here,
 *   because members list entries that they have not synced yet.
 */
export function isDisputed(newest: Choice, held: readonly Holding[], config: Config, isRetry: boolean): boolean {
  if (!newest.cell.live && !held.some((one) => one.chosen && sameBallot(one.acceptedAt, newest.acceptedAt)))
    return true;
  const alike = held.filter(({ cell }) => (cell?.live === true) === newest.cell.live).length;
  if (alike === held.length && !newest.fast) return false;
  return !knownChosen(newest, held, config) || (!isRetry && alike < quorumSize(config.size));
}

/** The most entries processed per event loop turn. A page of a large table has thousands. */
export const ENTRIES_PER_TURN = 500;

/** Collects a page from `KeyTable.from`, yielding to the event loop in between. */
export async function gatherKeysPage(walk: Iterator<KeyedEntry, number>, env: Env): Promise<KeysPage> {
  const entries: KeyedEntry[] = [];
  for (let step = walk.next(); ; step = walk.next()) {
    if (step.done === true) return { next: step.value, entries };
    if (entries.push(step.value) % ENTRIES_PER_TURN === 0) await afterTurn(env);
  }
}

/** How long a caller waits for a page from a remote member. */
export const PAGE_TIMEOUT_MS = 2000;
/** The size limit for all queued requests. Further requests are dropped, which their callers treat as a lost reply. */
const WAITING_BYTES_MAX = 2 ** 25;
/** An upper estimate of the memory that a queued request takes. */
const REQUEST_BYTES = 2048;
const TURN_MS = 2;

interface QueuedRequest {
  readonly selector: Selector | null;
  readonly atMs: number;
  readonly answer: (page: Uint8Array) => void;
}

/**
 * Serves page requests one page at a time, because many concurrent scans would fill the heap. All waiting requests for
 * a page share one scan, which matters because every prefix watch polls. Requests whose callers have timed out are
 * skipped.
 */
export class Lister {
  readonly #env: Env;
  readonly #gather: (from: number) => Promise<KeysPage>;
  readonly #waiting: Map<number, QueuedRequest[]> = new Map();
  #bytes = 0;
  #isBusy = false;
  /** The time at which the lister last resumed after yielding to the event loop. */
  #resumedAtMs = 0;

  constructor(env: Env, gather: (from: number) => Promise<KeysPage>) {
    this.#env = env;
    this.#gather = gather;
  }

  /** Queues a request for the page that starts at the shard `from`. Rejects if `gather` or any `answer` throws. */
  async request(from: number, prefix: Key | null, answer: QueuedRequest['answer']): Promise<void> {
    const selector = prefix === null ? null : ({ kind: 'prefix', prefix } as const);
    if (this.#bytes + bytesOf(selector) > WAITING_BYTES_MAX) return;
    this.#bytes += bytesOf(selector);
    const requests = this.#waiting.get(from) ?? [];
    requests.push({ selector, atMs: this.#env.now(), answer });
    this.#waiting.set(from, requests);
    if (this.#isBusy) return;
    this.#isBusy = true;
    // The iteration also visits the entries that are added to the Map meanwhile.
    for (const [next, all] of this.#waiting) {
      this.#waiting.delete(next);
      await this.#serve(next, all);
    }
    this.#isBusy = false;
  }

  async #serve(from: number, requests: readonly QueuedRequest[]): Promise<void> {
    const env = this.#env;
    let narrow: Narrow | null = null;
    for (const { selector, atMs, answer } of requests) {
      if (env.now() - atMs < PAGE_TIMEOUT_MS) {
        narrow ??= narrowing(await this.#gather(from), requests.length);
        answer(writeKeysPage(narrow(selector), selector));
      }
      this.#bytes -= bytesOf(selector);
      if (env.now() - this.#resumedAtMs < TURN_MS) continue;
      await afterTurn(env);
      this.#resumedAtMs = env.now();
    }
  }
}

/** Returns a subset of a page that contains at least the selected keys. */
type Narrow = (selector: Selector | null) => KeysPage;

/** From this number of requests on, sorting the page once is cheaper than scanning it for each request. */
const SORT_REQUESTS_MIN = 16;

function narrowing(page: KeysPage, requestCount: number): Narrow {
  if (requestCount < SORT_REQUESTS_MIN) return () => page;
  const sorted = page.entries.map((entry) => ({ body: bodyOf(entry[0]), entry }));
  sorted.sort((a, b) => (a.body < b.body ? -1 : 1));
  return (selector) => {
    const start = selector === null ? '' : commonPart(selector);
    let low = 0;
    for (let high = sorted.length; low < high;) {
      const middle = (low + high) >>> 1;
      if ((sorted[middle]?.body ?? '') < start) low = middle + 1;
      else high = middle;
    }
    let end = low;
    while (sorted[end]?.body.startsWith(start) === true) end += 1;
    return { next: page.next, entries: sorted.slice(low, end).map(({ entry }) => entry) };
  };
}

function bytesOf(selector: Selector | null): number {
  return REQUEST_BYTES + (selector?.kind === 'prefix' ? selector.prefix.length : 0);
}

/** A cell without its value, lifetime and older history. The fields are listed because spreads are slow on Node 20. */
export function withoutValue({ live, once, created, history, historyCut, fencing }: Cell): Cell {
  const head = { live, once, value: null, created, bind: null, history: history.slice(0, 1), historyCut };
  return fencing === undefined ? head : { ...head, fencing };
}

/**
 * Decodes a page that was requested with `from` and `selector`.
 *
 * @throws `bad_frame` if the page is malformed or does not match the request
 */
export function readKeysPage(bytes: unknown, from = 0, selector: Selector | null = null): KeysPage {
  const page = readAll(bytes, (reader) => ({ next: readCount(reader), entries: readEntries(reader) }));
  if (page.next <= from) throw malformed('the key listing cursor did not advance');
  const selects = selector === null ? null : selectsOf(selector);
  for (const entry of page.entries) {
    assertEntry(entry);
    if (selects?.(entry[0]) === false) throw malformed('a key listing contains a key that was not requested');
  }
  return page;
}
