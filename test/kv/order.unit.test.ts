/** The order of keys. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { encodeKey, unwrapChecked } from '../../kv/key.ts';
import { rangeAfter, rangeOfPrefix, sortKeyOf, sortPrefixOf } from '../../kv/order.ts';
import { createPrefix, PrefixIndex, selectsOf } from '../../kv/selector.ts';
import { float } from '../../runtime/erlang/index.ts';
import { atom, tuple } from '../../runtime/index.ts';

const encoded = (key: unknown): string => unwrapChecked('test', encodeKey(key));
const sortKey = (key: unknown): string => sortKeyOf(encoded(key));

test('keys sort by value, and element by element', () => {
  const big = 2n ** 60n;
  const numbers = [
    -big - 1n,
    -big,
    -1e10,
    -1.5,
    -1,
    0,
    0.5,
    1,
    2,
    10,
    256,
    1.7e12,
    1.7e12 + 1,
    big - 1n,
    big,
    big + 1n,
  ];
  const strings = ['', '\0', '\0\0', '\x01', 'a', 'a\0', 'user:1', 'user:10', 'user:2', 'z', 'é', '😀'];
  const arrays = [[], [1], [1, 'a'], [2], [10], ['a'], ['a', -1], ['a', 'b'], ['ab'], [[]]];
  const keys = [...numbers, new Date(-5), new Date(5), ...strings, ...arrays, tuple(), tuple(1), atom('a')];
  for (const [i, key] of keys.slice(1).entries()) assert.ok(sortKey(keys[i]) < sortKey(key), `key ${i + 1}`);
});

test('the encoding that backends have stored does not change', () => {
  assert.equal(
    Buffer.from(sortKey(tuple(atom('a'), ['b\0', 1]))).toString('hex'),
    Buffer.from('@Pw\x01\x02a\x000 b\x01\x01\0\x10\xbf\xf0\0\0\0\0\0\0\x80\0\0\0\0\0\0\0\0\0\0').toString('hex'),
  );
});

const text = fc.string({ unit: fc.constantFrom('\0', '\x01', 'a', 'ÿ', '\ud800'), maxLength: 3 });
const long = text.map((end) => 'x'.repeat(1021) + end);
/** Terms that resemble each other, or a string or a number, but are different keys. */
const similar = fc.constantFrom<unknown>(
  ...['a', Buffer.from('a'), atom('a')].flatMap((one) => [one, { a: one }, new Set([one])]),
  ...[null, NaN, float(1), 2 ** 70, 2n ** 70n, new Date(1), new Date(NaN)],
);
const element = fc.oneof(text, long, fc.integer({ min: -2, max: 2 }), similar);
const list = fc.array(element, { maxLength: 2 });
const prefixes = fc.oneof(
  text.filter((one) => !one.includes('\ud800')),
  list,
  list.map((all) => tuple(...all)),
);
const keys = fc.oneof(element, prefixes);

test('no sort key begins with that of another key', () => {
  const holds = (a: unknown, b: unknown): boolean => sortKey(a).startsWith(sortKey(b)) === (encoded(a) === encoded(b));
  fc.assert(fc.property(keys, keys, holds), { seed: 1, numRuns: 5000 });
});

test('the range of a prefix contains the keys that it selects, and a range after a key excludes that key', () => {
  const holds = (prefix: unknown, key: unknown): boolean => {
    const selector = unwrapChecked('test', createPrefix(prefix, 'prefix'));
    const range = rangeOfPrefix(sortPrefixOf(selector));
    const isInRange = range.from <= sortKey(key) && sortKey(key) < range.to;
    assert.ok(rangeAfter(range, sortKey(key)).from > sortKey(key));
    return isInRange === selectsOf(selector)(encoded(key)) || (isInRange && range.from.length === 1024);
  };
  fc.assert(fc.property(prefixes, keys, holds), { seed: 1, numRuns: 5000 });
});

test('a prefix selects a string that ends in half an emoji, for listings and for watches', () => {
  const key = `tag:${'party 🎉'.slice(0, 7)}`;
  const selector = unwrapChecked('test', createPrefix('tag:', 'prefix'));
  const index = new PrefixIndex<string>();
  index.add(selector, 'watch');
  assert.ok(sortKey(key).startsWith(sortPrefixOf(selector)));
  assert.deepEqual([selectsOf(selector)(encoded(key)), index.candidates(encoded(key))], [true, ['watch']]);
});
