/** Tests that listings yield the keys in order, with `prefix`, `after` and `limit`. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AcceptorEngine } from '../../../kv/bucket/acceptor/acceptor-engine.ts';
import { AcceptorServer } from '../../../kv/bucket/acceptor/acceptor-server.ts';
import { readKeysPage } from '../../../kv/bucket/listing-pages.ts';
import { kv, PaxosKV, Versions, type ScanOptions } from '../../../kv/index.ts';
import { ALL_KEYS } from '../../../kv/order.ts';
import { simulate } from '../../../kv/tools/testing/index.ts';
import { Random } from '../../../kv/tools/testing/random.ts';
import { tuple } from '../../../runtime/index.ts';
import { times, unlessSoak } from '../../kit/soak.ts';

async function collect<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = [];
  for await (const item of items) all.push(item);
  return all;
}

/** In the documented order. The two last strings are in the opposite order in UTF-16. */
const ORDERED: readonly unknown[] = [
  [-2.5, 0, 9, 10, 2n ** 64n, new Date(-1), new Date(5)],
  ['', 'a', 'a\0', 'a10', 'a9', 'ab', 'b', 'é', '\uffee', '😀'],
  [[], [9], [10], ['a'], ['a', 9], ['a', 10], ['a', 'b'], ['ab'], tuple('a'), tuple('a', 1), tuple('b'), { a: 1 }],
].flat();

/** Each prefix with the first and the last key that it selects. */
const PREFIXES = [
  [undefined, 0, ORDERED.length - 1],
  ['', 7, 16],
  ['a', 8, 12],
  [[], 17, 24],
  [['a'], 20, 23],
  [tuple('a'), 25, 26],
] as const;

for (const nodes of [1, 3])
  test(`listings match a sorted model through random writes, on ${nodes} nodes`, () =>
    simulate({ nodes, seeds: times(2), storage: 'memory' }, async (cluster) => {
      const random = new Random(Math.floor(cluster.random() * 2 ** 30));
      const model = new Map<number, number>();
      await cluster.nodes[0].run(() => Versions.append('hidden', 1));
      for (let step = 0; step < 150; step++) {
        const written = random.below(ORDERED.length);
        if (random.chance(0.7)) model.set(written, step);
        else model.delete(written);
        await random.pick(cluster.nodes).run(() => kv.set(ORDERED[written], model.get(written) ?? null));

        const [prefix, first, last] = random.pick(PREFIXES);
        const after = random.chance(0.3) ? -1 : random.below(ORDERED.length);
        const limit = random.pick([1, 2, 5, Infinity]);
        const expected = ORDERED.map((key, i) => ({ key, value: model.get(i) }))
          .filter(({ value }, i) => value !== undefined && i >= first && i <= last && i > after)
          .slice(0, limit);
        const keys = expected.map(({ key }) => key);
        const options: ScanOptions = { prefix, after: ORDERED[after], limit };
        const listed = await random
          .pick(cluster.nodes)
          .run(() => Promise.all([collect(kv.list(options)), collect(PaxosKV.scan(options)), PaxosKV.keys(options)]));
        assert.deepEqual(listed, [expected, keys, keys]);
      }
    }));

test('members that each missed other keys give complete pages', () =>
  simulate({ nodes: 3, seeds: 1, storage: 'memory' }, async (cluster) => {
    const [n1, n2, n3] = cluster.nodes;
    await n1.run(() => kv.set(0, 1));
    cluster.cut(n3);
    for (const key of [1, 2, 3]) await n1.run(() => kv.set(key, 1));
    cluster.heal();
    await n3.run(() => kv.set(4, 1, { noQuorum: 'retry' }));
    cluster.cut(n1);
    for (const limit of [1, 2, 3, 4, 5])
      assert.deepEqual(await n2.run(() => PaxosKV.keys({ limit })), [0, 1, 2, 3, 4].slice(0, limit));
  }));

test('a member sends only the keys of the page or of the watched prefix, and no values', (t) =>
  simulate({ nodes: 1, seeds: 1, storage: 'memory' }, ({ nodes: [n1] }) =>
    n1.run(async () => {
      await Promise.all(Array.from({ length: 2500 }, (_, i) => kv.set([i % 500, i], 'value')));
      assert.equal((await PaxosKV.keys()).length, 2500);
      const { mock } = t.mock.method(AcceptorServer, 'call');
      await collect(kv.list({ after: [250], limit: 10 }));
      const watch = kv.watch({ prefix: [7] });
      await watch.next();
      await watch.return?.();
      const replies = await Promise.all(mock.calls.map(({ result }) => result as Promise<unknown>));
      const values = replies.map((reply) => readKeysPage(reply, ALL_KEYS).entries.map(([, { cell }]) => cell?.value));
      assert.deepEqual(values, [Array(10).fill(null), Array(5).fill(null)]);
    }),
  ));

test('a listing waits for an index that takes longer to build than any timeout', { skip: unlessSoak }, (t) =>
  simulate({ nodes: 3, seeds: 1, storage: 'memory', latencyMs: [20, 20] }, ({ nodes: [n1] }) =>
    n1.run(async () => {
      await kv.set('key', 1);
      const { mock } = t.mock.method(AcceptorEngine.prototype, 'ensureIndex', () => false);
      setTimeout(() => mock.restore(), 40_000);
      assert.deepEqual(await PaxosKV.keys(), ['key']);
      assert.ok(mock.callCount() > 100);
    }),
  ),
);

test('after must be a key, and null is refused', () => {
  for (const after of [null, () => 1])
    assert.throws(() => kv.list({ after }), {
      code: 'invalid_value',
      details: { outcome: 'not-applied', path: 'options.after' },
    });
});
