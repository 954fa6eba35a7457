/** Tests round trips of up to 140 ms, where timeouts that suit a data center are too short. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { kv, PaxosKV } from '../../../../kv/index.ts';
import { simulate } from '../../../../kv/tools/testing/index.ts';

test('the first put of an idle non-voting node has a known outcome, however much the reply latencies vary', () =>
  simulate({ seeds: 25, nodes: 4, clusterSize: 3, latencyMs: [1, 70] }, async (cluster) => {
    for (let key = 0; key < 6; key++) {
      // The members purge a key at ballots that the non-voting node has not seen.
      await cluster.node('n1').run(async () => {
        for (let i = 0; i < 6; i++) await kv.set('x', i);
        await kv.delete('x');
      });
      await cluster.advance(2500);
      assert.deepEqual(await cluster.node('n4').run(() => PaxosKV.put(key, 1)), { ok: true, value: 1 });
    }
  }));
