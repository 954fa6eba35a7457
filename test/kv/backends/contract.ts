/** The contract of `Registers`. Every backend runs it with `describeContract`. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  KEEP,
  prefixOf,
  registerKey,
  type ChangeHint,
  type RegisterKey,
  type Registers,
  type Versioned,
} from '../../../kv/backends/registers.ts';
import { StoreError } from '../../../kv/errors.ts';
import { atom, tuple } from '../../../runtime/index.ts';

/** An empty store. */
export interface Store {
  /** Independent connections to the store. The first client is the one that the contract examines most. */
  readonly clients: readonly [Registers, Registers, Registers];
  /** Waits on the store's clock, which may be simulated. */
  sleep(ms: number): Promise<void>;
  /** Interrupts the operations that are in flight, and resolves when the store is available again. */
  disrupt(): Promise<void>;
}

export type Check = (store: Store) => Promise<void>;

/** Creates a store, runs the check on it, and removes the store. */
export type WithStore = (check: Check) => Promise<void>;

const keyOf = (name: unknown, kind = 'a'): RegisterKey => registerKey('test', '$test', kind, name);
const KEY = keyOf('key');
const range = (length: number): number[] => Array.from({ length }, (_, i) => i);
const increment = (current: Versioned | null): number => ((current?.value as number | undefined) ?? 0) + 1;

async function write(client: Registers, key: RegisterKey, value: unknown): Promise<Versioned> {
  const { current, isWritten } = await client.change(key, () => value);
  assert.ok(isWritten && current !== null);
  return current;
}

async function readsLatestWrite({ clients }: Store): Promise<void> {
  for (const client of clients) assert.equal(await client.read(KEY), null);
  const values = [0, '', false, [1, 'two'], { nested: { bytes: Buffer.from([0, 255]) } }, tuple(atom('ok'), 1.5)];
  for (const [i, value] of values.entries()) {
    const { version } = await write(clients[i % 3] as Registers, KEY, value);
    for (const client of clients) assert.deepEqual(await client.read(KEY), { value, version });
  }
}

async function readsNeverGoBack({ clients }: Store): Promise<void> {
  let latest = 0;
  const observe = async (operation: () => Promise<Versioned | null>): Promise<void> => {
    const before = latest;
    const value = ((await operation())?.value as number | undefined) ?? 0;
    assert.ok(value >= before, `${value} was read after ${before} had been seen`);
    latest = Math.max(latest, value);
  };
  const readMany = async (client: Registers): Promise<void> => {
    for (let i = 0; i < 60; i++) await observe(() => client.read(KEY));
  };
  const writeMany = async (): Promise<void> => {
    for (let i = 0; i < 30; i++) await observe(async () => (await clients[1].change(KEY, increment)).current);
  };
  await Promise.all([writeMany(), ...clients.map(readMany)]);
}

async function changesAtomically({ clients }: Store): Promise<void> {
  const results = await Promise.all(clients.flatMap((client) => range(10).map(() => client.change(KEY, increment))));
  const written = results.map(({ current }) => current as Versioned).sort((a, b) => a.version - b.version);
  assert.deepEqual(
    written.map(({ value }) => value),
    range(30).map((i) => i + 1),
  );
  assert.deepEqual(await clients[0].read(KEY), written.at(-1));
}

