/** A member restarts behind slow links, where its state transfer takes many round trips. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Random } from '../../kv/tools/testing/random.ts';
import { FaultCluster } from './cluster.ts';
import { ProxyNetwork } from './proxies.ts';

const KEYS = 15_000;
/** Long enough for a busy machine. */
const READY_MS = 300_000;

test('a member that restarts behind 20 ms links copies 15,000 keys and serves them after another member dies', async () => {
  const network = await ProxyNetwork.open(FaultCluster.numbersOf(3), new Random(1));
  const cluster = await FaultCluster.create(network, {
    nodes: 3,
    tuning: { storage: 'memory' },
    seed: 1,
    load: { clients: 1, pauseMs: 10, timeoutMs: 3_000, cheat: 'none' },
  });
  try {
    await Promise.all(cluster.numbers.map((number) => cluster.start(number)));
    await Promise.all(cluster.numbers.map((number) => cluster.ready(number, READY_MS)));
    await cluster.fill(KEYS);
    await network.everywhere('20 ms everywhere', { kind: 'slow', delayMs: 20, jitterMs: 0 }).begin();
    await cluster.kill(3);
    await cluster.start(3);
    await cluster.ready(3, READY_MS);
    await cluster.kill(2);
    assert.equal(await cluster.missing(3, KEYS), 0);
  } finally {
    await cluster.end();
  }
});
