/** The contract of `page`. */
import assert from 'node:assert/strict';
import { sortKeyOfRegister } from '../../../../kv/backends/register-order.ts';
import {
  rangeOf,
  registerKey,
  selectorOf,
  type ListedRegister,
  type Page,
  type PageOptions,
  type RegisterKey,
  type Registers,
} from '../../../../kv/backends/registers.ts';
import { ORDERED_BYTES_MAX, type KeyRange } from '../../../../kv/order.ts';
import { atom, tuple } from '../../../../runtime/index.ts';
import { KEY, keyOf, range, write, type Check, type Store } from './store.ts';

const KIND: KeyRange = rangeOf(selectorOf('$test', 'a'));
const PAGES_MAX = 200;

/** Writes the registers from the last to the first, so that the order of creation is not the order of the keys. */
async function create(client: Registers, keys: RegisterKey[], valueOf = (i: number) => `value ${i}`) {
  const createAt = async (i: number): Promise<ListedRegister> => {
    const [key, bytes] = [keys[i] as RegisterKey, valueOf(i)];
    return { key, bytes, version: (await write(client, key, bytes)).version };
  };
  return (await Promise.all(range(keys.length).reverse().map(createAt))).reverse();
}

const numbered = (count: number): RegisterKey[] => range(count).map((i) => keyOf(i));

/** Lists a range in both directions, which must agree, and returns it in ascending order. */
async function list(client: Registers, keys: KeyRange, limit = 100, options?: PageOptions): Promise<ListedRegister[]> {
  const [ascending, descending] = await Promise.all([
    listOneWay(client, keys, limit, options),
    listOneWay(client, keys, limit, { ...options, isReverse: true }),
  ]);
  assert.deepEqual(descending.map(summaryOf), ascending.map(summaryOf).toReversed());
  assert.ok(descending.every(({ bytes }, i) => bytes === ascending.at(-1 - i)?.bytes));
  return ascending;
}

const summaryOf = ({ key, bytes, version }: ListedRegister): unknown => [key, bytes.length, version];

async function listOneWay(
  client: Registers,
  keys: KeyRange,
  limit: number,
  options?: PageOptions,
): Promise<ListedRegister[]> {
  const found: ListedRegister[] = [];
  for (let rest: KeyRange | null = keys, pages = 0; rest !== null; pages++) {
    assert.ok(pages < PAGES_MAX, 'the pages do not end');
    const page: Page = await client.page(rest, limit, options);
    assert.ok(page.registers.length <= limit, `a page has ${page.registers.length} registers instead of ${limit}`);
    found.push(...page.registers.map(({ key, bytes, version }) => ({ key, bytes, version })));
    rest = page.rest;
  }
  return found;
}

async function listsInKeyOrder({ clients: [client, other] }: Store): Promise<void> {
  // The strings include bytes that are special in sort keys, and in the patterns of SQL and Redis.
  const strings = ['', '\0', '\x01', '%', '*', 'B', '\\', '_', 'a', 'a\0', 'aa', 'b', 'ÿ', '😀'];
  const long = ['c', 'd'].map((first) => first.repeat(3 * ORDERED_BYTES_MAX));
  const names = [-1, 0.5, 2, 10, 300, new Date(0), ...strings, [], ...long.map((name) => [name]), tuple(1), atom('a')];
  const keys = names.map((name) => keyOf(name));
  const created = await create(other, keys);
  for (const limit of [100, 3]) assert.deepEqual(await list(client, KIND, limit), created);
}