async function appliesAtMostOnce(store: Store): Promise<void> {
  const outcomes = new Map<number, string>();
  let isDisrupting = true;
  const append = (client: Registers, id: number): Promise<string> =>
    client
      .change(KEY, (current) => [...((current?.value as number[] | undefined) ?? []), id], { timeoutMs: 500 })
      .then(
        () => 'applied',
        (error: unknown) => (assert.ok(error instanceof StoreError, String(error)), error.outcome),
      );
  const appendMany = async (client: Registers, first: number): Promise<void> => {
    for (let id = first; isDisrupting; id += 3) {
      outcomes.set(id, await append(client, id));
      if (outcomes.get(id) !== 'applied') await store.sleep(20);
    }
  };
  const disruptOften = async (): Promise<void> => {
    for (let i = 0; i < 6; i++) await store.sleep(100).then(() => store.disrupt());
    isDisrupting = false;
  };
  await Promise.all([disruptOften(), ...store.clients.map(appendMany)]);

  const ids = (await store.clients[0].read(KEY))?.value as number[];
  assert.ok(new Set(outcomes.values()).size > 1, 'the disruptions must make some changes fail');
  for (const [id, outcome] of outcomes)
    if (outcome !== 'unknown') assert.equal(ids.includes(id), outcome === 'applied', `change ${id} was ${outcome}`);
  for (const client of range(3)) {
    const own = ids.filter((id) => id % 3 === client);
    assert.ok(
      own.every((id, i) => id > (own[i - 1] ?? -1)),
      `a change took effect twice, or after a later one: ${own.join()}`,
    );
  }
}

async function keeps({ clients: [client, other] }: Store): Promise<void> {
  assert.deepEqual(await client.change(KEY, () => KEEP), { current: null, isWritten: false });
  const current = await write(other, KEY, 'kept');
  assert.deepEqual(await client.change(KEY, () => KEEP), { current, isWritten: false });
  assert.deepEqual(await other.read(KEY), current);
}

async function rejectsWithThrownError({ clients: [client, other] }: Store): Promise<void> {
  const current = await write(other, KEY, 1);
  const thrown = new RangeError('from the function');
  const fail = (): never => {
    throw thrown;
  };
  await assert.rejects(client.change(KEY, fail), (error) => error === thrown);
  assert.deepEqual(await other.read(KEY), current);
  assert.equal((await client.change(KEY, increment)).current?.value, 2);
}

async function refusesInvalidValues({ clients: [client, other] }: Store): Promise<void> {
  const largest = 'x'.repeat(2 ** 20 - 64);
  const current = await write(client, KEY, largest);
  for (const value of ['x'.repeat(2 ** 20 + 1), () => 1])
    await assert.rejects(write(client, KEY, value), { code: 'invalid_value', outcome: 'not-applied' });
  assert.deepEqual(await other.read(KEY), current);
}

async function deletes({ clients: [client, other] }: Store): Promise<void> {
  const deleted = { current: null, isWritten: true };
  assert.deepEqual(await client.change(KEY, () => null), deleted);
  await write(other, KEY, 7);
  assert.deepEqual(await client.change(KEY, () => null), deleted);
  assert.equal(await other.read(KEY), null);
  assert.equal((await other.change(KEY, increment)).current?.value, 1);
}

async function increasesVersions({ clients, sleep }: Store): Promise<void> {
  let previous = 0;
  for (const i of range(12)) {
    const { version } = await write(clients[i % 3] as Registers, KEY, 'the same value');
    assert.ok(Number.isSafeInteger(version) && version > previous, `version ${version} followed ${previous}`);
    previous = version;
    if (i % 2 === 1) await clients[0].change(KEY, () => null);
    // A backend may purge what it remembers of a deleted key.
    if (i === 9) await sleep(3000);
  }
}

async function lists({ clients: [client, other, third] }: Store): Promise<void> {
  const list = async (prefix: RegisterKey): Promise<unknown[]> => {
    const found = [];
    for await (const one of client.list(prefix)) found.push(one);
    return found.sort((a, b) => (a.value as number) - (b.value as number));
  };
  const create = async (key: RegisterKey, value: number): Promise<object> => ({
    key,
    ...(await write(other, key, value)),
  });
  assert.deepEqual(await list(prefixOf('$test')), []);
  // The names include bytes that are special in the patterns of SQL and Redis.
  const names = [...range(150), '%', '_', '*', '\\', '\0', 'ÿ', tuple(1, 2)];
  const ofKind = await Promise.all(names.map((name, i) => create(keyOf(name), i)));
  const ofLongerKind = await create(keyOf(0, 'ab'), 1000);
  await create(registerKey('test', '$tests', 'a', 0), 2000);
  await create(keyOf('deleted'), 3000);
  await third.change(keyOf('deleted'), () => null);

  assert.deepEqual(await list(prefixOf('$test', 'a')), ofKind);
  assert.deepEqual(await list(prefixOf('$test')), [...ofKind, ofLongerKind]);
  assert.deepEqual(await list(keyOf('%')), [ofKind[150]]);
}

