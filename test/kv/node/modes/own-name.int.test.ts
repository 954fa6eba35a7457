/** How a node in Paxos mode derives its own name from `peers`, `listen` and the addresses of its machine. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { test } from 'node:test';
import { peerNames } from '../../../../kv/membership/peer-names.ts';
import { ownNames, type Host } from '../../../../kv/node/modes/own-name.ts';
import { possibleNames } from '../../../../kv/node/modes/peers.ts';
import { badarg } from '../../../kit/errors.ts';
import { freePort } from '../../../kit/ports.ts';

const UNKNOWN = badarg({ condition: 'own_name_unknown' });
const list = (...entries: string[]): string[] => peerNames(entries, 4370);

/** A machine with the address 10.0.0.2. */
function machine(dns: Readonly<Record<string, string>> = {}, changes: Partial<Host> = {}): Host {
  return {
    name: () => 'app-1',
    addresses: () => ['10.0.0.2', 'fd00::2'],
    resolve: async (host) => [/^[\d.]+$/.test(host) ? host : (dns[host] ?? assert.fail('ENOTFOUND'))],
    routeTo: async () => '10.0.0.2',
    ...changes,
  };
}

function namesOn(host: Host, peers: Parameters<typeof ownNames>[0]['peers'], waitMs = 0): Promise<string[]> {
  return ownNames({ peers, listen: {}, port: undefined }, host, waitMs);
}

test('an entry is an address, a host or a node name', () => {
  assert.deepEqual(list('10.0.0.1:7000', 'db1', '[fd00::1]:7000', 'fd00::2', 'n1@db1'), [
    'quorate-7000@10.0.0.1',
    'quorate-4370@db1',
    'quorate-7000@fd00::1',
    'quorate-4370@fd00::2',
    'n1@db1',
  ]);
  for (const wrong of ['', '7000', ':7000', 'db1:0', 'db1:65536', 'db1:http', 'http://db1', '[1.2.3.4]:1', 'a:1,b:1'])
    assert.throws(() => list(wrong), badarg({ argument: 'peers' }), wrong);
});

test('a node takes the entry whose host resolves to an address of its machine', async () => {
  const host = machine({ a: '10.0.0.1', b: '10.0.0.2' });
  assert.deepEqual(await namesOn(host, list('a:7000', 'b:7001', 'down:7002')), ['quorate-7001@b']);
  assert.deepEqual(await namesOn(host, list('n1@a', 'n2@b')), ['n2@b']);
});

test('listen selects among the entries of one machine, and a port that is not listed gives a new name', async () => {
  const peers = ['127.0.0.1:7000', '127.0.0.1:7001', '127.0.0.2:7001'];
  assert.deepEqual(await possibleNames({ peers, listen: { port: 7000 } }), list('127.0.0.1:7000'));
  assert.deepEqual(await possibleNames({ peers, listen: { host: '127.0.0.2' } }), list('127.0.0.2:7001'));
  assert.deepEqual(await possibleNames({ peers, listen: { port: 7009 } }), list('127.0.0.1:7009'));
  assert.deepEqual(await possibleNames({ peers, name: 'db1:7000' }), list('db1:7000'));
});

test('of several entries on its machine, a node tries a free port first', async (t) => {
  const [busy, free] = [await freePort(), await freePort()];
  const server = createServer().listen(busy, '127.0.0.1');
  t.after(() => server.close());
  await once(server, 'listening');
  const peers = [`127.0.0.1:${busy}`, `127.0.0.1:${free}`];
  assert.deepEqual(await possibleNames({ peers }), list(...peers.toReversed()));
});

test('a node that is not among the peers takes the address that routes to them, and their port', async () => {
  assert.deepEqual(await namesOn(machine(), list('10.0.0.7:7000', '10.0.0.8:7000')), list('10.0.0.2:7000'));
});

test('a pod recognizes its entry by its host name while DNS has no address for it, or an old one', async () => {
  const peers = list('app-0.app', 'app-1.app', 'app-10.app');
  for (const dns of [{}, { 'app-0.app': '10.0.0.1', 'app-1.app': '10.0.0.99', 'app-10.app': '10.0.0.3' }])
    assert.deepEqual(await namesOn(machine(dns), peers), list('app-1.app'));
  await assert.rejects(namesOn(machine(), list('app-1.east', 'app-1.west')), UNKNOWN);
});

test('a node waits until DNS knows its name, both with a list of peers and with a lookup', async () => {
  let questions = 0;
  const resolve = async (host: string): Promise<string[]> =>
    host === 'a' ? ['10.0.0.1'] : ++questions > 1 ? ['10.0.0.2'] : [];
  assert.deepEqual(await namesOn(machine({}, { resolve }), list('a', 'b'), 60_000), list('b'));
  const answers = [list('a'), list('a', 'b')];
  assert.deepEqual(await namesOn(machine({}, { resolve }), async () => answers.shift() ?? [], 60_000), list('b'));
});

test('when DNS fails, only a node with a lookup and a single address can determine its name', async () => {
  const failing = (): Promise<string[]> => Promise.reject(new Error('ENOTFOUND'));
  assert.deepEqual(await namesOn(machine(), failing), list('10.0.0.2'));
  await assert.rejects(namesOn(machine({}, { addresses: () => ['10.0.0.2', '172.17.0.1'] }), failing), UNKNOWN);
  await assert.rejects(namesOn(machine(), list('a', 'b')), UNKNOWN);
});
