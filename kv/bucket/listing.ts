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
import { bodyOf, commonPart, selectsOf, type Selector } from '../common/selector.ts';
import { assertEntry } from '../storage/storable.ts';

/** The entries of one or more whole shards. `next` is the first shard of the next page. */
export interface KeysPart {
  readonly next: number;
  readonly entries: readonly KeyedEntry[];
}

/** Encodes the entries of the selected keys without their values, or those of all keys if `selector` is null. */
export function writePart({ next, entries }: KeysPart, selector: Selector | null): Uint8Array {
  const selects = selector === null ? null : selectsOf(selector);
  return fieldsOf((writer) => {
    writeCount(writer, next);
    for (const [key, entry] of entries) {
      const { promised, acceptedAt, fast, cell, chosen, acceptedEpoch, floorBefore } = entry;
      if (cell === null || selects?.(key) === false) continue;
      writeEntry(writer, key, { promised, acceptedAt, fast, cell: headOf(cell), chosen, acceptedEpoch, floorBefore });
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
export function isDisputed(newest: Choice, held: readonly Holding[], config: Config, isAgain: boolean): boolean {
  if (!newest.cell.live && !held.some((one) => one.chosen && sameBallot(one.acceptedAt, newest.acceptedAt)))
    return true;
  const alike = held.filter(({ cell }) => (cell?.live === true) === newest.cell.live).length;
  if (alike === held.length && !newest.fast) return false;
  return !knownChosen(newest, held, config) || (!isAgain && alike < quorumSize(config.size));
}

/** The most entries processed per event loop turn. A page of a large table has thousands. */
export const ENTRIES_A_TURN = 500;

/** Collects a page from `KeyTable.from`, yielding to the event loop in between. */
export async function gatherPart(walk: Iterator<KeyedEntry, number>, env: Env): Promise<KeysPart> {
  const entries: KeyedEntry[] = [];
  for (let step = walk.next(); ; step = walk.next()) {
    if (step.done === true) return { next: step.value, entries };
    if (entries.push(step.value) % ENTRIES_A_TURN === 0) await afterTurn(env);
  }
}

/** How long a caller waits for a page from a remote member. */
export const PART_MS = 2000;
/** The size limit for all queued requests. Further requests are dropped, which their callers treat as a lost reply. */
const WAITING_BYTES_MAX = 2 ** 25;
/** An upper estimate of the memory that a queued request takes. */
const ASKER_BYTES = 2048;
const TURN_MS = 2;

interface Wish {
  readonly selector: Selector | null;
  readonly atMs: number;
  readonly answer: (part: Uint8Array) => void;
}

/**
 * Serves page requests one page at a time, because many concurrent scans would fill the heap. All waiting requests for
 * a page share one scan, which matters because every prefix watch polls. Requests whose callers have timed out are
 * skipped.
 */
export class Lister {
  readonly #env: Env;
  readonly #gather: (from: number) => Promise<KeysPart>;
  readonly #waiting: Map<number, Wish[]> = new Map();
  #bytes = 0;
  #isBusy = false;
  /** The time at which the lister last resumed after yielding to the event loop. */
  #turnMs = 0;

  constructor(env: Env, gather: (from: number) => Promise<KeysPart>) {
    this.#env = env;
    this.#gather = gather;
  }

  /** Queues a request for the page that starts at the shard `from`. Rejects if `gather` or any `answer` throws. */
  async ask(from: number, prefix: Key | null, answer: Wish['answer']): Promise<void> {
    const selector = prefix === null ? null : ({ kind: 'prefix', prefix } as const);
    if (this.#bytes + bytesOf(selector) > WAITING_BYTES_MAX) return;
    this.#bytes += bytesOf(selector);
    const wishes = this.#waiting.get(from) ?? [];
    wishes.push({ selector, atMs: this.#env.now(), answer });
    this.#waiting.set(from, wishes);
    if (this.#isBusy) return;
    this.#isBusy = true;
    // The iteration also visits the entries that are added to the Map meanwhile.
    for (const [next, all] of this.#waiting) {
      this.#waiting.delete(next);
      await this.#serve(next, all);
    }
    this.#isBusy = false;
  }

  async #serve(from: number, wishes: readonly Wish[]): Promise<void> {
    const env = this.#env;
    let narrow: Narrow | null = null;
    for (const { selector, atMs, answer } of wishes) {
      if (env.now() - atMs < PART_MS) {
        narrow ??= narrowing(await this.#gather(from), wishes.length);
        answer(writePart(narrow(selector), selector));
      }
      this.#bytes -= bytesOf(selector);
      if (env.now() - this.#turnMs < TURN_MS) continue;
      await afterTurn(env);
      this.#turnMs = env.now();
    }
  }
}

/** Returns a subset of a page that contains at least the selected keys. */
type Narrow = (selector: Selector | null) => KeysPart;

/** From this number of requests on, sorting the page once is cheaper than scanning it for each request. */
const SORTED_FROM = 16;

function narrowing(part: KeysPart, askers: number): Narrow {
  if (askers < SORTED_FROM) return () => part;
  const sorted = part.entries.map((entry) => ({ body: bodyOf(entry[0]), entry }));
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
    return { next: part.next, entries: sorted.slice(low, end).map(({ entry }) => entry) };
  };
}

function bytesOf(selector: Selector | null): number {
  return ASKER_BYTES + (selector?.kind === 'prefix' ? selector.prefix.length : 0);
}

/** A cell without its value, lifetime and older history. The fields are listed because spreads are slow on Node 20. */
export function headOf({ live, once, created, history, historyCut, guard }: Cell): Cell {
  const head = { live, once, value: null, created, bind: null, history: history.slice(0, 1), historyCut };
  return guard === undefined ? head : { ...head, guard };
}

/**
 * Decodes a page that was requested with `from` and `selector`.
 *
 * @throws `bad_frame` if the page is malformed or does not match the request
 */
export function readPart(bytes: unknown, from = 0, selector: Selector | null = null): KeysPart {
  const part = readAll(bytes, (reader) => ({ next: readCount(reader), entries: readEntries(reader) }));
  if (part.next <= from) throw malformed('the key listing cursor did not advance');
  const selects = selector === null ? null : selectsOf(selector);
  for (const entry of part.entries) {
    assertEntry(entry);
    if (selects?.(entry[0]) === false) throw malformed('a key listing contains a key that was not requested');
  }
  return part;
}
