/** Nodes that are found by a name of the network, or by a function. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkClusterOptions } from '../../../kv/membership/options.ts';
import { finderOf, isDiscovery, type Resolvers } from '../../../kv/node/discovery.ts';
import { withInside } from '../kit/cluster-inside.ts';
import { until } from '../../kit/wait.ts';
import { badarg } from '../../kit/errors.ts';

const resolvers: Resolvers = {
  addressesOf: async (host, family) => [`${host} ${family}a`, `${host} ${family}b`],
  targetsOf: async (service) => [`a.${service}`],
};

test('a node is called as this one is, at each address of a host or host of a service', async () => {
  assert.deepEqual(await finderOf('app@10.0.0.1', 'dns:peers', resolvers)(), ['app@peers 4a', 'app@peers 4b']);
  assert.deepEqual(await finderOf('app@fd00::1', 'dns:peers', resolvers)(), ['app@peers 6a', 'app@peers 6b']);
  assert.deepEqual(await finderOf('app@10.0.0.1', 'srv:peers.svc', resolvers)(), ['app@a.peers.svc']);
  assert.deepEqual(await finderOf('app@10.0.0.1', () => ['x@y'])(), ['x@y']);
  for (const wrong of ['peers', 'dns:peers,n1@127.0.0.1'])
    assert.throws(() => finderOf('app@10.0.0.1', wrong as never), badarg({ argument: 'peers' }));
  assert.throws(() => checkClusterOptions('n1@h', { peers: ['dns:peers'] }), badarg({ argument: 'peers' }));
  assert.equal(isDiscovery(['a@b']), false);
});

test('a node that is found later joins, and a function that fails is asked again', () =>
  withInside(async (cluster) => {
    let asked = 0;
    const peers = (): readonly string[] => {
      asked += 1;
      if (asked === 1) throw new Error('nobody is there yet');
      return [cluster.name(1)];
    };
    const first = await cluster.start(1, { peers: [cluster.name(1)], clusterSize: 1 });
    await first.ready();
    const options = { clusterSize: 1, bootstrap: 'join', peers } as const;
    const second = await cluster.start(2, options);
    await until(() => second.health().ready);
    assert.ok(asked >= 2);
  }));

test('a node without a cluster says that its lookup fails, or gives no names of nodes', () =>
  withInside(async (cluster) => {
    const lookups = [
      [() => Promise.reject(new Error('ENOTFOUND peers')), /ENOTFOUND peers/],
      [() => ['10.0.0.7:4369'], /10.0.0.7:4369/],
      [() => null as never, /null/],
      [() => undefined as never, /undefined/],
      [() => [], /no other node/],
    ] as const;
    for (const [i, [peers, cause]] of lookups.entries()) {
      const quorate = await cluster.start(i + 1, { bootstrap: 'join', peers });
      await until(() => quorate.health().waits.some((one) => one.code === 'discovery_empty' && cause.test(one.detail)));
      await quorate.stop(); // or the next one would find it
    }
  }));
