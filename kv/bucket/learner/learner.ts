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
import { Prefixes, selectsOf, type Selector, type Selects } from '../../common/selector.ts';
import { Lanes, type Drained } from './lanes.ts';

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

export type Fed =
  /** `cell` is null if the key was purged. */
  | { readonly kind: 'cell'; readonly key: Key; readonly cell: Cell | null }
  | { readonly kind: 'gap'; readonly reason: GapReason };

/** The proposed cells of a watched key that are not known to be chosen. `last` is the newest change that was sent. */
interface Offered {
  last: Ballot;
  cells: Cell[];
}

/** The most proposed cells kept per key. This equals the length of a cell's history. */
const OFFERS_MAX = 16;
const KEYS_MAX = 10_000;
/** A feed with fewer pending bytes sends them at once, and bypasses the send queues. */
const MUCH_BYTES = 4096;
/** A message ends with the first entry that reaches this size. */
const MESSAGE_BYTES = 1 << 19;
/** The most bytes, sent or pending, that a watcher has not acknowledged. */
export const UNTAKEN_BYTES_MAX: number = 64 << 20;
/** The assumed overhead of an entry, in addition to its key and value. */
const ENTRY_BYTES = 256;
/** The size limit for proposed cells. It is needed because no later change displaces the cell of a put that lost. */
const OFFERED_BYTES_MAX = 16 << 20;

function sizeOf(cell: Cell | null): number {
  return ENTRY_BYTES + valueBytes(cell);
}

function bytesOf(fed: Fed): number {
  return fed.kind === 'gap' ? 0 : fed.key.length + sizeOf(fed.cell);
}

/** The entries for one watcher, with credit-based flow control. */
export class Feed {
  readonly selector: Selector;
  readonly selects: Selects;
  /** The watcher's node, or null if that is this node. */
  readonly node: Atom | null;
  /** The size of the entries that have not been sent. */
  bytes = 0;
  readonly #send: (list: readonly Fed[]) => void;
  readonly #list: Fed[] = [];
  #credit: number;
  /** The size of each message that has not been acknowledged. */
  readonly #sent: Fifo<number> = new Fifo();
  #sentBytes = 0;
  #gap: GapReason | null = null;

  constructor(selector: Selector, credit: number, send: (list: readonly Fed[]) => void, node: Atom | null = null) {
    this.node = node;
    this.selector = selector;
    this.selects = selectsOf(selector);
    this.#credit = credit;
    this.#send = send;
  }

