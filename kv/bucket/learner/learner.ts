/**
 * Distributes the values that this node's acceptor knows to be chosen to the feeds of watchers.
 *
 * Invariants:
 * - The changes of a key are sent in ballot order.
 * - A slow watcher costs bounded memory. Entries above the limit are dropped, and the watcher receives a gap.
 *
 * Of several quick changes, only the newest may become known as chosen. So the learner keeps the cells that were
 * proposed to the acceptor. Those that appear in the history of a chosen cell were chosen too, and are sent before it.
 * If such a cell never reached this node, the watcher detects the gap from the history.
 */
import type { Atom, Env } from '../../../runtime/index.ts';
import { addTo, Fifo, removeFrom } from '../../../runtime/internal.ts';
import { KeyMap } from '../../key-map.ts';
import { valueBytes } from '../../key.ts';
import { isLower, sameBallot, ZERO } from '../../paxos/ballot.ts';
import { historyOf, newestChange } from '../../paxos/change.ts';
import type { Ballot, Cell, Key, RegisterRequest } from '../../paxos/messages.ts';
import { PrefixIndex, selectsOf, type Selector, type Selects } from '../../selector.ts';
import { SendQueues, type Drained } from './send-queues.ts';

/** The reason why a watch may have missed changes. */
export type GapReason =
  /**
   * The acceptor or learner behind the watch restarted or finished a state transfer, or the watch moved to another
   * node's learner.
   */
  | 'restarted'
  /** The reader did not keep up with the changes. */
  | 'overflow'
  /** The notification of a change did not reach this node. */
  | 'missed'
  /** The key was deleted and its tombstone was purged before this node learned of the deletion. */
  | 'forgotten';

export type FeedEntry =
  /** `cell` is null if the key was purged. */
  | { readonly kind: 'cell'; readonly key: Key; readonly cell: Cell | null }
  | { readonly kind: 'gap'; readonly reason: GapReason };

/** The proposed cells of a watched key that are not known to be chosen. `last` is the newest change that was sent. */
interface ProposedCells {
  last: Ballot;
  cells: Cell[];
}

/** The most proposed cells kept per key. This equals the length of a cell's history. */
const PROPOSED_CELLS_MAX = 16;
const KEYS_MAX = 10_000;
/** A feed with fewer pending bytes sends them at once, and bypasses the send queues. */
const QUEUED_BYTES_MIN = 4096;
/** A message ends with the first entry that reaches this size. */
const MESSAGE_BYTES = 1 << 19;
/** The most bytes, sent or pending, that a watcher has not acknowledged. */
export const UNREAD_BYTES_MAX: number = 64 << 20;
/** The assumed overhead of an entry, in addition to its key and value. */
const ENTRY_BYTES = 256;
/** The size limit for proposed cells. It is needed because no later change displaces the cell of a put that lost. */
const PROPOSED_BYTES_MAX = 16 << 20;

function sizeOf(cell: Cell | null): number {
  return ENTRY_BYTES + valueBytes(cell);
}

function bytesOf(entry: FeedEntry): number {
  return entry.kind === 'gap' ? 0 : entry.key.length + sizeOf(entry.cell);
}

/** The entries for one watcher, with credit-based flow control. */
export class Feed {
  readonly selector: Selector;
  readonly selects: Selects;
  /** The watcher's node, or null if that is this node. */
  readonly node: Atom | null;
  /** The size of the entries that have not been sent. */
  bytes = 0;
  readonly #send: (list: readonly FeedEntry[]) => void;
  readonly #list: FeedEntry[] = [];
  #credit: number;
  /** The size of each message that has not been acknowledged. */
  readonly #sent: Fifo<number> = new Fifo();
  #sentBytes = 0;
  #gap: GapReason | null = null;

  constructor(
    selector: Selector,
    credit: number,
    send: (list: readonly FeedEntry[]) => void,
    node: Atom | null = null,
  ) {
    this.node = node;
    this.selector = selector;
    this.selects = selectsOf(selector);
    this.#credit = credit;
    this.#send = send;
  }

