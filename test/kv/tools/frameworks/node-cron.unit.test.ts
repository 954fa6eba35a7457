/** The run coordinator on simulated clusters. test/docs/examples.int.test.ts runs it with the real node-cron. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runCoordinator } from '../../../../kv/tools/frameworks/node-cron.ts';
import { simulate, type TestNode } from '../../../../kv/tools/testing/index.ts';

function shouldRun(node: TestNode, second: number, name = 'report', ttlMs = 30_000): Promise<boolean> {
  return node.run(() => runCoordinator.shouldRun(`${name}:${new Date(second * 1000).toISOString()}`, ttlMs));
}

test('exactly one node wins each tick of each task, in whatever order the claims arrive', () =>
  simulate({ nodes: 3, seeds: 3 }, async ({ nodes }) => {
    const countWinners = async (second: number, name: string): Promise<number> =>
      (await Promise.all(nodes.map((node) => shouldRun(node, second, name)))).filter(Boolean).length;
    for (const second of [2, 1, 3])
      assert.deepEqual(await Promise.all([countWinners(second, 'mail:a'), countWinners(second, 'mail:b')]), [1, 1]);
  }));

test('a tick does not run again after its claim has been discarded', () =>
  simulate({ nodes: 3 }, async ({ nodes: [n1, n2] }) => {
    for (let second = 1; second <= 40; second++) assert.equal(await shouldRun(n1, second), true);
    for (let second = 1; second <= 40; second++) assert.equal(await shouldRun(n2, second), false);
  }));

test('a node that is partitioned during its claim still wins the tick when the partition heals', () =>
  simulate({ nodes: 3, latencyMs: [2, 2] }, async (cluster) => {
    const [n1] = cluster.nodes;
    for (let delayMs = 0; delayMs < 10; delayMs++) {
      const claim = shouldRun(n1, delayMs);
      await cluster.advance(delayMs);
      cluster.cut(n1);
      await cluster.advance(12_000);
      cluster.heal();
      assert.equal(await claim, true);
    }
  }));

test('a claim without a quorum times out', () =>
  simulate({ nodes: 3 }, async (cluster) => {
    cluster.cut('n1');
    await assert.rejects(shouldRun(cluster.nodes[0], 1, 'report', 2000), {
      code: 'timeout',
      details: { condition: 'tick_claim_timed_out', outcome: 'unknown', name: 'report', timeoutMs: 2000 },
    });
  }));

test('two tasks with one name are reported instead of skipping each other silently', () =>
  simulate({ nodes: 1 }, async ({ nodes: [n1] }) => {
    assert.equal(await shouldRun(n1, 1), true);
    await assert.rejects(shouldRun(n1, 1), { code: 'invalid_value', message: /own name/ });
  }));

test('a key without a time is refused', () =>
  assert.rejects(runCoordinator.shouldRun('report', 1000), { code: 'invalid_value' }));
