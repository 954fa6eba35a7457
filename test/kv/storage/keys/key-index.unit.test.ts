/** Tests the ordered index of a key table against a sorted Map. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ORDERED_BYTES_MAX } from '../../../../kv/order.ts';
import { KeyIndex } from '../../../../kv/storage/keys/key-index.ts';
import { Random } from '../../../../kv/tools/testing/random.ts';

const LONGEST = ORDERED_BYTES_MAX + 32;

for (const longShare of [0, 0.1, 1])
  test(`an index matches a sorted Map as it grows and shrinks, with a share of ${longShare} of long keys`, () => {
    const [index, model, random] = [new KeyIndex(), new Map<string, number>(), new Random(1)];
    const emptyBytes = index.bytes;
    const keys = Array.from({ length: 4000 }, (_, i) =>
      `${String.fromCharCode(random.below(256))}${i}`.padEnd(random.chance(longShare) ? LONGEST : 0, '\xff'),
    );
    for (const addShare of [0.9, 0.1, 0.5, 0.02, 0.9]) {
      for (let i = 0; i < 8000; i++) {
        const [key, value] = [random.pick(keys), 2 ** 40 - 1 - i];
        if (random.chance(addShare)) {
          index.add(key, value);
          model.set(key, model.get(key) ?? value);
        } else {
          index.delete(key);
          model.delete(key);
        }
      }
      for (const start of ['', random.pick(keys)]) {
        const expected = [...model].filter(([key]) => key >= start).sort(([a], [b]) => (a < b ? -1 : 1));
        assert.deepEqual([...index.from(start)], expected);
        const below = [...model].filter(([key]) => key < start).sort(([a], [b]) => (a < b ? 1 : -1));
        assert.deepEqual([...index.from(start, true)], below);
      }
    }
    for (const key of keys) index.delete(key);
    assert.deepEqual([[...index.from('')], index.bytes], [[], emptyBytes]);
  });

test('an index that is used as a queue does not grow', () => {
  const index = new KeyIndex();
  const keyOf = (i: number): string => `${i}`.padStart(20, '0');
  for (let i = 0; i < 100_000; i++) {
    index.add(keyOf(i), i);
    index.delete(keyOf(i - 1000));
  }
  assert.ok(index.bytes < 100 * 1000, `1,000 keys take ${index.bytes} bytes`);
});