  get #hasCapacity(): boolean {
    return this.#credit > 0 && this.bytes + this.#sentBytes < UNREAD_BYTES_MAX;
  }

  push(entry: FeedEntry): void {
    if (!this.#hasCapacity) this.#gap = 'overflow';
    if (this.#gap !== null) return;
    this.#credit -= 1;
    this.#list.push(entry);
    this.bytes += bytesOf(entry);
  }

  gap(reason: GapReason): void {
    this.#gap ??= reason;
  }

  /** Handles the acknowledgment of one message with `count` entries. */
  acknowledge(count: number): void {
    this.#credit += count;
    this.#sentBytes -= this.#sent.shift() ?? 0;
  }

  /** Sends one message. */
  flush(): void {
    let [count, bytes] = [0, 0];
    while (count < this.#list.length && bytes < MESSAGE_BYTES) bytes += bytesOf(this.#list[count++] as FeedEntry);
    this.bytes -= bytes;
    this.#sentBytes += bytes;
    const list = this.#list.splice(0, count);
    if (this.#gap !== null && this.#hasCapacity && this.#list.length === 0) {
      this.#credit -= 1;
      list.push({ kind: 'gap', reason: this.#gap });
      this.#gap = null;
    }
    if (list.length === 0) return;
    this.#sent.push(bytes);
    this.#send(list);
  }
}

export class Learner {
  readonly #env: Env;
  readonly #feeds: Set<Feed> = new Set();
  readonly #byKey: Map<Key, Set<Feed>> = new KeyMap();
  readonly #byPrefix: PrefixIndex<Feed> = new PrefixIndex();
  readonly #proposed: Map<Key, ProposedCells> = new KeyMap();
  readonly #due: Set<Feed> = new Set();
  readonly #sendQueues: SendQueues;
  /** In Postgres and Redis mode, this asks the backend for the changes that a feed selects. */
  #follow: ((selector: Selector) => () => void) | null = null;
  readonly #unfollow: WeakMap<Feed, () => void> = new WeakMap();
  /** The size of the cells that were added since the last eviction. */
  #addedBytes = 0;

  constructor(env: Env, drained?: Drained) {
    this.#sendQueues = new SendQueues(env, drained);
    this.#env = env;
  }

  get isWatched(): boolean {
    return this.#feeds.size > 0;
  }

  followWith(follow: (selector: Selector) => () => void): void {
    this.#follow = follow;
    for (const feed of this.#feeds) this.#unfollow.set(feed, follow(feed.selector));
  }

  add(feed: Feed): void {
    this.#feeds.add(feed);
    if (this.#follow !== null) this.#unfollow.set(feed, this.#follow(feed.selector));
    if (feed.selector.kind === 'key') addTo(this.#byKey, feed.selector.key, feed);
    else this.#byPrefix.add(feed.selector, feed);
  }

  delete(feed: Feed): void {
    this.#feeds.delete(feed);
    this.#unfollow.get(feed)?.();
    if (feed.selector.kind === 'key') removeFrom(this.#byKey, feed.selector.key, feed);
    else this.#byPrefix.delete(feed.selector, feed);
    this.#due.delete(feed);
    this.#sendQueues.delete(feed);
    if (this.#feeds.size === 0) this.#proposed.clear();
  }

  /** Keeps the cell of a request to the acceptor. The cell may be chosen even if this acceptor refuses it. */
  onProposed(message: RegisterRequest): void {
    if (message.kind === 'accept') this.#keep(message.key, message.cell);
    else if (message.kind === 'prepare' && message.fast !== null) this.#keep(message.key, message.fast);
  }

  onChosen(key: Key, cell: Cell): void {
    if (this.#feeds.size === 0) return;
    const feeds = this.#feedsOf(key);
    if (feeds.length === 0) return;
    for (const one of this.#lineageOf(key, cell)) this.#push(feeds, { kind: 'cell', key, cell: one });
  }

  onPurged(key: Key): void {
    if (this.#feeds.size === 0) return;
    this.#proposed.delete(key);
    this.#push(this.#feedsOf(key), { kind: 'cell', key, cell: null });
  }

  #push(feeds: readonly Feed[], entry: FeedEntry): void {
    // A feed with pending bytes is already scheduled for a flush or waits in a send queue.
    for (const feed of feeds) (feed.bytes > 0 ? feed : this.flushSoon(feed)).push(entry);
  }

  gap(reason: GapReason): void {
    this.#proposed.clear();
    for (const feed of this.#feeds) this.flushSoon(feed).gap(reason);
  }

  /**
   * Schedules the feed for the end of this turn. It then sends its entries, or joins a send queue if they are large.
   */
  flushSoon(feed: Feed): Feed {
    if (this.#due.size === 0) this.#env.endOfTurn(this.#flush);
    this.#due.add(feed);
    return feed;
  }

  readonly #flush = (): void => {
    for (const feed of this.#due) {
      if (feed.bytes < QUEUED_BYTES_MIN) feed.flush();
      else this.#sendQueues.add(feed);
    }
    this.#due.clear();
  };

  #feedsOf(key: Key): Feed[] {
    const found = [...(this.#byKey.get(key) ?? [])];
    for (const feed of this.#byPrefix.candidates(key)) if (feed.selects(key)) found.push(feed);
    return found;
  }

  isSelected(key: Key): boolean {
    for (const feed of this.#byPrefix.candidates(key)) if (feed.selects(key)) return true;
    return this.#byKey.has(key);
  }

  #keep(key: Key, cell: Cell): void {
    if (!this.isSelected(key)) return;
    if ((this.#addedBytes += key.length + sizeOf(cell)) > PROPOSED_BYTES_MAX) this.#evict();
    const { cells } = this.#proposedFor(key);
    cells.push(cell);
    if (cells.length > PROPOSED_CELLS_MAX) cells.shift();
  }

  /** Evicts the keys with the largest proposed cells. At worst this causes a gap, which is reported. */
  #evict(): void {
    const weights = [...this.#proposed].map(([key, { cells }]) => ({
      key,
      bytes: cells.reduce((sum, cell) => sum + sizeOf(cell), key.length),
    }));
    let kept = (this.#addedBytes = 0);
    for (const { key, bytes } of weights.sort((a, b) => a.bytes - b.bytes))
      if ((kept += bytes) > PROPOSED_BYTES_MAX) this.#proposed.delete(key);
  }

  /**
   * Returns the chosen cell and its unsent ancestors, oldest first. The result is empty if the cell was already sent.
   */
  #lineageOf(key: Key, cell: Cell): Cell[] {
    const proposed = this.#proposedFor(key);
    const newest = newestChange(cell);
    if (!isLower(proposed.last, newest)) return [];
    const lineage = [cell];
    // A history may skip changes after its second ballot, so the search continues from each ancestor's own history.
    let older = historyOf(cell).slice(1);
    for (let ballot = older.shift(); ballot !== undefined && isLower(proposed.last, ballot); ballot = older.shift()) {
      const at = proposed.cells.findIndex((one) => sameBallot(newestChange(one), ballot));
      if (at < 0) continue;
      const [before] = proposed.cells.splice(at, 1) as [Cell];
      lineage.unshift(before);
      older = historyOf(before).slice(1);
    }
    proposed.last = newest;
    proposed.cells = proposed.cells.filter((one) => isLower(newest, newestChange(one)));
    return lineage;
  }

  #proposedFor(key: Key): ProposedCells {
    const known = this.#proposed.get(key);
    if (known !== undefined) return known;
    // Discarding proposed cells at worst causes a gap, which is reported.
    if (this.#proposed.size >= KEYS_MAX) this.#proposed.clear();
    const fresh: ProposedCells = { last: ZERO, cells: [] };
    this.#proposed.set(key, fresh);
    return fresh;
  }
}
