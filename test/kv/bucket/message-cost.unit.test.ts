/** Tests that the binary payloads of store messages are subject to the same cost limits as terms. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { readLearned } from '../../../kv/bucket/learner/feed-messages.ts';
import { readKeysPage } from '../../../kv/bucket/listing-pages.ts';
import { decodeKey } from '../../../kv/key.ts';
import { FIRST_ROUND_MAX, firstConfig } from '../../../kv/membership/config.ts';
import { assertVersion, readConfig } from '../../../kv/membership/messages.ts';
import { ALL_KEYS } from '../../../kv/order.ts';
import { ROUND_MAX } from '../../../kv/storage/fields.ts';
import { assertKey } from '../../../kv/storage/storable.ts';
import { canonicalKey } from '../../../runtime/codec/canonical.ts';
import { LogLimit } from '../../../runtime/node/log-limit.ts';
import { unlessSoak } from '../../kit/soak.ts';

test('a list with millions of elements is refused before it is decoded', { skip: unlessSoak }, () => {
  assert.equal(readKeysPage(new Uint8Array(2 + 4 * 1000).fill(1, 0, 2), ALL_KEYS).entries.length, 1000);
  assert.throws(() => readKeysPage(new Uint8Array(2 + 4 * 3_000_000).fill(1, 0, 2), ALL_KEYS), { code: 'bad_frame' });
  assert.equal(readLearned(Buffer.alloc(2 * 1000, 2), Boolean).list.length, 1000);
  assert.equal(readLearned(Buffer.alloc(2 * 3_000_000, 2), Boolean).list.length, 0);
});

test('a member does not compile the regular expressions in a key', (t) => {
  const keys = [/a/iu, new Set([/a/, /b/]), new RegExp('a'.repeat(5000))].map((key) => canonicalKey(key, true));
  const { mock } = t.mock.method(globalThis, 'RegExp');
  for (const key of keys) assertKey(key);
  assert.equal(mock.callCount(), 0);
  decodeKey(keys[0] as string);
  assert.equal(mock.callCount(), 1, 'decoding the key compiles the expression');
});

test('errors quote little of a refused message, and overlong cluster and member ids are refused', () => {
  const long = 'x'.repeat(1 << 20);
  const isShort = ({ message }: Error): boolean => message.length < 1000;
  assert.throws(() => assertVersion(long), isShort);
  const read = (cluster: string, id: string): unknown =>
    readConfig(firstConfig(cluster, 1, [{ name: 'n1@h', id }], 'disk'));
  assert.ok(read('c', 'r1'));
  assert.throws(() => read(long, 'r1'), { code: 'bad_frame' });
  assert.throws(() => read('c', long), { code: 'bad_frame' });
  const limit = new LogLimit(() => 0);
  assert.deepEqual([limit.admits(`${long} 1`), limit.admits(`${long} 2`)], [true, false]);
});

test('the highest accepted round and the highest first round leave headroom for further rounds', () => {
  assert.ok(Number.isSafeInteger(ROUND_MAX + 2 ** 50));
  assert.ok(FIRST_ROUND_MAX + 2 ** 48 < ROUND_MAX);
});
