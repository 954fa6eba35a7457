/**
 * Tests reflection and relay attacks. An attacker without the cookie registers an unused name that nodes dial. It then
 * obtains a challenge from one node, and tries to make that node or another node answer it.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FrameParser } from '../../../runtime/codec/frame.ts';
import { ourFlags } from '../../../runtime/codec/flags.ts';
import { joinBytes, withLength16 } from '../../../runtime/dist/byte-fields.ts';
import { asOwnChallenge, challengeDigest } from '../../../runtime/dist/digest.ts';
import {
  encodeChallenge,
  encodeReply,
  encodeStatus,
  helloOf,
  NONCE_BYTES,
  parseChallenge,
  parseReply,
} from '../../../runtime/dist/handshake-messages.ts';
import { nameAtom } from '../../../runtime/term/atom.ts';
import { MemoryWorld, type TestNode } from './node-kit.ts';
import { RawPeer } from './raw-peer.ts';

const HELD = 'n3@h';
const NO_HELLO = new Uint8Array(0);

/**
 * Impersonates `HELD` and sends `challenge` to each dialer. Collects the digests, with null for a closed connection.
 */
async function impersonate(world: MemoryWorld, challenge: () => number, hello: Uint8Array) {
  const digests: (Uint8Array | null)[] = [];
  const listener = await world.network.transport().listen({ host: '127.0.0.1', port: 0 }, (connection) => {
    const parser = new FrameParser({ lengthBytes: 2, frameBytesMax: 512 });
    return {
      onOpen: () => undefined,
      onDrain: () => undefined,
      onClose: () => digests.push(null),
      onBytes(bytes) {
        parser.push(bytes);
        for (let body = parser.next(); body !== null; body = parser.next()) {
          if (body[0] !== 0x4e) {
            digests.push(parseReply(body)?.digest.slice() ?? null);
            continue;
          }
          const claim = { name: HELD, creation: 9, flags: ourFlags({ hidden: true }), hello };
          connection.write(withLength16(encodeStatus('ok')));
          connection.write(withLength16(encodeChallenge({ ...claim, challenge: challenge() })));
        }
      },
    };
  });
  world.addresses.set(HELD, { host: '127.0.0.1', port: listener.port });
  return digests;
}

/** Makes `dialer` answer the challenge of `target`, and relays the answer. Returns whether the attacker got in. */
async function relayChallenge(
  world: MemoryWorld,
  dialer: TestNode,
  target: TestNode,
  hello: Uint8Array,
): Promise<boolean> {
  let challenge = 0;
  const digests = await impersonate(world, () => challenge, hello);
  const attacker = new RawPeer(world.network.transport(), { host: '127.0.0.1', port: target.dist.port }, (raw) =>
    raw.name('thief@h'),
  );
  await world.env.advance(10);
  const given = parseChallenge(attacker.received.find((body) => body[0] === 0x4e) as Uint8Array);
  assert.ok(given !== null);
  ({ challenge } = given);
  void dialer.dist.connect(nameAtom(HELD));
  await world.env.advance(10);
  assert.equal(digests.length > 0, true, 'the name was dialed');
  attacker.message(encodeReply(1, digests[0] ?? new Uint8Array(16)));
  await world.env.advance(10);
  return target.events.includes('up thief@h');
}

test('a node does not answer its own reflected challenge', async () => {
  const world = new MemoryWorld();
  const a = await world.start('a@h');
  assert.equal(await relayChallenge(world, a, a, NO_HELLO), false);
  assert.ok(a.events.includes('error reflected_challenge'), a.events.join());
});

test('a node that dials a reserved name does not answer a challenge relayed from another node', async () => {
  for (const hello of [NO_HELLO, joinBytes(helloOf(5000), new Uint8Array(NONCE_BYTES))]) {
    const world = new MemoryWorld();
    const [a, b] = [await world.start('a@h'), await world.start('b@h')];
    a.dist.reserve([nameAtom(HELD)]);
    assert.equal(await relayChallenge(world, a, b, hello), false);
  }
});

test('a name becomes reserved once a quorate node has connected under it', async () => {
  const world = new MemoryWorld();
  const [a, b, c] = [await world.start('a@h'), await world.start('b@h'), await world.start(HELD)];
  assert.equal(await connected(world, a, c), true);
  const stopped = c.dist.stop();
  await world.env.advance(3_000);
  await stopped;
  assert.equal(await relayChallenge(world, a, b, NO_HELLO), false);
  assert.ok(a.events.includes('error reserved_name'), a.events.join());
});

test('a node that dials a possible Erlang node answers any challenge except one relayed from a quorate node', async () => {
  const world = new MemoryWorld();
  const [a, b] = [await world.start('a@h'), await world.start('b@h')];
  assert.equal(await relayChallenge(world, a, b, NO_HELLO), false);
  const digests = await impersonate(world, () => 7, NO_HELLO);
  void a.dist.connect(nameAtom(HELD));
  await world.env.advance(10);
  assert.deepEqual(digests[0], challengeDigest('C', 7));
});

test('a node does not answer a suffix of a relayed challenge whose prefix is at the end of its cookie', async () => {
  const whole = String(asOwnChallenge(12_345));
  for (const digits of [1, 2, 5]) {
    const world = new MemoryWorld();
    const a = await world.start('a@h', { cookie: `C${whole.slice(0, digits)}` });
    const digests = await impersonate(world, () => Number(whole.slice(digits)), NO_HELLO);
    void a.dist.connect(nameAtom(HELD));
    await world.env.advance(10);
    assert.deepEqual(digests, [null]);
  }
});

test('reserving a name disconnects a non-quorate peer with that name, but not a quorate peer', async () => {
  const world = new MemoryWorld();
  const [a, b] = [await world.start('a@h'), await world.start('b@h')];
  assert.equal(await connected(world, a, b), true);
  const other = new RawPeer(world.network.transport(), { host: '127.0.0.1', port: a.dist.port }, (raw) =>
    raw.name(HELD),
  );
  await world.env.advance(10);
  other.reply('C');
  await world.env.advance(10);
  assert.equal(a.events.at(-1), `up ${HELD}`);
  a.dist.reserve([nameAtom(HELD), b.name]);
  await world.env.advance(10);
  assert.deepEqual(a.events, ['up b@h', `up ${HELD}`, `down ${HELD} reserved_name`]);
  assert.equal(other.closed, 'closed');
});

async function connected(world: MemoryWorld, from: TestNode, to: TestNode): Promise<boolean> {
  const answer = from.dist.connect(to.name);
  await world.env.advance(100);
  return answer;
}
