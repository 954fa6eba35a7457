/** A ticket is not taken out by observations between which the members may have changed (10.14). */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ProposerEngine } from '../../../../kv/bucket/proposer/proposer-engine.ts';
import { Cluster, withLock, type Hold } from '../../../../kv/index.ts';
import { Holds } from '../../../../kv/locks/holds.ts';
import { simulate } from '../../../../kv/testing/index.ts';
import { SimulatedNetwork } from '../../../../kv/testing/simulated-network.ts';

/** For as long as it can. */
function take(holds: Hold[]): void {
  withLock('lock', (hold) => new Promise(() => holds.push(hold))).catch(() => undefined);
}

test('three of five give a holder up, the last of them after a newcomer has begun to vouch for it', (t) => {
  const runs = t.mock.method(ProposerEngine.prototype, 'run').mock;
  const blocks = t.mock.method(SimulatedNetwork.prototype, 'block').mock;
  return simulate({ nodes: 7, clusterSize: 5, seed: 6, latencyMs: [1, 1] }, async (cluster) => {
    const holds: Hold[] = [];
    await cluster.advance(4000);
    for (const name of ['n7', 'n1']) {
      await cluster.node(name).run(() => take(holds));
      await cluster.advance(105);
    }
    for (const [i, name] of ['n3', 'n4', 'n5'].entries()) {
      cluster.cut('n7', name);
      await cluster.advance(300 + 100 * i);
    }
    // n4 and n5 do not hear of the change; the Prepare of n4 reaches n3 before it, and n5 after it
    for (const name of ['n1', 'n2', 'n6']) for (const lagging of ['n4', 'n5']) cluster.cut(name, lagging);
    cluster.cut('n3', 'n5');
    const network = blocks.calls.at(-1)?.this as SimulatedNetwork;
    network.slow(3, 4, 420);
    runs.resetCalls();
    await cluster
      .node('n1')
      .run(() => void Cluster.replaceMember('n3@127.0.0.1', 'n6@127.0.0.1').catch(() => undefined));
    await cluster.until(() =>
      runs.calls.some((call) => (call.this as ProposerEngine).view?.me?.name === 'n4@127.0.0.1'),
    );
    await cluster.advance(4);
    network.slow(3, 4, 1);
    cluster.cut('n3', 'n4');
    await cluster.advance(1200);
    cluster.heal();
    for (const name of ['n3', 'n4', 'n5']) cluster.cut('n7', name);
    await cluster.advance(8000);
    assert.equal(holds.filter(({ state }) => state === 'held').length, 1);
  });
});

test('where every promise takes over a second, the lock of a node that is lost is still taken out', (t) => {
  const blocks = t.mock.method(SimulatedNetwork.prototype, 'block').mock;
  const erased = t.mock.method(Holds.prototype, 'onErased').mock;
  return simulate({ nodes: 7, seed: 1, latencyMs: [1, 1.1] }, async (cluster) => {
    await cluster.node('n7').run(() => take([]));
    await cluster.advance(2000);
    cluster.cut('n7');
    const network = blocks.calls.at(-1)?.this as SimulatedNetwork;
    for (let a = 0; a < 6; a++) for (let b = 0; b < a; b++) network.slow(a, b, 600);
    await cluster.advance(15_000);
    assert.ok(erased.callCount() > 0);
  });
});
