/** Round trips near the limit of 150 ms, where times that suit a machine room are too short. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { kv, PaxosKV } from '../../../../kv/index.ts';
import { simulate } from '../../../../kv/tools/testing/index.ts';

test("the first put of a client that was idle is sure of its outcome, however the members' answers are spread", () =>
  simulate({ seeds: 25, nodes: 4, clusterSize: 3, latencyMs: [1, 70] }, async (cluster) => {
    for (let key = 0; key < 6; key++) {
      // the members forget a key, at ballots that the client has not heard of
      await cluster.node('n1').run(async () => {
        for (let i = 0; i < 6; i++) await kv.set('x', i);
        await kv.delete('x');
      });
      await cluster.advance(2500);
      assert.deepEqual(await cluster.node('n4').run(() => PaxosKV.put(key, 1)), { ok: true, value: 1 });
    }
  }));
