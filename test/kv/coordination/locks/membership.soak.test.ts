/** Locks while the membership changes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster, Paxtor, withLock } from '../../../../kv/index.ts';
import { simulate, type TestCluster } from '../../../../kv/tools/testing/index.ts';
import { times } from '../../../kit/soak.ts';
import { holding, request, TIMES, type Request } from '../../kit/lock-requests.ts';

const { leaseMs, stopMs } = TIMES;
const latencyMs = [1, 2] as const;

/** Returns true if the second request has not been granted, or was granted after the first holder had time to stop. */
function isExclusive(first: Request, second: Request): boolean {
  return second.hold === null || second.grantedMs - first.lostMs >= stopMs;
}

test('negative control: the exclusion check rejects a steal', () =>
  simulate({}, async ({ nodes: [n1, n2] }) => {
    assert.equal(isExclusive(await holding(n1, 'lock'), await holding(n2, 'lock', { steal: true })), false);
  }));

const CHANGES: Readonly<Record<string, (cluster: TestCluster) => Promise<unknown>>> = {
  'a member hands over its vote': (cluster) => cluster.stop('n3'),
  async 'the cluster shrinks'(cluster) {
    const resized = cluster.node('n1').run(() => Cluster.resizeCluster(2));
    await cluster.advance(1000);
    await cluster.stop('n3');
    await resized;
  },
};

for (const [when, change] of Object.entries(CHANGES))
  test(`no lock is lost when ${when}`, () =>
    simulate({ nodes: 4, clusterSize: 3, latencyMs: [60, 70] }, async (cluster) => {
      const [n1] = cluster.nodes;
      const keys = Array.from({ length: 100 }, (_, i) => `${i}`.padEnd(15_000));
      const holds = await n1.run(() => Promise.all(keys.map((key) => Paxtor.lock(key))));
      await change(cluster);
      await cluster.advance(2 * leaseMs);
      assert.equal(n1.quorate.status?.members.includes('n3@127.0.0.1'), false);
      assert.equal(holds.filter(({ signal }) => signal.aborted).length, 0);
    }));

test('holders do not overlap when the cluster shrinks during a partial partition', () =>
  simulate({ nodes: 5, seeds: times(8), latencyMs }, async (cluster) => {
    const first = await holding(cluster.node('n1'), 'lock');
    const second = await request(cluster.node('n4'), 'lock');
    for (const one of ['n1', 'n2']) for (const other of ['n4', 'n5']) cluster.cut(one, other);
    await cluster.advance(25_000 + cluster.random() * 5000);
    await cluster.node('n4').run(() => Cluster.resizeCluster(3));
    await cluster.until(() => second.hold !== null, { withinMs: 3 * leaseMs });
    assert.ok(isExclusive(first, second));
  }));

test('holders do not overlap when a member is replaced while the holder loses its links one by one', () =>
  simulate({ nodes: 7, clusterSize: 5, seeds: times(12), latencyMs }, async (cluster) => {
    const first = await holding(cluster.node('n7'), 'lock');
    const second = await request(cluster.node('n1'), 'lock');
    const unreachable = ['n3', 'n4', 'n5'];
    for (const name of unreachable) {
      cluster.cut('n7', name);
      await cluster.advance((cluster.random() * leaseMs) / 2);
    }
    for (const name of ['n1', 'n2', 'n6']) for (const lagging of ['n4', 'n5']) cluster.cut(name, lagging);
    const replace = (): void => void Cluster.replaceMember('n3@127.0.0.1', 'n6@127.0.0.1').catch(() => undefined);
    await cluster.node('n1').run(replace);
    await cluster.advance(cluster.random() * leaseMs);
    cluster.heal();
    for (const name of unreachable) cluster.cut('n7', name);
    await cluster.advance(4 * leaseMs);
    assert.ok(isExclusive(first, second));
    assert.equal([first, second].filter(({ hold }) => hold?.state === 'held').length, 1);
  }));

test('a crashed holder is replaced even if every round trip takes over a second', () =>
  simulate({ nodes: 5, latencyMs: [520, 540], leaseMs: 15_000 }, async (cluster) => {
    await holding(cluster.node('n5'), 'lock');
    cluster.crash('n5');
    await cluster.node('n1').run(() => withLock('lock', { timeoutMs: 45_000 }, () => undefined));
  }));

test('the restart of a member does not slow down a queue of waiters', () =>
  simulate({ latencyMs }, async (cluster) => {
    const [n1, n2] = cluster.nodes;
    const first = await holding(n1, 'lock');
    const all = n2.run(() => Promise.all(Array.from({ length: 50 }, () => withLock('lock', Date.now))));
    await cluster.advance(1000);
    cluster.crash('n3');
    await cluster.restart('n3');
    await cluster.advance(1000);
    const releasedMs = cluster.now.getTime();
    await n1.run(first.finish);
    const tookMs = Math.max(...(await all)) - releasedMs;
    assert.ok(tookMs < 50 * 10, `the duration is above the limit: ${tookMs} ms`);
  }));
