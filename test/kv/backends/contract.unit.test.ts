/** The negative controls of the contract: an in-memory store passes it, and each deliberate defect fails it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  KEEP,
  type ChangeResult,
  type HintListener,
  type RegisterChange,
  type RegisterKey,
  type Registers,
  type Versioned,
} from '../../../kv/backends/registers.ts';
import { noQuorum, unknownOutcome } from '../../../kv/errors.ts';
import { unwrapChecked, encodeValue } from '../../../kv/key.ts';
import { VirtualClock, settle } from '../../../kv/tools/testing/virtual-clock.ts';
import { CONTRACT, describeContract, type Check, type Store, type WithStore } from './contract.ts';

/** Each defect, with the check that must detect it. */
const DEFECTS = [
  ['cached reads', 'every client reads the latest completed write'],
  ['cached reads', 'concurrent reads never go back in time'],
  ['lost updates', 'concurrent changes from several clients are atomic'],
  ['retries after a lost reply', 'a change applies at most once, and its reported outcome is correct'],
  ['a lost reply reported as not applied', 'a change applies at most once, and its reported outcome is correct'],
  ['KEEP that writes', 'KEEP leaves the value and the version as they are'],
  ['swallowed errors', 'a change rejects with the error that its function throws'],
  ['no size limit', 'a value that is too large or cannot be encoded is refused'],
  ['stored nulls', 'null deletes a register'],
  ['versions that restart', 'versions are safe integers that increase, also across deletion'],
  ['unsafe versions', 'versions are safe integers that increase, also across deletion'],
  ['a truncated list', 'list yields each register with the prefix once'],
  ['ignored prefixes', 'list yields each register with the prefix once'],
  ['ignored prefixes', 'onChange reports writes and deletions with the prefix'],
  ['silent deletions', 'onChange reports writes and deletions with the prefix'],
  ['ignored prefixes', 'onChange accepts a whole key'],
  ['endless subscriptions', 'onChange ends when it is unsubscribed'],
] as const;

type Defect = (typeof DEFECTS)[number][0] | null;

class MemoryStore implements Store {
  readonly clockwork = new VirtualClock();
  readonly registers = new Map<RegisterKey, Versioned>();
  readonly listeners = new Set<HintListener>();
  readonly clients: Store['clients'];
  version = 0;
  dropsReplies = false;

  constructor(defect: Defect) {
    this.clients = [new MemoryClient(this, defect), new MemoryClient(this, defect), new MemoryClient(this, defect)];
    if (defect === 'unsafe versions') this.version = Number.MAX_SAFE_INTEGER;
  }

  readonly sleep = (ms: number): Promise<void> => new Promise((resolve) => this.clockwork.after(ms, resolve));

  async disrupt(): Promise<void> {
    this.dropsReplies = true;
    await this.sleep(10);
    this.dropsReplies = false;
  }
}

class MemoryClient implements Registers {
  readonly #store: MemoryStore;
  readonly #defect: Defect;
  readonly #cache = new Map<RegisterKey, Versioned | null>();

  constructor(store: MemoryStore, defect: Defect) {
    this.#store = store;
    this.#defect = defect;
  }

  async read(key: RegisterKey): Promise<Versioned | null> {
    await this.#store.sleep(5);
    if (this.#defect !== 'cached reads' || !this.#cache.has(key))
      this.#cache.set(key, this.#store.registers.get(key) ?? null);
    return this.#cache.get(key) ?? null;
  }

  async change(key: RegisterKey, change: RegisterChange): Promise<ChangeResult> {
    const store = this.#store;
    const early = store.registers.get(key);
    await store.sleep(5);
    const current = (this.#defect === 'lost updates' ? early : store.registers.get(key)) ?? null;
    const value = this.#evaluate(change, current);
    if (value === KEEP) return { current, isWritten: false };
    const result = { current: this.#write(key, value), isWritten: true };
    if (!store.dropsReplies) return result;
    if (this.#defect === 'retries after a lost reply') await store.sleep(20).then(() => this.change(key, change));
    throw (this.#defect === 'a lost reply reported as not applied' ? noQuorum : unknownOutcome)('memory');
  }

  async *list(prefix: RegisterKey): AsyncGenerator<Versioned & { key: RegisterKey }> {
    const all = [...this.#store.registers].filter(([key]) => this.#matches(key, prefix));
    for (const [key, found] of this.#defect === 'a truncated list' ? all.slice(0, 100) : all) yield { key, ...found };
  }

  onChange(prefix: RegisterKey, listener: HintListener): () => void {
    const filtered: HintListener = (hint) => void (this.#matches(hint?.key ?? prefix, prefix) && listener(hint));
    this.#store.listeners.add(filtered);
    return () => void (this.#defect === 'endless subscriptions' || this.#store.listeners.delete(filtered));
  }

  #evaluate(change: RegisterChange, current: Versioned | null): unknown {
    try {
      const value = change(current);
      if (value === KEEP) return this.#defect === 'KEEP that writes' ? (current?.value ?? KEEP) : KEEP;
      if (this.#defect !== 'no size limit') unwrapChecked('change', encodeValue(value));
      return value;
    } catch (error) {
      if (this.#defect === 'swallowed errors') return KEEP;
      throw error;
    }
  }

  #write(key: RegisterKey, value: unknown): Versioned | null {
    const { registers, listeners } = this.#store;
    const restarts = this.#defect === 'versions that restart';
    const version = restarts ? (registers.get(key)?.version ?? 0) + 1 : (this.#store.version += 2);
    if (value === null && this.#defect !== 'stored nulls') registers.delete(key);
    else registers.set(key, { value, version });
    if (value !== null || this.#defect !== 'silent deletions')
      for (const listener of listeners) listener({ key, version, value });
    return registers.get(key) ?? null;
  }

  #matches(key: RegisterKey, prefix: RegisterKey): boolean {
    return this.#defect === 'ignored prefixes' || key.startsWith(prefix);
  }
}

function inMemory(defect: Defect): WithStore {
  return async (check) => {
    const store = new MemoryStore(defect);
    const checked = check(store);
    checked.catch(() => undefined);
    await settle();
    await store.clockwork.run(600_000);
    await checked;
  };
}

describeContract('an in-memory store without defects', inMemory(null));

for (const [defect, check] of DEFECTS)
  test(`a store with ${defect} fails "${check}"`, () =>
    assert.rejects(inMemory(defect)(CONTRACT[check] as Check), assert.AssertionError));
