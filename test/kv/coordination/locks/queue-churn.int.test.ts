/** A member has given up tickets that the others have not, while the queue of their lock changes all the time. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ProposerEngine } from '../../../../kv/bucket/proposer/proposer-engine.ts';
import { kv, withLock } from '../../../../kv/index.ts';
import { simulate, type TestCluster, type TestNode } from '../../../../kv/testing/index.ts';

const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

/** Twenty callers a second, who give up after one. */
function churn(node: TestNode, forMs: number): Promise<void> {
  return node.run(async () => {
    for (let ms = 0; ms < forMs; ms += 50, await sleep(50))
      withLock('lock', { timeoutMs: 1000 }, () => undefined).catch(String);
  });
}

/** For longer than the takeover time. */
async function cutForAWhile(cluster: TestCluster, other: string): Promise<void> {
  cluster.cut('n1', other);
  await cluster.advance(1500);
  cluster.heal();
  await cluster.advance(1500);
}

test('a holder whose links are cut in turn keeps its lock amid waiters who come and go', () =>
  simulate({ latencyMs: [13, 17], seeds: 3 }, async (cluster) => {
    const held = cluster.nodes[0].run(() => withLock('lock', () => sleep(15_000).then(() => 'kept')).catch(String));
    await cluster.advance(1000);
    const waiters = Promise.all(cluster.nodes.map((node) => churn(node, 14_000)));
    await cluster.advance(2000);
    for (const other of ['n2', 'n3', 'n2', 'n3']) await cutForAWhile(cluster, other);
    assert.equal(await held, 'kept');
    await waiters;
  }));

test('a member that alone has given up a waiter does not try to erase it after each change of the queue', (t) =>
  simulate({ latencyMs: [1, 2] }, async (cluster) => {
    const [first, , third] = cluster.nodes;
    const held = third.run(() => withLock('lock', () => sleep(12_000)));
    await cluster.advance(500);
    const waited = first.run(() => withLock('lock', () => undefined));
    await cluster.advance(500);
    await cutForAWhile(cluster, 'n2');
    const { mock } = t.mock.method(ProposerEngine.prototype, 'run');
    await churn(third, 5000);
    const erases = mock.calls.filter(({ arguments: [{ kind }] }) => kind === 'erase').length;
    assert.ok(erases > 0 && erases < 10, `${erases} erases`);
    await Promise.all([held, waited]);
  }));

test('the lock of one that died in an outage goes to the first who asks afterwards, at once', () =>
  simulate({ latencyMs: [1, 2], seeds: 3 }, async (cluster) => {
    const [first, second] = cluster.nodes;
    await first.run(() => new Promise((held) => void withLock('lock', () => new Promise(held)).catch(String)));
    cluster.crash(first);
    cluster.cut('n3');
    await cluster.advance(20_000 + 2000 * cluster.random());
    cluster.heal();
    await second.run(async () => {
      await kv.set('key', 1, { noQuorum: 'retry', timeoutMs: 20_000 });
      await withLock('lock', { timeoutMs: 200 }, () => undefined);
    });
  }));
