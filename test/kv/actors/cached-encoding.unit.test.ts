/** The cached encoding by which an actor notices changes of its initial state. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CachedEncoding } from '../../../kv/actors/state/cached-encoding.ts';
import { tryEncode } from '../../../kv/actors/state/snapshot.ts';

const create = () => ({
  zero: 0,
  inner: { a: 1, b: undefined } as Record<string, unknown>,
  list: [{ id: 1 }, [2], NaN] as unknown[],
  empty: [] as unknown[],
});

const CHANGES: Record<string, (value: ReturnType<typeof create>) => unknown> = {
  'a changed field': (value) => Object.assign(value.list[0] as object, { id: 2 }),
  'a negative zero': (value) => (value.zero = -0),
  'an added field': (value) => (value.inner['c'] = undefined),
  'a deleted field': (value) => delete value.inner['b'],
  'reordered fields': (value) => (delete value.inner['a'], (value.inner['a'] = 1)),
  'an added element': (value) => value.empty.push(undefined),
  'a removed element': (value) => value.list.pop(),
  'a replaced part': (value) => (value.list[1] = [3]),
  'a map': (value) => (value.inner['b'] instanceof Map ? value.inner['b'].set(1, 2) : (value.inner['b'] = new Map())),
  'a function': (value) => (value.inner['b'] = () => 1),
  'a cycle': (value) => (value.inner['b'] = value),
};

test('it has the current encoding after any two changes', () => {
  for (const [name, change] of Object.entries(CHANGES))
    for (const [nextName, next] of Object.entries(CHANGES)) {
      const value = create();
      const cached = new CachedEncoding(value);
      const before = cached.current;
      change(value);
      assert.notEqual(cached.current, before, name);
      assert.equal(cached.current, tryEncode(value), name);
      next(value);
      assert.equal(cached.current, tryEncode(value), `${name}, and then ${nextName}`);
    }
});
