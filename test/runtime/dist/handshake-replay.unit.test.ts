/** Somebody without the cookie who has what two nodes said in one handshake, and says it again in another. */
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

/** Holds the name `b@h`, and has the node dial it. */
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

/** Passes one handshake on. The challenges are the same each time, as they are for who tries often enough. */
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

test('the proof of a dialler opens no second connection, also when the challenge is the same', async () => {
  const { world, b, ofDialler } = await overhear();
  (await knock(world, b, ofDialler[0] as Uint8Array)).message(ofDialler[1] as Uint8Array);
  await world.env.advance(10);
  assert.deepEqual([ups(b), b.events.at(-1)], [1, 'error bad_cookie']);
});

test('nor does that of who was dialled', async () => {
  const { world, a, ofAcceptor } = await overhear();
  await (await beDialled(world, a)).say(ofAcceptor);
  assert.equal(ups(a), 1);
  assert.ok(a.events.includes('error bad_cookie'), a.events.join());
});

test('a hello without a nonce, or of another version, gets neither challenge nor proof', async () => {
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

test('who takes challenge after challenge and answers none is told of, once a minute', async () => {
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

test('so is who fills the port with connections and says nothing; a probe that leaves is not', async () => {
  const world = new MemoryWorld();
  const a = await world.start('a@h');
  for (let i = 0; i < 500; i++) (await knock(world, a)).destroy();
  assert.deepEqual(a.events, []);
  for (let i = 0; i < 500; i++) await knock(world, a);
  assert.deepEqual(a.events, ['error no_proof']);
});
