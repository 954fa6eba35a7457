/** A node without a seat outlives all members, and with them all that was known of its locks (PROTOCOL.md, 10.11). */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Paxtor, type Hold, type Quorate } from '../../kv/index.ts';
import { simulate, type TestNode } from '../../kv/testing/index.ts';
import { until } from '../kit/wait.ts';
import { withInside } from './kit/cluster-inside.ts';

const lock = (node: TestNode): Promise<Hold> => node.run((self) => Paxtor.lock('job', { self }));

for (const clusterSize of [1, 3]) {
  test(`a holder that is cut off has stopped when ${clusterSize} members have begun anew and let the next one in`, () =>
    simulate({ nodes: clusterSize + 1, clusterSize }, async (cluster) => {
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
  simulate({ nodes: 1, clusterSize: 1 }, async (cluster) => {
    const begunMs = cluster.now.getTime();
    await cluster.stop('n1');
    await cluster.restart('n1');
    await lock(cluster.node('n1'));
    assert.ok(cluster.now.getTime() - begunMs < 100, `${cluster.now.getTime() - begunMs} ms`);
  }));

test('nodes that stop together stay until they have given their locks back', () =>
  simulate({ seeds: 4 }, async (cluster) => {
    await lock(cluster.node('n1'));
    const begunMs = cluster.now.getTime();
    await Promise.all(cluster.nodes.map((node) => cluster.stop(node)));
    assert.ok(cluster.now.getTime() - begunMs < 500, `${cluster.now.getTime() - begunMs} ms`);
  }));
