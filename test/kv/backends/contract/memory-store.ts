/** A store in memory that satisfies the contract, unless it is given a deliberate defect. */
import { sortKeyOfRegister } from '../../../../kv/backends/register-order.ts';
import {
  isAtVersion,
  KEEP,
  MISSING,
  type ChangeHint,
  type ChangeOptions,
  type HintListener,
  type ListedRegister,
  type Page,
  type PageOptions,
  type RegisterChange,
  type RegisterKey,
  type Registers,
  type RegisterState,
  type Swapped,
} from '../../../../kv/backends/registers.ts';
import { noQuorum, unknownOutcome } from '../../../../kv/errors.ts';
import { rangeAfter, type KeyRange } from '../../../../kv/order.ts';
import { selectsOf, type Selector } from '../../../../kv/selector.ts';
import { VirtualClock } from '../../../../kv/tools/testing/virtual-clock.ts';
import type { Store } from './store.ts';

/** Each defect, with the beginnings of the names of the checks that must detect it. */
export const DEFECTS = {
  'cached reads': ['every client reads', 'concurrent reads'],
  'values stored as text': ['values are opaque'],
  'versions that restart': ['versions are safe'],
  'unsafe versions': ['versions are safe'],
  'deletions without a new version': ['versions are safe'],
  'swaps that accept a later version': ['a swap writes only'],
  'conflicts without the current state': ['a swap writes only', 'exactly one'],
  'unconditional swaps at version 0': ['a swap at version 0'],
  'deleted registers that refuse version 0': ['a deleted register'],
  'deleted registers that accept only version 0': ['a deleted register'],
  'deleted registers that accept any version': ['a deleted register'],
  'lost updates': ['exactly one', 'concurrent changes'],
  'retries after a lost reply': ['the reported outcome of a swap', 'a change applies at most once'],
  'a lost reply reported as not applied': ['the reported outcome of a swap', 'a change applies at most once'],
  'KEEP that writes': ['KEEP leaves'],
  'trusted guesses': ['the result of a change'],
  'swallowed errors': ['a change rejects'],
  'deletions that leave empty bytes': ['null deletes'],
  'overwrites of any tag': ['an overwrite'],
  'overwrites that report their own version as replaced': ['an overwrite'],
  'pages in the order of the encoded keys': ['pages are in key order'],
  'ranges without their start': ['a page includes'],
  'ranges with their end': ['a page includes'],
  'an ignored direction': ['pages are in key order', 'a page includes', 'valueBytes', 'a page of many'],
  'a rest above a reverse page': ['a page keeps', 'pages leave out', 'pages return large', 'a page of many'],
  'ignored limits': ['a page keeps to its limit'],
  'a rest that repeats a register': ['a page keeps to its limit'],
  'ignored valueBytes': ['valueBytes cuts'],
  'listed deletions': ['pages leave out deleted'],
  'listings that end at an empty page': ['pages leave out deleted'],
  'cached pages': ['a page has the latest'],
  'pages that drop what exceeds their size': ['pages return large'],
  'ignored selectors': [
    'onChange reports the writes and deletions with',
    'onChange reports the writes and deletions of',
  ],
  'silent deletions': [
    'onChange reports the writes and deletions with',
    'onChange reports the writes and deletions of',
  ],
  'hints with the replaced bytes': ['onChange reports the writes and deletions of'],
  'no hints for the writer': ['onChange reports the writes of its own'],
  'endless subscriptions': ['onChange ends'],
} as const;

export type Defect = keyof typeof DEFECTS | null;

const PAGE_BYTES = 1 << 20;

export class MemoryStore implements Store {
  readonly clockwork: VirtualClock = new VirtualClock();
  readonly registers: Map<RegisterKey, RegisterState> = new Map();
  readonly listeners: Set<(hint: ChangeHint, writer: Registers) => void> = new Set();
  readonly clients: Store['clients'];
  version = 0;
  dropsReplies = false;

  constructor(defect: Defect) {
    this.clients = [new MemoryClient(this, defect), new MemoryClient(this, defect), new MemoryClient(this, defect)];
    if (defect === 'unsafe versions') this.version = Number.MAX_SAFE_INTEGER;
  }

  readonly sleep = (ms: number): Promise<void> => new Promise((resolve) => this.clockwork.after(ms, resolve));

  stateOf(key: RegisterKey): RegisterState {
    return this.registers.get(key) ?? MISSING;
  }

  async disrupt(): Promise<void> {
    this.dropsReplies = true;
    await this.sleep(30);
    this.dropsReplies = false;
  }
}

class MemoryClient implements Registers {
  readonly #store: MemoryStore;
  readonly #defect: Defect;
  /** What this client has last read or written. */
  readonly #cache = new Map<RegisterKey, RegisterState>();

  constructor(store: MemoryStore, defect: Defect) {
    this.#store = store;
    this.#defect = defect;
  }

  async read(key: RegisterKey): Promise<RegisterState> {
    await this.#store.sleep(5);
    return this.#stateOf(key, this.#defect === 'cached reads');
  }

