import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bucketSortPrefix, sortKeyOfRegister, toRegisterKey } from '../../../kv/backends/register-order.ts';
import { prefixOf, registerKey } from '../../../kv/backends/registers.ts';
import { sortKeyOf } from '../../../kv/order.ts';
import { tuple } from '../../../runtime/index.ts';
import { canonicalKey } from '../../../runtime/internal.ts';

test('the register of a key sorts by its bucket, and then as the key does', () => {
  const keys = ['', 'a', 'é\0', 'x'.repeat(2000), 7, -1.5, [], [1, 'a'], tuple('a', 2), { a: 1 }, true, new Date(5)];
  for (const key of keys.map((term) => canonicalKey(term)))
    for (const bucket of ['a', 'ab', 'é'.repeat(200)]) {
      const register = toRegisterKey(prefixOf('$bucket', bucket), key);
      assert.equal(sortKeyOfRegister(register), bucketSortPrefix(bucket) + sortKeyOf(key));
    }
  assert.ok(!bucketSortPrefix('ab').startsWith(bucketSortPrefix('a')));
});

test('any other register sorts as its tuple does', () => {
  const key = registerKey('test', '$lock', 'lock', 'a');
  assert.equal(sortKeyOfRegister(key), sortKeyOf(key));
});
