/** A node without a seat outlives all members, and with them all that was known of its locks (PROTOCOL.md, 10.11). */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster, Leader, Paxtor, Register, type Hold, type Quorate } from '../../../kv/index.ts';
import { simulate, type TestNode } from '../../../kv/testing/index.ts';
import { until } from '../../kit/wait.ts';
import { withInside } from '../kit/cluster-inside.ts';

const lock = (node: TestNode): Promise<Hold> => node.run((self) => Paxtor.lock('job', { self }));

for (const clusterSize of [1, 3]) {
  test(`a holder that is cut off has stopped when ${clusterSize} members have begun anew and let the next one in`, () =>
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

test('a holder with longer times than the members have stops when it hears that they have begun anew', () =>
  withInside(async (cluster) => {
    const [member] = (await cluster.startSettledWith({ clusterSize: 1 }, 1)) as [Quorate];
    const locks = { beatMs: 100, fenceMs: 600_000, stopMs: 50, takeoverMs: 700_000 };
    const client = await cluster.start(2, { clusterSize: 1, join: [cluster.name(1)], locks });
    await client.ready();
    const work = async (hold: Hold): Promise<void> => {
      await cluster.crash(member);
      await cluster.start(1, { clusterSize: 1 });
      await until(() => hold.state === 'lost');
    };
    await assert.rejects(
      client.node.run(() => Paxtor.withLock('job', work)),
      { code: 'lock_lost' },
    );
  }));

test('a node that has always been alone waits for nobody, when it stops and when it begins anew', () =>
  simulate({ nodes: 1, clusterSize: 1, storage: 'memory' }, async (cluster) => {
    const begunMs = cluster.now.getTime();
    await cluster.stop('n1');
    await cluster.restart('n1');
    await lock(cluster.node('n1'));
    assert.ok(cluster.now.getTime() - begunMs < 100, `${cluster.now.getTime() - begunMs} ms`);
  }));

test('nodes that stop together stay until they have given their locks back', () =>
  simulate({ seeds: 4, storage: 'memory' }, async (cluster) => {
    await lock(cluster.node('n1'));
    const begunMs = cluster.now.getTime();
    await Promise.all(cluster.nodes.map((node) => cluster.stop(node)));
    assert.ok(cluster.now.getTime() - begunMs < 500, `${cluster.now.getTime() - begunMs} ms`);
  }));

test('who observes an election sees the leaders after the members have begun anew, too', () =>
  simulate({ nodes: 2, clusterSize: 1, storage: 'memory' }, async (cluster) => {
    const [member, client] = cluster.nodes;
    const seen: unknown[] = [];
    await client.run((self) =>
      self.spawn(async () => {
        for await (const { value } of Leader.observe('job')) seen.push(value);
      }),
    );
    for (const value of ['anna', 'bert']) {
      await member.run(() => Leader.campaign('job', value));
      await cluster.until(() => seen.includes(value));
      cluster.crash(member);
      await cluster.restart(member);
    }
    assert.deepEqual(seen, ['anna', 'bert']);
  }));

test('a store goes on whose new member can merge from too few, since the others stopped or were cut off', () =>
  simulate({ nodes: 4, clusterSize: 3, seeds: 3, storage: 'memory' }, async (cluster) => {
    const [n1, n2, n3] = cluster.nodes;
    // who has seen it begin anew is not blank, and does not give up a merge by itself
    for (const member of [n1, n2, n3]) cluster.crash(member);
    await Promise.all([n1, n2, n3].map((member) => cluster.restart(member)));
    await cluster.advance(3000);
    await n1.run(() => Register.set('kept', 1));
    cluster.cut(n3);
    await Promise.all([cluster.stop(n2), cluster.stop(n3)]);
    cluster.heal();
    await Promise.all([cluster.restart(n2), cluster.restart(n3)]);
    assert.equal(await n1.run(() => Register.get('kept')), 1);
  }));

test('a lock that was given back is not held again when the bucket goes on with what a member had before', () =>
  simulate({ nodes: 4, clusterSize: 3, storage: 'memory' }, async (cluster) => {
    const client = cluster.node('n4');
    let release = (): void => undefined;
    const held = client.run(() => Paxtor.withLock('job', () => new Promise<void>((resolve) => (release = resolve))));
    await cluster.advance(1000);
    cluster.cut('n3');
    await cluster.advance(8000);
    release();
    await held;
    for (const name of ['n1', 'n2']) cluster.crash(name);
    cluster.heal();
    const again = client.run(() => Paxtor.withLock('job', () => 'again'), { withinMs: 60_000 });
    await Promise.all(['n1', 'n2'].map((name) => cluster.restart(name)));
    assert.equal(await again, 'again');
  }));

test('who is let in after a salvage has a higher token, also when it had been given the lock before', async () => {
  for (const askedMs of [2, 4, 6])
    await simulate({ latencyMs: [2, 2], storage: 'memory' }, async (cluster) => {
      const tokenOn = (name: string): Promise<string> =>
        cluster.node(name).run(() => Paxtor.withLock('job', ({ token }) => token), { withinMs: 60_000 });
      await tokenOn('n2');
      await cluster.advance(50);
      const late = tokenOn('n1');
      await cluster.advance(askedMs);
      cluster.cut('n1');
      await cluster.advance(3000);
      const before = await tokenOn('n2');
      for (const name of ['n2', 'n3']) cluster.crash(name);
      cluster.heal();
      await Promise.all(['n2', 'n3'].map((name) => cluster.restart(name)));
      assert.ok((await late) > before, `cut off after ${askedMs} ms`);
    });
});

test('a reset by force lets nobody in while a node without a seat may still hold the lock', () =>
  simulate({ nodes: 4, clusterSize: 3, storage: 'memory' }, async (cluster) => {
    const n1 = cluster.node('n1');
    cluster.cut('n1', 'n4');
    await cluster.advance(20_000);
    const first = await lock(cluster.node('n4'));
    for (const name of ['n2', 'n3']) cluster.crash(name);
    await cluster.advance(50);
    await n1.run(async () =>
      Cluster.forceReset({ cluster: (await Cluster.status()).cluster ?? '', members: ['n1@127.0.0.1'] }),
    );
    await lock(n1);
    assert.equal(first.state, 'lost');
  }));