  async swap(key: RegisterKey, version: number, bytes: string | null): Promise<Swapped> {
    const swapped = await this.change(key, (current) => (this.#accepts(current, version) ? bytes : KEEP));
    const hidesState = !swapped.isWritten && this.#defect === 'conflicts without the current state';
    return hidesState ? { isWritten: false, current: MISSING } : swapped;
  }

  async change(key: RegisterKey, change: RegisterChange, { overwrite }: ChangeOptions = {}): Promise<Swapped> {
    const [store, defect] = [this.#store, this.#defect];
    const early = store.stateOf(key);
    await store.sleep(5);
    const current = defect === 'lost updates' ? early : this.#stateOf(key, defect === 'trusted guesses');
    const isBlind = overwrite !== undefined && defect === 'overwrites of any tag';
    const bytes = isBlind ? overwrite.bytes : this.#evaluate(change, current);
    if (bytes === KEEP) return { current, isWritten: false };
    const version = this.#write(key, bytes);
    const previous = defect === 'overwrites that report their own version as replaced' ? version : 0;
    if (!store.dropsReplies) return { current: { bytes, version, previous }, isWritten: true };
    if (defect === 'retries after a lost reply') return store.sleep(40).then(() => this.change(key, change));
    throw (defect === 'a lost reply reported as not applied' ? noQuorum : unknownOutcome)('memory');
  }

  async page(range: KeyRange, limit: number, options: PageOptions = {}): Promise<Page> {
    const defect = this.#defect;
    const { valueBytes = Infinity } = options;
    const isReverse = options.isReverse === true && defect !== 'an ignored direction';
    await this.#store.sleep(5);
    const keys = isReverse ? this.#keysIn(range).toReversed() : this.#keysIn(range);
    const registers: ListedRegister[] = [];
    let [count, size] = [0, 0];
    for (const key of defect === 'ignored limits' ? keys : keys.slice(0, limit)) {
      const { bytes, version } = this.#stateOf(key, defect === 'cached pages');
      if (size > PAGE_BYTES && defect !== 'pages that drop what exceeds their size') break;
      count += 1;
      if (size > PAGE_BYTES || (bytes === null && defect !== 'listed deletions')) continue;
      registers.push({
        key,
        version,
        bytes: bytes?.slice(0, defect === 'ignored valueBytes' ? Infinity : valueBytes) ?? '',
      });
      size += bytes?.length ?? 0;
    }
    if (count === keys.length || (registers.length === 0 && defect === 'listings that end at an empty page'))
      return { registers, rest: null };
    const last = sortKeyOfRegister(keys[count - 1] as RegisterKey);
    const rest =
      defect === 'a rest that repeats a register'
        ? { ...range, from: last }
        : rangeAfter(range, last, isReverse && defect !== 'a rest above a reverse page');
    return { registers, rest };
  }

  onChange(selector: Selector, listener: HintListener): () => void {
    const selects = this.#defect === 'ignored selectors' ? () => true : selectsOf(selector);
    const filtered = (hint: ChangeHint, writer: Registers): void => {
      if (selects(hint.key) && (writer !== this || this.#defect !== 'no hints for the writer')) listener(hint);
    };
    this.#store.listeners.add(filtered);
    return () => void (this.#defect === 'endless subscriptions' || this.#store.listeners.delete(filtered));
  }

  #stateOf(key: RegisterKey, isCached: boolean): RegisterState {
    if (!isCached || !this.#cache.has(key)) this.#cache.set(key, this.#store.stateOf(key));
    return this.#cache.get(key) as RegisterState;
  }

  #accepts(current: RegisterState, version: number): boolean {
    const defect = this.#defect;
    if (defect === 'swaps that accept a later version' && version > current.version) return true;
    if (defect === 'unconditional swaps at version 0' && version === 0) return true;
    if (current.bytes === null) {
      if (defect === 'deleted registers that refuse version 0') return version === current.version;
      if (defect === 'deleted registers that accept only version 0') return version === 0;
      if (defect === 'deleted registers that accept any version') return true;
    }
    return isAtVersion(current, version);
  }

  #evaluate(change: RegisterChange, current: RegisterState): ReturnType<RegisterChange> {
    try {
      const bytes = change(current);
      return bytes === KEEP && this.#defect === 'KEEP that writes' ? (current.bytes ?? KEEP) : bytes;
    } catch (error) {
      if (this.#defect === 'swallowed errors') return KEEP;
      throw error;
    }
  }

  #write(key: RegisterKey, given: string | null): number {
    const [store, defect] = [this.#store, this.#defect];
    const before = store.stateOf(key);
    let [bytes, version] = [given, (store.version += 2)];
    if (defect === 'values stored as text') bytes &&= Buffer.from(bytes, 'latin1').toString('utf8');
    if (defect === 'deletions that leave empty bytes') bytes ??= '';
    if (defect === 'versions that restart') version = before.bytes === null ? 1 : before.version + 1;
    if (defect === 'deletions without a new version' && bytes === null) version = before.version;
    store.registers.set(key, { bytes, version });
    this.#cache.set(key, { bytes, version });
    const hint = { key, version, bytes: defect === 'hints with the replaced bytes' ? before.bytes : bytes };
    if (bytes !== null || defect !== 'silent deletions') for (const listener of store.listeners) listener(hint, this);
    return version;
  }

  /** Includes the keys of deleted registers. */
  #keysIn({ from, to }: KeyRange): RegisterKey[] {
    const defect = this.#defect;
    const keys = [...this.#store.registers.keys()]
      .map((key) => ({ key, at: sortKeyOfRegister(key) }))
      .filter(({ at }) => (defect === 'ranges without their start' ? at > from : at >= from))
      .filter(({ at }) => (defect === 'ranges with their end' ? at <= to : at < to))
      .sort((a, b) => (a.at < b.at ? -1 : 1))
      .map(({ key }) => key);
    return defect === 'pages in the order of the encoded keys' ? keys.sort() : keys;
  }
}
