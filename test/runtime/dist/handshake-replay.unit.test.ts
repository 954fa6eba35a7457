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

async function connectRaw(world: MemoryWorld, at: TestNode, name?: Uint8Array): Promise<RawPeer> {
  const address = { host: '127.0.0.1', port: at.dist.port };
  const peer = new RawPeer(world.network.transport(), address, (raw) => name && raw.message(name));
  await world.env.advance(10);
  return peer;
}

/** Listens under the name `b@h` and makes the node `by` connect to it. */
async function acceptDial(world: MemoryWorld, by: TestNode) {
  const received: Uint8Array[] = [];
  const connections: Connection[] = [];
  const { port } = await world.network.transport().listen({ host: '127.0.0.1', port: 0 }, (connection) => {
    connections.push(connection);
    return { ...NO_EVENTS, onBytes: (bytes) => void received.push(bytes.slice(2)) };
  });
  world.addresses.set('b@h', { host: '127.0.0.1', port });
  void by.dist.connect(nameAtom('b@h'));
  await world.env.advance(10);
  const [connection] = connections;
  assert.ok(connection !== undefined);
  const write = (bodies: readonly Uint8Array[]): Promise<void> => {
    for (const body of bodies) connection.write(withLength16(body));
    return world.env.advance(10);
  };
  return { heard: received, say: write, connection };
}

/**
 * Relays and records one handshake. All challenges are equal, which simulates an attacker who retries until they are.
 */
async function recordHandshake() {
  const world = new MemoryWorld();
  const randomBytes = world.env.randomBytes.bind(world.env);
  world.env.randomBytes = (size) => (size === 4 ? new Uint8Array(4).fill(7) : randomBytes(size));
  const [a, b] = [await world.start('a@h'), await world.start('b@h')];
  const toDialer = await acceptDial(world, a);
  const toAcceptor = await connectRaw(world, b, toDialer.heard[0] as Uint8Array);
  await toDialer.say(toAcceptor.received);
  toAcceptor.message(toDialer.heard[1] as Uint8Array);
  await world.env.advance(10);
  await toDialer.say(toAcceptor.received.slice(2));
  assert.deepEqual([ups(a), ups(b)], [1, 1]);
  toDialer.connection.destroy();
  toAcceptor.destroy();
  await world.env.advance(5000);
  return { world, a, b, dialerMessages: toDialer.heard, acceptorMessages: toAcceptor.received.slice(0, 3) };
}

test('a replayed proof of the dialer is rejected even if the challenge is the same', async () => {
  const { world, b, dialerMessages } = await recordHandshake();
  (await connectRaw(world, b, dialerMessages[0] as Uint8Array)).message(dialerMessages[1] as Uint8Array);
  await world.env.advance(10);
  assert.deepEqual([ups(b), b.events.at(-1)], [1, 'error bad_cookie']);
});

test('a replayed proof of the acceptor is rejected even if the challenge is the same', async () => {
  const { world, a, acceptorMessages } = await recordHandshake();
  await (await acceptDial(world, a)).say(acceptorMessages);
  assert.equal(ups(a), 1);
  assert.ok(a.events.includes('error bad_cookie'), a.events.join());
});

test('a hello without a nonce or with another version gets neither a challenge nor a proof', async () => {
  const start = (version: number): Uint8Array => joinBytes('quorate', [version, 1], [5000, 4]);
  for (const hello of [
    start(3),
    joinBytes(start(3), 'short'),
    ...[2, 4].map((one) => joinBytes(start(one), new Uint8Array(32))),
  ]) {
    const world = new MemoryWorld();
    const a = await world.start('a@h');
    const claim = { name: 'b@h', creation: 9, flags, hello };
    assert.deepEqual((await connectRaw(world, a, encodeName(claim))).received, [encodeStatus('not_allowed')]);
    const toDialer = await acceptDial(world, a);
    await toDialer.say([encodeStatus('ok'), encodeChallenge({ ...claim, challenge: 1 })]);
    assert.equal(toDialer.heard.length, 1);
    assert.deepEqual(a.events.slice(0, 2), ['error other_version', 'error other_version']);
  }
});

test('a peer that collects many challenges without answering them is reported once a minute', async () => {
  const world = new MemoryWorld();
  const a = await world.start('a@h');
  const name = encodeName({ name: 'b@h', creation: 9, flags, hello: new Uint8Array(0) });
  const reportsAfter = async (times: number): Promise<number> => {
    for (let i = 0; i < times; i++) (await connectRaw(world, a, name)).destroy();
    await world.env.advance(10);
    return a.events.filter((event) => event === 'error no_proof').length;
  };
  assert.deepEqual([await reportsAfter(10), await reportsAfter(500)], [0, 1]);
  await world.env.advance(60_000);
  assert.deepEqual([await reportsAfter(10), await reportsAfter(500)], [1, 2]);
});

test('a flood of silent connections is reported, but probes that disconnect are not', async () => {
  const world = new MemoryWorld();
  const a = await world.start('a@h');
  for (let i = 0; i < 500; i++) (await connectRaw(world, a)).destroy();
  assert.deepEqual(a.events, []);
  for (let i = 0; i < 500; i++) await connectRaw(world, a);
  assert.deepEqual(a.events, ['error no_proof']);
});
