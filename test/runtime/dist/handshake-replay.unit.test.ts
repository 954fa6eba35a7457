/** Tests replay attacks, in which an attacker without the cookie records one handshake and repeats it in another. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ourFlags } from '../../../runtime/codec/flags.ts';
import { joinBytes, withLength16 } from '../../../runtime/dist/byte-fields.ts';
import { encodeChallenge, encodeName, encodeStatus } from '../../../runtime/dist/handshake-messages.ts';
import { nameAtom } from '../../../runtime/term/atom.ts';
import { NO_EVENTS, type Connection } from '../../../runtime/transport/transport.ts';
import { MemoryWorld, type TestNode } from './node-kit.ts';
import { RawPeer } from './raw-peer.ts';

const flags = ourFlags({ hidden: true });
const ups = ({ events }: TestNode): number => events.filter((event) => event.startsWith('up')).length;

async function knock(world: MemoryWorld, at: TestNode, name?: Uint8Array): Promise<RawPeer> {
  const address = { host: '127.0.0.1', port: at.dist.port };
  const peer = new RawPeer(world.network.transport(), address, (raw) => name && raw.message(name));
  await world.env.advance(10);
  return peer;
}

/** Listens under the name `b@h` and makes the node `by` connect to it. */
async function beDialled(world: MemoryWorld, by: TestNode) {
  const heard: Uint8Array[] = [];
  const connections: Connection[] = [];
  const { port } = await world.network.transport().listen({ host: '127.0.0.1', port: 0 }, (connection) => {
    connections.push(connection);
    return { ...NO_EVENTS, onBytes: (bytes) => void heard.push(bytes.slice(2)) };
  });
  world.addresses.set('b@h', { host: '127.0.0.1', port });
  void by.dist.connect(nameAtom('b@h'));
  await world.env.advance(10);
  const [connection] = connections;
  assert.ok(connection !== undefined);
  const say = (bodies: readonly Uint8Array[]): Promise<void> => {
    for (const body of bodies) connection.write(withLength16(body));
    return world.env.advance(10);
  };
  return { heard, say, connection };
}

/**
 * Relays and records one handshake. All challenges are equal, which simulates an attacker who retries until they are.
 */
async function overhear() {
  const world = new MemoryWorld();
  const randomBytes = world.env.randomBytes.bind(world.env);
  world.env.randomBytes = (size) => (size === 4 ? new Uint8Array(4).fill(7) : randomBytes(size));
  const [a, b] = [await world.start('a@h'), await world.start('b@h')];
  const near = await beDialled(world, a);
  const far = await knock(world, b, near.heard[0] as Uint8Array);
  await near.say(far.received);
  far.message(near.heard[1] as Uint8Array);
  await world.env.advance(10);
  await near.say(far.received.slice(2));
  assert.deepEqual([ups(a), ups(b)], [1, 1]);
  near.connection.destroy();
  far.destroy();
  await world.env.advance(5000);
  return { world, a, b, ofDialler: near.heard, ofAcceptor: far.received.slice(0, 3) };
}

test('a replayed proof of the dialer is rejected even if the challenge is the same', async () => {
  const { world, b, ofDialler } = await overhear();
  (await knock(world, b, ofDialler[0] as Uint8Array)).message(ofDialler[1] as Uint8Array);
  await world.env.advance(10);
  assert.deepEqual([ups(b), b.events.at(-1)], [1, 'error bad_cookie']);
});

test('a replayed proof of the acceptor is rejected even if the challenge is the same', async () => {
  const { world, a, ofAcceptor } = await overhear();
  await (await beDialled(world, a)).say(ofAcceptor);
  assert.equal(ups(a), 1);
  assert.ok(a.events.includes('error bad_cookie'), a.events.join());
});

test('a hello without a nonce or with another version gets neither a challenge nor a proof', async () => {
  const start = (version: number): Uint8Array => joinBytes('quorate', [version, 1], [5000, 4]);
  for (const hello of [start(1), start(2), joinBytes(start(2), 'short'), joinBytes(start(3), new Uint8Array(32))]) {
    const world = new MemoryWorld();
    const a = await world.start('a@h');
    const claim = { name: 'b@h', creation: 9, flags, hello };
    assert.deepEqual((await knock(world, a, encodeName(claim))).received, [encodeStatus('not_allowed')]);
    const near = await beDialled(world, a);
    await near.say([encodeStatus('ok'), encodeChallenge({ ...claim, challenge: 1 })]);
    assert.equal(near.heard.length, 1);
    assert.deepEqual(a.events.slice(0, 2), ['error other_version', 'error other_version']);
  }
});

test('a peer that collects many challenges without answering them is reported once a minute', async () => {
  const world = new MemoryWorld();
  const a = await world.start('a@h');
  const name = encodeName({ name: 'b@h', creation: 9, flags, hello: new Uint8Array(0) });
  const toldAfter = async (times: number): Promise<number> => {
    for (let i = 0; i < times; i++) (await knock(world, a, name)).destroy();
    await world.env.advance(10);
    return a.events.filter((event) => event === 'error no_proof').length;
  };
  assert.deepEqual([await toldAfter(10), await toldAfter(500)], [0, 1]);
  await world.env.advance(60_000);
  assert.deepEqual([await toldAfter(10), await toldAfter(500)], [1, 2]);
});

test('a flood of silent connections is reported, but probes that disconnect are not', async () => {
  const world = new MemoryWorld();
  const a = await world.start('a@h');
  for (let i = 0; i < 500; i++) (await knock(world, a)).destroy();
  assert.deepEqual(a.events, []);
  for (let i = 0; i < 500; i++) await knock(world, a);
  assert.deepEqual(a.events, ['error no_proof']);
});
