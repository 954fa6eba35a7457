/** Tests that a TextMap behaves like a Map, although its contents are outside the heap. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cursor, type Frozen, type Written } from '../../../../kv/storage/keys/block.ts';
import { TextMap } from '../../../../kv/storage/keys/text-map.ts';
import { Random } from '../../../../kv/tools/testing/random.ts';
import { retainedMemory } from '../../../kit/heap.ts';

const written = (text: string): Written => ({ buffer: Buffer.from(text, 'latin1'), position: text.length });
const text = (bytes: Uint8Array, start: number, end: number): string =>
  Buffer.from(bytes.subarray(start, end)).toString('latin1');
const isMarked = (value: string): boolean => value.startsWith('m');
const sorted = (map: Iterable<readonly [string, string]>): unknown[] => [...map].sort(([a], [b]) => (a < b ? -1 : 1));

function* pairsOf(frozen: readonly Frozen[], onlyMarked = false): Generator<[string, string]> {
  for (const cursor = new Cursor(frozen); cursor.advance();) {
    const { block, at } = cursor;
    if (!onlyMarked || block.isMarked(at)) yield [block.key(at), block.value(at, text)];
  }
}

test('a TextMap matches a Map through random changes, and its frozen views do not change', () => {
  const random = new Random(7);
  const texts = new TextMap();
  const map = new Map<string, string>();
  const copies: [Frozen[], Map<string, string>][] = [];
  const lengths = [0, 3, 40, 60, 300, 70_000];
  for (let i = 0; i < 150_000; i++) {
    const key = `${'k'.repeat(random.below(5) * 20)}${random.below(3000)}\u00ff`;
    const length = random.chance(0.7) ? key.length : (lengths[random.chance(0.001) ? 5 : random.below(5)] as number);
    if (random.chance(0.3)) assert.equal(texts.delete(key), map.delete(key));
    else {
      const value = String.fromCharCode(random.below(256)).repeat(length);
      texts.set(key, written(value), isMarked(value));
      map.set(key, value);
    }
    assert.equal(texts.get(key, text), map.get(key));
    assert.equal(texts.size, map.size);
    if (i % 10_000 === 0) copies.push([texts.freeze(), new Map(map)]);
  }
  for (const [one, other] of [[texts.freeze(), map] as const, ...copies])
    assert.deepEqual(sorted(pairsOf(one)), sorted(other));
  for (const key of map.keys()) assert.ok(texts.get(key, text) === map.get(key) && !texts.delete(`${key}?`));
  const marked = sorted([...map].filter(([, value]) => isMarked(value)));
  assert.ok(marked.length > 0 && texts.freeze(true).length < texts.freeze().length);
  assert.deepEqual(sorted(pairsOf(texts.freeze(true), true)), marked);
});

test('a TextMap frees the memory of overwritten and deleted values', () => {
  const bytes = (): number => retainedMemory().arrayBuffers;
  const before = bytes();
  const texts = new TextMap();
  // A few records stay among many overwrites of one key.
  for (let i = 0; i < 200_000; i++) {
    texts.set('hot', written('x'.repeat(1000 + (i % 7))));
    if (i % 1000 === 0) texts.set(`stays ${i}`, written('y'));
  }
  // A frozen view costs nothing once it has been dropped.
  for (let i = 0; i < 1000; i++) {
    texts.freeze();
    texts.set(`later ${i}`, written('z'));
  }
  // A large value is freed even if it was the last one written.
  const setLong = (): void => texts.set('long', written('x'.repeat(1_000_000)));
  setLong();
  texts.delete('long');
  const used = bytes() - before;
  assert.ok(used < 500_000, `${used} bytes for 1200 short values and a longer one`);
  assert.equal(texts.size, 1201);
});