  get #hasRoom(): boolean {
    return this.#credit > 0 && this.bytes + this.#sentBytes < UNTAKEN_BYTES_MAX;
  }

  push(fed: Fed): void {
    if (!this.#hasRoom) this.#gap = 'overflow';
    if (this.#gap !== null) return;
    this.#credit -= 1;
    this.#list.push(fed);
    this.bytes += bytesOf(fed);
  }

  gap(reason: GapReason): void {
    this.#gap ??= reason;
  }

  /** Handles the acknowledgment of one message with `count` entries. */
  taken(count: number): void {
    this.#credit += count;
    this.#sentBytes -= this.#sent.shift() ?? 0;
  }

  /** Sends one message. */
  flush(): void {
    let [count, bytes] = [0, 0];
    while (count < this.#list.length && bytes < MESSAGE_BYTES) bytes += bytesOf(this.#list[count++] as Fed);
    this.bytes -= bytes;
    this.#sentBytes += bytes;
    const list = this.#list.splice(0, count);
    if (this.#gap !== null && this.#hasRoom && this.#list.length === 0) {
      this.#credit -= 1;
      list.push({ kind: 'gap', reason: this.#gap });
      this.#gap = null;
    }
    if (list.length === 0) return;
    this.#sent.push(bytes);
    this.#send(list);
  }
}

export class Learned {
  readonly #env: Env;
  readonly #feeds: Set<Feed> = new Set();
  readonly #byKey: Map<Key, Set<Feed>> = new KeyMap();
  readonly #byPrefix: Prefixes<Feed> = new Prefixes();
  readonly #offered: Map<Key, Offered> = new KeyMap();
  readonly #due: Set<Feed> = new Set();
  readonly #lanes: Lanes;
  /** The size of the cells that were added since the last eviction. */
  #unweighedBytes = 0;

  constructor(env: Env, drained?: Drained) {
    this.#lanes = new Lanes(env, drained);
    this.#env = env;
  }

  get isWatched(): boolean {
    return this.#feeds.size > 0;
  }

  add(feed: Feed): void {
    this.#feeds.add(feed);
    if (feed.selector.kind === 'key') addTo(this.#byKey, feed.selector.key, feed);
    else this.#byPrefix.add(feed.selector, feed);
  }

  delete(feed: Feed): void {
    this.#feeds.delete(feed);
    if (feed.selector.kind === 'key') removeFrom(this.#byKey, feed.selector.key, feed);
    else this.#byPrefix.delete(feed.selector, feed);
    this.#due.delete(feed);
    this.#lanes.delete(feed);
    if (this.#feeds.size === 0) this.#offered.clear();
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
    for (const one of this.#lineOf(key, cell)) this.#push(feeds, { kind: 'cell', key, cell: one });
  }

  forgotten(key: Key): void {
    if (this.#feeds.size === 0) return;
    this.#offered.delete(key);
    this.#push(this.#feedsOf(key), { kind: 'cell', key, cell: null });
  }

  #push(feeds: readonly Feed[], fed: Fed): void {
    // A feed with pending bytes is already scheduled for a flush or waits in a send queue.
    for (const feed of feeds) (feed.bytes > 0 ? feed : this.flushSoon(feed)).push(fed);
  }

  gap(reason: GapReason): void {
    this.#offered.clear();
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
      if (feed.bytes < MUCH_BYTES) feed.flush();
      else this.#lanes.add(feed);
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
    if ((this.#unweighedBytes += key.length + sizeOf(cell)) > OFFERED_BYTES_MAX) this.#weigh();
    const { cells } = this.#offeredFor(key);
    cells.push(cell);
    if (cells.length > OFFERS_MAX) cells.shift();
  }

  /** Evicts the keys with the largest proposed cells. At worst this causes a gap, which is reported. */
  #weigh(): void {
    const weights = [...this.#offered].map(([key, { cells }]) => ({
      key,
      bytes: cells.reduce((sum, cell) => sum + sizeOf(cell), key.length),
    }));
    let kept = (this.#unweighedBytes = 0);
    for (const { key, bytes } of weights.sort((a, b) => a.bytes - b.bytes))
      if ((kept += bytes) > OFFERED_BYTES_MAX) this.#offered.delete(key);
  }

  /**
   * Returns the chosen cell and its unsent ancestors, oldest first. The result is empty if the cell was already sent.
   */
  #lineOf(key: Key, cell: Cell): Cell[] {
    const offered = this.#offeredFor(key);
    const newest = newestChange(cell);
    if (!isLower(offered.last, newest)) return [];
    const line = [cell];
    // A history may skip changes after its second ballot, so the search continues from each ancestor's own history.
    let older = historyOf(cell).slice(1);
    for (let ballot = older.shift(); ballot !== undefined && isLower(offered.last, ballot); ballot = older.shift()) {
      const at = offered.cells.findIndex((one) => sameBallot(newestChange(one), ballot));
      if (at < 0) continue;
      const [before] = offered.cells.splice(at, 1) as [Cell];
      line.unshift(before);
      older = historyOf(before).slice(1);
    }
    offered.last = newest;
    offered.cells = offered.cells.filter((one) => isLower(newest, newestChange(one)));
    return line;
  }

  #offeredFor(key: Key): Offered {
    const known = this.#offered.get(key);
    if (known !== undefined) return known;
    // Discarding proposed cells at worst causes a gap, which is reported.
    if (this.#offered.size >= KEYS_MAX) this.#offered.clear();
    const fresh: Offered = { last: ZERO, cells: [] };
    this.#offered.set(key, fresh);
    return fresh;
  }
}
