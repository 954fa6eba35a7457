/** The option `placement` decides which node starts a singleton. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Paxtor, type SingletonOptions } from '../../../../kv/index.ts';
import { simulate, type TestNode } from '../../../../kv/tools/testing/index.ts';
import { Where } from './kit.ts';

const KEYS = Array.from({ length: 30 }, (_, i) => i);

/** Uses every key from one node, and resolves to the nodes that run them. */
function place(from: TestNode, options: SingletonOptions): Promise<string[]> {
  return from.run(async () => {
    const nodes = [];
    for (const key of KEYS) nodes.push((await Paxtor.whereis(Paxtor.name(key, Where, options))).node);
    return nodes;
  });
}

test('by default, singletons are spread evenly', () =>
  simulate({}, async ({ nodes }) => {
    const placed = await place(nodes[0], {});
    for (const { quorate } of nodes) assert.ok(placed.filter((node) => node === quorate.node.name).length >= 8);
  }));

test('singletons that start at the same time are spread evenly', () =>
  simulate({ nodes: 2 }, ({ nodes: [n1] }) =>
    n1.run(async () => {
      await Paxtor.whereis(Paxtor.name('makes one node more loaded', Where));
      const pids = await Promise.all(KEYS.map((key) => Paxtor.whereis(Paxtor.name(key, Where))));
      const own = pids.filter(({ node }) => node === n1.quorate.node.name).length;
      assert.ok(own >= 14 && own <= 16, String(own));
    }),
  ));

test("placement 'local' chooses the node of the first caller", () =>
  simulate({}, async ({ nodes: [, n2] }) => {
    assert.deepEqual(new Set(await place(n2, { placement: 'local' })), new Set(['n2@127.0.0.1']));
  }));

test("placement 'hash' chooses the same node for every caller", () =>
  simulate({}, async (cluster) => {
    const options = { placement: 'hash', idleMs: 100 } as const;
    const placed = await place(cluster.nodes[0], options);
    assert.equal(new Set(placed).size, 3);
    await cluster.advance(2000);
    assert.equal(await cluster.nodes[1].run(() => Paxtor.lookup(Paxtor.name(29, Where))), undefined);
    assert.deepEqual(await place(cluster.nodes[1], options), placed);
  }));

test('a placement function must choose one of the nodes that it is given', () =>
  simulate({}, async ({ nodes: [n1] }) => {
    await assert.rejects(place(n1, { placement: () => 'nowhere' }), { code: 'invalid_value' });
    const placed = await place(n1, { placement: (nodes, key) => nodes[(key as number) % 3] as string });
    assert.deepEqual(
      placed,
      KEYS.map((key) => `n${1 + (key % 3)}@127.0.0.1`),
    );
  }));