/** Repeats the write until it is reported, because a hint may be lost. Every hint must describe a committed write. */
async function untilHinted(store: Store, hints: ChangeHint[], key: RegisterKey, isDeletion = false): Promise<void> {
  const written = new Map<number, unknown>();
  const isNew = ({ version }: ChangeHint): boolean => version >= Math.min(...written.keys());
  const seen = (): ChangeHint[] => hints.filter((hint) => hint.key === key && isNew(hint));
  const isAwaited = ({ version }: ChangeHint): boolean => written.has(version) !== isDeletion;
  for (let attempt = 0; !seen().some(isAwaited); attempt++) {
    assert.ok(attempt < 100, 'no hint has arrived');
    written.set((await write(store.clients[1], key, attempt)).version, attempt);
    if (isDeletion) await store.clients[2].change(key, () => null);
    await store.sleep(50);
  }
  for (const { version, value } of seen()) if (value !== undefined) assert.equal(value, written.get(version) ?? null);
}

function subscribe(client: Registers, prefix: RegisterKey): { hints: ChangeHint[]; unsubscribe: () => void } {
  const hints: ChangeHint[] = [];
  return { hints, unsubscribe: client.onChange(prefix, (hint) => void (hint !== null && hints.push(hint))) };
}

async function hintsAtPrefix(store: Store): Promise<void> {
  const { hints } = subscribe(store.clients[0], prefixOf('$test', 'a'));
  await untilHinted(store, hints, keyOf(1));
  await write(store.clients[1], keyOf(1, 'ab'), 'another kind');
  await untilHinted(store, hints, keyOf(2), true);
  assert.deepEqual(new Set(hints.map(({ key }) => key)), new Set([keyOf(1), keyOf(2)]));
}

async function hintsAtWholeKey(store: Store): Promise<void> {
  const { hints } = subscribe(store.clients[0], KEY);
  await untilHinted(store, hints, KEY);
  await write(store.clients[1], keyOf('key 2'), 'another key');
  await untilHinted(store, hints, KEY);
  assert.ok(hints.every(({ key }) => key === KEY));
}

async function unsubscribes(store: Store): Promise<void> {
  const [ended, continued] = [subscribe(store.clients[0], KEY), subscribe(store.clients[0], KEY)];
  await untilHinted(store, ended.hints, KEY);
  ended.unsubscribe();
  const count = ended.hints.length;
  await untilHinted(store, continued.hints, KEY);
  await untilHinted(store, continued.hints, KEY);
  assert.equal(ended.hints.length, count);
}

export const CONTRACT: Readonly<Record<string, Check>> = {
  'every client reads the latest completed write': readsLatestWrite,
  'concurrent reads never go back in time': readsNeverGoBack,
  'concurrent changes from several clients are atomic': changesAtomically,
  'a change applies at most once, and its reported outcome is correct': appliesAtMostOnce,
  'KEEP leaves the value and the version as they are': keeps,
  'a change rejects with the error that its function throws': rejectsWithThrownError,
  'a value that is too large or cannot be encoded is refused': refusesInvalidValues,
  'null deletes a register': deletes,
  'versions are safe integers that increase, also across deletion': increasesVersions,
  'list yields each register with the prefix once': lists,
  'onChange reports writes and deletions with the prefix': hintsAtPrefix,
  'onChange accepts a whole key': hintsAtWholeKey,
  'onChange ends when it is unsubscribed': unsubscribes,
};

export function describeContract(backend: string, withStore: WithStore): void {
  describe(backend, () => {
    for (const [name, check] of Object.entries(CONTRACT)) it(name, () => withStore(check));
  });
}
