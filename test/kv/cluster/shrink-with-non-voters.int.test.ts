/** A shrink and a client want the same seat: that of a member that stops. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster, PaxosKV } from '../../../kv/index.ts';
import { simulate, type TestCluster } from '../../../kv/testing/index.ts';

const SEVEN = { seed: 1, nodes: 7, clusterSize: 5 } as const;

/** The members, by the part of their names before the `@`, after these were stopped at once during a resize. */
async function shrink(cluster: TestCluster, asked: string, seats: number, stopped: readonly string[]): Promise<string> {
  const n1 = cluster.node('n1');
  await n1.run(() => PaxosKV.put('key', 'value'));
  const resized = cluster.node(asked).run(() => Cluster.resizeCluster(seats));
  await cluster.advance(500);
  await Promise.all([resized, ...stopped.map((name) => cluster.stop(name))]);
  await cluster.advance(3000);
  assert.equal(n1.quorate.status?.clusterSize, seats);
  assert.deepEqual(await n1.run(() => PaxosKV.get('key')), { ok: true, value: 'value' });
  return String(n1.quorate.status?.members.map((name) => name.split('@')[0]).sort());
}

for (const asked of ['n1', 'n7']) {
  test(`the seats of those who stop go to a shrink that waits on ${asked}, not to the clients`, () =>
    simulate(SEVEN, async (cluster) => assert.equal(await shrink(cluster, asked, 3, ['n4', 'n5']), 'n1,n2,n3')));
}

test('a seat more than the shrink wants goes to a client', () =>
  simulate(SEVEN, async (cluster) => assert.equal(await shrink(cluster, 'n1', 4, ['n4', 'n5']), 'n1,n2,n3,n6')));

test('so do seats without which those who stay would be no quorum', () =>
  simulate({ seed: 1, nodes: 5, clusterSize: 4 }, async (cluster) =>
    assert.equal(await shrink(cluster, 'n1', 3, ['n3', 'n4']), 'n1,n2,n5'),
  ));

test('and that which a shrink cannot take, as it waits behind a replacement', () =>
  simulate({ seed: 1, nodes: 4, clusterSize: 3 }, async (cluster) => {
    const [n1] = cluster.nodes;
    await n1.run(() => void Cluster.replaceMember('n2@127.0.0.1', 'n9@127.0.0.1').catch(() => undefined));
    const resize = n1.run(() => Cluster.resizeCluster(2, { timeoutMs: 3000 }).catch(String));
    await cluster.advance(500);
    await cluster.stop('n3');
    assert.ok(n1.quorate.status?.members.includes('n4@127.0.0.1'));
    assert.match(String(await resize), /waits until a replacement, which was asked for before, is done/);
  }));

test('a client gets the seat when the shrink is given up', () =>
  simulate({ seed: 1, nodes: 4, clusterSize: 3 }, async (cluster) => {
    await assert.rejects(
      cluster.nodes[0].run(() => Cluster.resizeCluster(2, { timeoutMs: 500 })),
      /all 3 are connected; stop the one that shall go\./,
    );
    await cluster.stop('n3');
    assert.ok(cluster.nodes[0].quorate.status?.members.includes('n4@127.0.0.1'));
  }));

test('two of five have lost a node for a while, and become two of three: what is bound to it stays', () =>
  simulate({ seed: 1, nodes: 5 }, async (cluster) => {
    const n1 = cluster.node('n1');
    await cluster.advance(3000);
    await n1.run(() => PaxosKV.put('bound', 'value', { node: 'n1@127.0.0.1' }));
    await cluster.advance(500);
    for (const other of ['n2', 'n3']) cluster.cut(n1, other);
    await cluster.advance(30_000);
    cluster.heal();
    await cluster.advance(30_000);
    await shrink(cluster, 'n1', 3, ['n4', 'n5']);
    await cluster.advance(20_000);
    assert.deepEqual(await n1.run(() => PaxosKV.get('bound')), { ok: true, value: 'value' });
  }));
