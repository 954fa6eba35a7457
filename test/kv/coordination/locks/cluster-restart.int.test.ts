/** A lock holder outlives the members, and with them every record of its lease. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster, kv, leader, Paxtor, withLock, type Hold, type Quorate } from '../../../../kv/index.ts';
import { simulate, type TestNode } from '../../../../kv/tools/testing/index.ts';
import { reasonCodes } from '../../../kit/log.ts';
import { until } from '../../../kit/wait.ts';
import { withCluster } from '../../kit/in-process-cluster.ts';
import { holding } from '../../kit/lock-requests.ts';
import { forceReset, revertTo } from '../../kit/resets.ts';

const lock = (node: TestNode): Promise<Hold> => node.run((self) => Paxtor.lock('job', { self }));

for (const clusterSize of [1, 3])
  test(`a partitioned holder has stopped when ${clusterSize} members restart empty and grant its lock again`, () =>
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

test('a holder with a longer lease than the members stops when it learns that they have restarted empty', () =>
  withCluster(async (cluster) => {
    const options = { clusterSize: 1, storage: 'memory', leaseMs: 1000 } as const;
    const [member] = (await cluster.startSettledWith(options, 1)) as [Quorate];
    const client = await cluster.start(2, { clusterSize: 1, peers: [cluster.name(1)], leaseMs: 700_000 });
    await client.ready();
    const work = async (hold: Hold): Promise<void> => {
      await cluster.crash(member);
      await cluster.start(1, options);
      await until(() => hold.state === 'lost', 'the loss', 30_000);
    };
    const rejection = await client.node.run(() => withLock('job', work).catch((error: Error) => error));
    assert.deepEqual([Reflect.get(rejection ?? {}, 'code'), rejection?.cause], ['lock_lost', undefined]);
  }));

for (const end of ['stop', 'crash'] as const)
  test(`a single member on disk grants its former lock at once after a ${end} and a restart`, () =>
    simulate({ nodes: 1 }, async (cluster) => {
      const [n1] = cluster.nodes;
      const first = await lock(n1);
      await cluster[end](n1);
      const endedMs = cluster.now.getTime();
      await cluster.restart(n1);
      assert.ok((await lock(n1)).token > first.token);
      assert.ok(
        cluster.now.getTime() - endedMs < 500,
        `the lock was granted too late: after ${cluster.now.getTime() - endedMs} ms`,
      );
    }));

test('an observer sees the next leader after the members have restarted empty', () =>
  simulate({ nodes: 2, clusterSize: 1, storage: 'memory' }, async (cluster) => {
    const [member, client] = cluster.nodes;
    const seen: unknown[] = [];
    await client.run((self) =>
      self.spawn(async () => {
        for await (const current of leader.observe('job')) if (current !== null) seen.push(current.value);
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

for (const next of ['n4', 'n1'])
  test(`a released lock is granted to ${next} after a force reset to a member that missed the release`, () =>
    simulate({ nodes: 4, clusterSize: 3, storage: 'memory' }, async (cluster) => {
      const n4 = cluster.node('n4');
      await holding(n4, 'keeps the lease in use');
      const first = await holding(n4, 'job');
      await cluster.advance(1000);
      cluster.cut('n3');
      await cluster.advance(8000);
      await n4.run(first.finish);
      await cluster.until(() => first.result === 'done');
      await revertTo(cluster, 'n3');
      await cluster.node(next).run(() => withLock('job', { timeoutMs: 30_000 }, () => undefined));
    }));

test('a grant after a force reset has a higher token, even if it was first made before the reset', async () => {
  for (const askedMs of [2, 4, 6])
    await simulate({ latencyMs: [2, 2], storage: 'memory' }, async (cluster) => {
      const tokenOn = (name: string): Promise<number> =>
        cluster.node(name).run(() => withLock('job', ({ token }) => token), { withinMs: 120_000 });
      await tokenOn('n1');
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
