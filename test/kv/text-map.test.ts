/** The texts of a member's table lie outside of the heap: it is a Map all the same. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { TextMap, type Written } from '../../kv/bucket/memory/text-map.ts';
import { Random } from '../../kv/testing/random.ts';

const written = (text: string): Written => ({ buffer: Buffer.from(text, 'latin1'), position: text.length });
const sorted = (map: Iterable<readonly [string, string]>): unknown[] => [...map].sort(([a], [b]) => (a < b ? -1 : 1));

test('it holds what a Map holds, whatever comes, changes its length and goes; copies stay as they were', () => {
  const random = new Random(7);
  const texts = new TextMap();
  const map = new Map<string, string>();
  const copies: [TextMap, Map<string, string>][] = [];
  const lengths = [0, 3, 40, 60, 300, 70_000];
  for (let i = 0; i < 150_000; i++) {
    const key = `${'k'.repeat(random.below(5) * 20)}${random.below(3000)}\u00ff`;
    // most have the same length again: they are written where they were
    const length = random.chance(0.7) ? key.length : (lengths[random.chance(0.001) ? 5 : random.below(5)] as number);
    if (random.chance(0.3)) assert.equal(texts.delete(key), map.delete(key));
    else {
      const value = String.fromCharCode(random.below(256)).repeat(length);
      texts.set(key, written(value));
      map.set(key, value);
    }
    assert.equal(texts.get(key), map.get(key));
    assert.equal(texts.size, map.size);
    if (i % 40_000 === 0) copies.push([texts.copy(), new Map(map)]);
  }
  for (const [one, other] of [[texts, map] as const, ...copies]) {
    assert.deepEqual(sorted(one), sorted(other));
    for (const key of other.keys()) assert.ok(one.has(key) && !one.has(`${key}?`));
    // a copy is a map of its own
    one.set('new', written('value'));
    assert.equal(one.get('new'), 'value');
  }
});

test('it takes room for what is there, not for what was', () => {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as () => void;
  const bytes = (): number => {
    collect();
    collect(); // the memory of buffers is given back beside the first one
    return process.memoryUsage().arrayBuffers;
  };
  const before = bytes();
  const texts = new TextMap();
  // one in a thousand stays, among changes of one that is never as long as it was
  for (let i = 0; i < 200_000; i++) {
    texts.set('hot', written('x'.repeat(1000 + (i % 7))));
    if (i % 1000 === 0) texts.set(`stays ${i}`, written('y'));
  }
  // and a copy that was made for a while costs nothing when it is gone
  for (let i = 0; i < 1000; i++) {
    texts.copy();
    texts.set(`later ${i}`, written('z'));
  }
  const used = bytes() - before;
  assert.ok(used < 500_000, `${used} bytes for 1200 short texts and a long one`);
  assert.equal(texts.size, 1201);
});