async function listsOnlyItsRange({ clients: [client, other] }: Store): Promise<void> {
  assert.deepEqual(await list(client, KIND), []);
  const ofKind = await create(other, numbered(6));
  const ofLongerKind = await create(other, [keyOf(0, 'ab')]);
  await create(other, [registerKey('test', '$tests', 'a', 0), registerKey('test', '$tes', 'a', 0)]);
  const between = (from: number, to: number): Promise<ListedRegister[]> =>
    list(client, { from: sortKeyOfRegister(keyOf(from)), to: sortKeyOfRegister(keyOf(to)) }, 2);

  assert.deepEqual(await list(client, KIND), ofKind);
  assert.deepEqual(await list(client, rangeOf(selectorOf('$test'))), [...ofKind, ...ofLongerKind]);
  assert.deepEqual(await list(client, rangeOf({ kind: 'key', key: keyOf(3) })), [ofKind[3]]);
  assert.deepEqual(await between(1, 4), ofKind.slice(1, 4));
  assert.deepEqual(await between(1.5, 4.5), ofKind.slice(2, 5));
  assert.deepEqual(await between(2, 2), []);
}

async function continuesWithRest({ clients: [client, other] }: Store): Promise<void> {
  const created = await create(other, numbered(150));
  for (const limit of [7, 75, 149, 150, 100_000]) assert.deepEqual(await list(client, KIND, limit), created);
  assert.deepEqual(await list(client, { ...KIND, to: sortKeyOfRegister(keyOf(5)) }, 1), created.slice(0, 5));
}

async function cutsValues({ clients: [client, other] }: Store): Promise<void> {
  const created = await create(other, numbered(5), (i) => '\xff\0\xc3\xa9\x80'.slice(0, i + 1));
  for (const valueBytes of [0, 1, 3, 100]) {
    const expected = created.map((register) => ({ ...register, bytes: register.bytes.slice(0, valueBytes) }));
    assert.deepEqual(await list(client, KIND, 2, { valueBytes }), expected);
  }
}

async function skipsDeleted({ clients: [client, other, third] }: Store): Promise<void> {
  const created = await create(other, numbered(30));
  const isKept = (_: unknown, i: number): boolean => [12, 13, 25].includes(i);
  await Promise.all(created.filter((_, i) => !isKept(_, i)).map(({ key }) => write(third, key, null)));
  for (const limit of [2, 100])
    for (const options of [{}, { valueBytes: 0 }]) {
      const keys = (await list(client, KIND, limit, options)).map(({ key }) => key);
      assert.deepEqual(keys, numbered(30).filter(isKept));
    }
}

async function listsLatestWrite({ clients }: Store): Promise<void> {
  for (const [i, bytes] of ['created', 'changed', null, 'created again', 'changed again', null].entries()) {
    const written = await write(clients[i % 3] as Registers, KEY, bytes);
    for (const client of clients)
      assert.deepEqual(await list(client, KIND), bytes === null ? [] : [{ key: KEY, ...written }]);
  }
}

async function listsLargeValues({ clients: [client, other] }: Store): Promise<void> {
  const created = await create(other, numbered(8), (i) => String(i).repeat(i % 4 === 3 ? 1 : 600_000));
  const found = await list(client, KIND);
  assert.deepEqual(found.map(summaryOf), created.map(summaryOf));
  assert.ok(found.every(({ bytes }, i) => bytes === created[i]?.bytes));
}

/** Some backends check the size of a page only after every 64 registers. */
async function endsEarlyForSize({ clients: [client, other] }: Store): Promise<void> {
  const created = await create(other, numbered(70), (i) => String(i % 10).repeat(18_000));
  assert.deepEqual((await list(client, KIND)).map(summaryOf), created.map(summaryOf));
  const { registers } = await client.page(KIND, 100, { isReverse: true });
  assert.ok(registers.length < created.length, 'the page did not end early');
}

export const PAGE_CHECKS: Readonly<Record<string, Check>> = {
  'pages are in key order': listsInKeyOrder,
  'a page includes the start of its range, and nothing from its end on': listsOnlyItsRange,
  'a page keeps to its limit, and its rest continues directly after it': continuesWithRest,
  'valueBytes cuts the values of a page': cutsValues,
  'pages leave out deleted registers, and continue after them': skipsDeleted,
  'a page has the latest completed write': listsLatestWrite,
  'pages return large values whole': listsLargeValues,
  'a page of many values ends early for its size, and its rest continues': endsEarlyForSize,
};
