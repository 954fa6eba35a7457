/** The pace of handovers, which actors and singletons share. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Rebalancer } from '../../../../kv/coordination/placement/rebalancer.ts';
import { simulate } from '../../../../kv/tools/testing/index.ts';
import type { Self } from '../../../../runtime/index.ts';
import { sleep } from '../singletons/kit.ts';

test('passes keep the pace, run one at a time on request, and end with their owner', () =>
  simulate({ nodes: 1 }, async (cluster) => {
    const moves: string[] = [];
    const runOwner = async (self: Self): Promise<void> => {
      const startMs = Date.now();
      const rebalancer = new Rebalancer(self, { roundMs: 1000, movesMax: 2 }, function* () {
        for (const key of 'abc') yield void moves.push(`${key}${Math.round((Date.now() - startMs) / 1000)}`);
      });
      // The second request shares the first pass, and the third arrives during it.
      for (const waitMs of [500, 1000, 5500, 1500]) {
        rebalancer.request();
        await sleep(waitMs);
      }
    };
    await cluster.nodes[0].run((self) => self.spawn(runOwner));
    await cluster.advance(15_000);
    assert.deepEqual(moves, ['a1', 'b1', 'c2', 'a3', 'b3', 'c4', 'a8', 'b8']);
  }));
