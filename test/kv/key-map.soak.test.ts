/**
 * V8 does not hash the contents of very long strings. These tests check that such keys still cause no collisions in the
 * store.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Admission } from '../../kv/bucket/admission.ts';
import { kv, PaxosKV, withLock, withLocks } from '../../kv/index.ts';
import { KeyMap } from '../../kv/key-map.ts';
import { createPut } from '../../kv/paxos/operation.ts';
import { Random } from '../../kv/tools/testing/random.ts';
import { simulate } from '../../kv/tools/testing/index.ts';
import { HASHED_CHARACTERS_MAX } from '../../runtime/term/map-keys.ts';

const longKey = (i: number): string => String(i).padStart(HASHED_CHARACTERS_MAX + 1, 'x');

test('a KeyMap has the same entries as a Map, in the same order', () => {
  const random = new Random(3);
  const [one, other] = [new KeyMap<number>(), new Map<string, number>()];
  for (let i = 0; i < 2000; i++) {
    const key = longKey(random.below(20)).slice(random.pick([0, 1, HASHED_CHARACTERS_MAX]));
    if (random.chance(0.4)) assert.equal(one.delete(key), other.delete(key));
    else for (const map of [one, other]) map.set(key, i);
    assert.deepEqual([one.has(key), one.get(key), one.size], [other.has(key), other.get(key), other.size]);
  }
  const each: unknown[] = [];
  one.forEach((value, key) => each.push([key, value]));
  assert.deepEqual([[...one], each, [...one.keys()]], [[...other], [...other], [...other.keys()]]);
});

test('no Map or Set in the store accumulates long keys', async (t) => {
  const counts = new WeakMap<object, number>();
  let most = 0;
  const note = (where: Pick<Set<unknown>, 'has' | 'size'>, key: unknown): void => {
    if (typeof key !== 'string' || key.length <= HASHED_CHARACTERS_MAX || where.has(key)) return;
    counts.set(where, (counts.get(where) ?? 0) + 1);
    most = Math.max(most, Math.min(where.size + 1, counts.get(where) as number));
  };
  for (const [prototype, name] of [
    [Map.prototype, 'set'],
    [Set.prototype, 'add'],
  ] as const) {
    const original = Reflect.get(prototype, name) as (this: unknown, ...args: unknown[]) => unknown;
    t.after(() => Reflect.set(prototype, name, original));
    Reflect.set(prototype, name, function (this: Set<unknown>, ...args: unknown[]) {
      note(this, args[0]);
      return original.apply(this, args);
    });
  }
  const keys = Array.from({ length: 40 }, (_, i) => longKey(i));
  await simulate({ storage: 'memory' }, async (cluster) => {
    const [n1, n2, n3] = cluster.nodes;
    const pid = await n3.run((self) => self.spawn((own) => own.receive()));
    const use = async (key: string): Promise<void> => {
      const watch = PaxosKV.watch(key)[Symbol.asyncIterator]();
      await Promise.all([watch.next(), PaxosKV.put(key, 0, { pid }), PaxosKV.put([key], 0, { key })]);
      await withLock(key, () => kv.update<number>({ key }, (count) => (count ?? 0) + 1));
      await watch.return?.();
    };
    await Promise.all([n1, n2].map((node) => node.run(() => Promise.all(keys.map(use)))));
    await n1.run(() => withLocks(keys, () => null));
    cluster.crash(n3);
    await cluster.restart(n3);
    await cluster.advance(10_000);
    assert.equal((await n1.run(() => PaxosKV.keys())).length, keys.length);
  });
  assert.ok(most <= 16, `${most} long keys in one collection`);
  assert.equal(new Set(keys).size, most, 'control: the instrumentation detects a Set of long keys');
});

test('the proposer admits few operations with long keys at a time', () => {
  const admitted = (key: string): number => {
    const admission = new Admission(() => true);
    return Array.from({ length: 200 }, () => admission.enter(createPut(key, '', null), 0)).filter(Boolean).length;
  };
  assert.deepEqual([admitted('short'), admitted('x'.repeat(500_000))], [200, 3]);
});
