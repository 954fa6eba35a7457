/** Peer discovery through DNS or a function. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { finderOf, type Discovery, type Resolvers } from '../../../kv/node/discovery.ts';
import { withCluster } from '../kit/in-process-cluster.ts';
import { until } from '../../kit/wait.ts';
import { badarg } from '../../kit/errors.ts';

const resolvers: Resolvers = {
  addressesOf: async (host) => (host === 'six' ? ['fd00::1'] : ['10.0.0.1', 'fd00::1']),
  targetsOf: async (service) => [{ name: `a.${service}`, port: 7001 }],
  addressesOfTarget: async () => ['10.0.0.9'],
};

const find = (peers: Discovery, name?: string): Promise<readonly string[]> =>
  finderOf(peers, { name, port: 4370 }, resolvers)();

test('a lookup finds nodes by address and port, in one address family', async () => {
  assert.deepEqual(await find('dns:peers'), ['quorate-4370@10.0.0.1']);
  assert.deepEqual(await find('dns:six:7000'), ['quorate-7000@fd00::1']);
  assert.deepEqual(await find('srv:peers.svc'), ['quorate-7001@10.0.0.9']);
  assert.deepEqual(await find(() => ['x@y', 'db1:7000', 'db2']), ['x@y', 'quorate-7000@db1', 'quorate-4370@db2']);
  for (const wrong of ['peers', 'dns:', 'dns:peers:70000', 'srv:peers:7000', 'dns:peers,n1@127.0.0.1'])
    assert.throws(() => find(wrong as never), badarg({ argument: 'peers' }));
});

test('a node with an explicit name finds nodes that are named in the same way', async () => {
  assert.deepEqual(await find('dns:peers', 'app@10.0.0.2'), ['app@10.0.0.1']);
  assert.deepEqual(await find('dns:peers', 'app@fd00::2'), ['app@fd00::1']);
  assert.deepEqual(await find('srv:peers.svc', 'app@b.peers.svc'), ['app@a.peers.svc']);
});

test('a node joins a peer that is discovered later, and a lookup function that throws is retried', () =>
  withCluster(async (cluster) => {
    let asked = 0;
    const peers = (): readonly string[] => {
      asked += 1;
      if (asked === 1) throw new Error('no peers yet');
      return [cluster.name(1)];
    };
    const first = await cluster.start(1, { peers: [cluster.name(1)], clusterSize: 1 });
    await first.ready();
    const options = { clusterSize: 1, bootstrap: 'join', peers } as const;
    const second = await cluster.start(2, options);
    await until(() => second.health().ready);
    assert.ok(asked >= 2);
  }));

test('a node without a cluster reports a lookup that fails or returns no node names', () =>
  withCluster(async (cluster) => {
    const lookups = [
      [() => Promise.reject(new Error('ENOTFOUND peers')), /ENOTFOUND peers/],
      [() => ['http://10.0.0.7'], /10.0.0.7/],
      [() => null as never, /null/],
      [() => undefined as never, /undefined/],
      [() => [], /no other node/],
    ] as const;
    for (const [i, [peers, cause]] of lookups.entries()) {
      const quorate = await cluster.start(i + 1, { bootstrap: 'join', peers });
      await until(() => quorate.health().waits.some((one) => one.code === 'discovery_empty' && cause.test(one.detail)));
      await quorate.stop(); // Otherwise the next node would discover this node.
    }
  }));
