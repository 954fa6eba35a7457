/**
 * The learner's part: what this node's acceptor knows to be chosen, fed to those who watch, per key in ballot order.
 *
 * Only the newest of several quick changes may become known as chosen. The cells before it passed by in Accepts, and
 * the history of the newest says which of them are its ancestors: those were chosen too, and are fed in their order. A
 * cell that never passed by is missing in what is fed, which whoever watches sees by the histories.
 *
 * A watcher that does not keep up costs a bounded number of entries: what is over that is dropped, and it is told so.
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

/** Why a watcher may have missed something. */
export type GapReason =
  /** The node's acceptor or learner has restarted or finished a state transfer, or another node's learner feeds now. */
  | 'restarted'
  /** More happened than the watcher took. */
  | 'overflow'
  /** A change was made that this node never heard of. */
  | 'missed'
  /** The key was erased and forgotten before its end was known here. */
  | 'forgotten';

export type Fed =
  /** `cell` null: the key is forgotten. */
  | { readonly kind: 'cell'; readonly key: Key; readonly cell: Cell | null }
  | { readonly kind: 'gap'; readonly reason: GapReason };

/** Of keys that are watched: cells that were offered and are not known to be chosen. */
interface Offered {
  last: Ballot;
  cells: Cell[];
}

/** As many as a cell remembers changes. */
const OFFERS_MAX = 16;
const KEYS_MAX = 10_000;
/** Less than this is sent at once. */
const MUCH_BYTES = 4096;
/** A message ends with the entry that fills it. */
const MESSAGE_BYTES = 1 << 19;
/** Of what a watcher has not taken, sent or not. */
export const UNTAKEN_BYTES_MAX: number = 64 << 20;
/** What an entry costs beside its key and its value. */
const ENTRY_BYTES = 256;
/** Nothing ever overtakes the offer of a put that has lost. */
const OFFERED_BYTES_MAX = 16 << 20;

function sizeOf(cell: Cell | null): number {
  return ENTRY_BYTES + valueBytes(cell);
}

function bytesOf(fed: Fed): number {
  return fed.kind === 'gap' ? 0 : fed.key.length + sizeOf(fed.cell);
}

export class Feed {
  readonly selector: Selector;
  readonly selects: Selects;
  /** The watcher's; null: this one. */
  readonly node: Atom | null;
  /** Of what is not sent yet. */
  bytes = 0;
  readonly #send: (list: readonly Fed[]) => void;
  readonly #list: Fed[] = [];
  #credit: number;
  /** The bytes of each message that is not taken yet, and of all. */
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

  /** The watcher has taken a message with that many. */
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
  /** What was offered since all that is kept was last weighed. */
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

  /** The acceptor is asked this; whatever it answers, the cell may be chosen. */
  offered(message: RegisterRequest): void {
    if (message.kind === 'accept') this.#keep(message.key, message.cell);
    else if (message.kind === 'prepare' && message.fast !== null) this.#keep(message.key, message.fast);
  }

  learned(key: Key, cell: Cell): void {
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
    // one that has something to send is due, or in its lane
    for (const feed of feeds) (feed.bytes > 0 ? feed : this.flushSoon(feed)).push(fed);
  }

  gap(reason: GapReason): void {
    this.#offered.clear();
    for (const feed of this.#feeds) this.flushSoon(feed).gap(reason);
  }

  /** At the end of this turn it sends what it has by then, or enters its lane. */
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

  /** The keys with the most go: their loss can only lead to a gap that is reported. */
  #weigh(): void {
    const weights = [...this.#offered].map(([key, { cells }]) => ({
      key,
      bytes: cells.reduce((sum, cell) => sum + sizeOf(cell), key.length),
    }));
    let kept = (this.#unweighedBytes = 0);
    for (const { key, bytes } of weights.sort((a, b) => a.bytes - b.bytes))
      if ((kept += bytes) > OFFERED_BYTES_MAX) this.#offered.delete(key);
  }

  /** The cells that became known with this one, oldest first; none when it is known already. */
  #lineOf(key: Key, cell: Cell): Cell[] {
    const offered = this.#offeredFor(key);
    const newest = newestChange(cell);
    if (!isLower(offered.last, newest)) return [];
    const line = [cell];
    // a history may have holes behind its second ballot: each cell that is found leads on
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
    // forgetting what was offered can only lead to a gap that is reported
    if (this.#offered.size >= KEYS_MAX) this.#offered.clear();
    const fresh: Offered = { last: ZERO, cells: [] };
    this.#offered.set(key, fresh);
    return fresh;
  }
}
