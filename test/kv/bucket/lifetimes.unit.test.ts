/** Tests that registers with a lifetime last exactly as long as that lifetime. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { kv, PaxosKV } from '../../../kv/index.ts';
import { simulate } from '../../../kv/tools/testing/index.ts';

test('compareAndSet with the same value renews the TTL, and a write that finds another owner does not', () =>
  simulate({}, async (cluster) => {
    const [n1] = cluster.nodes;
    await n1.run(async () => {
      const longer = { until: PaxosKV.now() + 60_000 };
      for (const key of ['renewed', 'left']) await kv.set(key, 'anna', { until: PaxosKV.now() + 1000 });
      assert.equal(await kv.compareAndSet('renewed', 'anna', 'anna', longer), true);
      assert.equal(await kv.compareAndSet('left', 'bert', 'bert', longer), false);
      assert.equal(await kv.update('left', (owner) => owner ?? 'bert', longer), 'anna');
    });
    await cluster.advance(2000);
    assert.deepEqual(await n1.run(() => PaxosKV.keys()), ['renewed']);
  }));

test('with disk storage, a key that a node binds to itself survives restarts of other nodes, but not a full restart', () =>
  simulate({ storage: 'disk', seeds: 3 }, async (cluster) => {
    const [n1, n2, n3] = cluster.nodes;
    await n1.run(() => kv.set('here', 1, { node: n1.quorate.node.name }));
    const after = async (...nodes: (typeof n1)[]): Promise<unknown> => {
      for (const node of nodes) cluster.crash(node);
      await Promise.all(nodes.map((node) => cluster.restart(node)));
      await cluster.advance(5000);
      return n2.run(() => kv.get('here'));
    };
    assert.deepEqual([await after(n2), await after(n3), await after(n1, n2, n3)], [1, 1, null]);
  }));
