/** A lock holder outlives the members, and with them all that was known of its lock (PROTOCOL.md, 10.11). */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster, kv, leader, Paxtor, withLock, type Hold, type Quorate } from '../../../../kv/index.ts';
import { simulate, type TestNode } from '../../../../kv/testing/index.ts';
import { reasonCodes } from '../../../kit/log.ts';
import { until } from '../../../kit/wait.ts';
import { withInside } from '../../kit/cluster-inside.ts';
import { forceReset, revertTo } from '../../kit/resets.ts';

const lock = (node: TestNode): Promise<Hold> => node.run((self) => Paxtor.lock('job', { self }));

for (const clusterSize of [1, 3]) {
  test(`a partitioned holder has stopped when ${clusterSize} members have restarted empty and let the next one in`, () =>
    simulate({ nodes: clusterSize + 1, clusterSize, storage: 'memory' }, async (cluster) => {
      const members = cluster.nodes.slice(0, clusterSize);
      const client = cluster.node(`n${clusterSize + 1}`);
      const first = await lock(client);
      cluster.cut(client);
      for (const member of members) cluster.crash(member);
      await Promise.all(members.map((member) => cluster.restart(member)));
      const second = await lock(cluster.node('n1'));
      assert.equal(first.state, 'lost');
      assert.ok(second.token > first.token);
    }));
}

test('a holder with longer times than the members have stops when it hears that they have restarted empty', () =>
  withInside(async (cluster) => {
    const [member] = (await cluster.startSettledWith({ clusterSize: 1, storage: 'memory' }, 1)) as [Quorate];
    const locks = { beatMs: 100, fenceMs: 600_000, stopMs: 50, takeoverMs: 700_000 };
    const client = await cluster.start(2, { clusterSize: 1, join: [cluster.name(1)], locks });
    await client.ready();
    const work = async (hold: Hold): Promise<void> => {
      await cluster.crash(member);
      await cluster.start(1, { clusterSize: 1, storage: 'memory' });
      await until(() => hold.state === 'lost');
    };
    await assert.rejects(
      client.node.run(() => withLock('job', work)),
      { code: 'lock_lost' },
    );
  }));

test('a single member on disk grants locks at once after a restart', () =>
  simulate({ nodes: 1, clusterSize: 1 }, async (cluster) => {
    const begunMs = cluster.now.getTime();
    await cluster.stop('n1');
    await cluster.restart('n1');
    await lock(cluster.node('n1'));
    assert.ok(cluster.now.getTime() - begunMs < 500, `${cluster.now.getTime() - begunMs} ms`);
  }));

test('nodes that stop together do not wait long for a quorum, and their locks are free after the restart', () =>
  simulate({ seeds: 4 }, async (cluster) => {
    const first = await lock(cluster.node('n1'));
    const begunMs = cluster.now.getTime();
    await Promise.all(cluster.nodes.map((node) => cluster.stop(node)));
    assert.ok(cluster.now.getTime() - begunMs < 1000, `${cluster.now.getTime() - begunMs} ms`);
    await Promise.all(cluster.nodes.map((node) => cluster.restart(node)));
    assert.ok((await lock(cluster.node('n2'))).token > first.token);
  }));

test('an observer of an election sees the leaders after the members have restarted empty', () =>
  simulate({ nodes: 2, clusterSize: 1, storage: 'memory' }, async (cluster) => {
    const [member, client] = cluster.nodes;
    const seen: unknown[] = [];
    await client.run((self) =>
      self.spawn(async () => {
        for await (const { value } of leader.observe('job')) seen.push(value);
      }),
    );
    for (const value of ['anna', 'bert']) {
      await member.run(() => leader.campaign('job', value));
      await cluster.until(() => seen.includes(value));
      cluster.crash(member);
      await cluster.restart(member);
    }
    assert.deepEqual(seen, ['anna', 'bert']);
  }));

test('the successor of the only member does not restart empty while that member is partitioned', () =>
  simulate({ nodes: 2, clusterSize: 1, latencyMs: [20, 20], storage: 'memory' }, async (cluster) => {
    const [n1, n2] = cluster.nodes;
    await n1.run(() => kv.set('key', 'kept'));
    await n1.run(() => void Cluster.replaceMember('n1@127.0.0.1', 'n2@127.0.0.1').catch(() => undefined));
    await cluster.until(() => n2.quorate.status?.members[0] === 'n2@127.0.0.1');
    cluster.cut(n1);
    await cluster.advance(30_000);
    assert.deepEqual(reasonCodes(n2.quorate), ['state_unavailable']);
    cluster.heal();
    assert.equal(await n2.run(() => kv.get('key', { noQuorum: 'retry' })), 'kept');
  }));

test('a released lock is not held again after a force reset to an outdated member', () =>
  simulate({ nodes: 4, clusterSize: 3, storage: 'memory' }, async (cluster) => {
    const client = cluster.node('n4');
    let release = (): void => undefined;
    const held = client.run(() => withLock('job', () => new Promise<void>((resolve) => (release = resolve))));
    await cluster.advance(1000);
    cluster.cut('n3');
    await cluster.advance(8000);
    release();
    await held;
    await revertTo(cluster, 'n3');
    assert.equal(await client.run(() => withLock('job', () => 'again')), 'again');
  }));

test('a grant after a force reset has a higher token, even if it was first made before the reset', async () => {
  for (const askedMs of [2, 4, 6])
    await simulate({ latencyMs: [2, 2], storage: 'memory' }, async (cluster) => {
      const tokenOn = (name: string): Promise<string> =>
        cluster.node(name).run(() => withLock('job', ({ token }) => token), { withinMs: 60_000 });
      await tokenOn('n2');
      await cluster.advance(50);
      const late = tokenOn('n1');
      await cluster.advance(askedMs);
      cluster.cut('n1');
      await cluster.advance(3000);
      const before = await tokenOn('n2');
      await revertTo(cluster, 'n1');
      assert.ok((await late) > before, `partitioned after ${askedMs} ms`);
    });
});

test('a force reset grants nothing while a non-voting node may still hold the lock', () =>
  simulate({ nodes: 4, clusterSize: 3, storage: 'memory' }, async (cluster) => {
    const n1 = cluster.node('n1');
    cluster.cut('n1', 'n4');
    await cluster.advance(20_000);
    const first = await lock(cluster.node('n4'));
    for (const name of ['n2', 'n3']) cluster.crash(name);
    await cluster.advance(50);
    await forceReset(n1, [n1]);
    await lock(n1);
    assert.equal(first.state, 'lost');
  }));
