/** A key that has been deleted and purged can be written again by the node that wrote it before. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { kv } from '../../../kv/index.ts';
import { simulate, type TestNode } from '../../../kv/tools/testing/index.ts';

test('a node without a vote sets a purged key again, although the voters reply at different times', () =>
  simulate({ nodes: 4, clusterSize: 3, latencyMs: [0.1, 30], seed: 1 }, async (cluster) => {
    const [voter, , , other] = cluster.nodes as [TestNode, TestNode, TestNode, TestNode];
    const keys = Array.from({ length: 10 }, (_, i) => `key ${i}`);
    await cluster.advance(3000);
    for (const key of keys) {
      await other.run(() => kv.set(key, 1));
      await voter.run(() => kv.delete(key));
    }
    await cluster.advance(2500);
    for (const key of keys) assert.equal(await other.run(() => kv.set(key, 2)), 2);
  }));
