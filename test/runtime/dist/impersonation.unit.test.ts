/**
 * Somebody without the cookie who registered a name that nodes dial while nobody held it. He has what the nodes tell
 * him: the challenge of one, to be answered by another, or by the same.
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

/** Holds the name: answers who dials it with that challenge, and gives the digest that comes back, or null. */
async function holdName(world: MemoryWorld, challenge: () => number, hello: Uint8Array) {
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

/** Has `dialler` answer the challenge of `target`, and answers `target` with that. */
async function passOn(world: MemoryWorld, dialler: TestNode, target: TestNode, hello: Uint8Array): Promise<boolean> {
  let challenge = 0;
  const digests = await holdName(world, () => challenge, hello);
  const thief = new RawPeer(world.network.transport(), { host: '127.0.0.1', port: target.dist.port }, (raw) =>
    raw.name('thief@h'),
  );
  await world.env.advance(10);
  const given = parseChallenge(thief.received.find((body) => body[0] === 0x4e) as Uint8Array);
  assert.ok(given !== null);
  ({ challenge } = given);
  void dialler.dist.connect(nameAtom(HELD));
  await world.env.advance(10);
  assert.equal(digests.length > 0, true, 'the name was dialled');
  thief.message(encodeReply(1, digests[0] ?? new Uint8Array(16)));
  await world.env.advance(10);
  return target.events.includes('up thief@h');
}

test('the challenge of a node, sent back to it, is not answered', async () => {
  const world = new MemoryWorld();
  const a = await world.start('a@h');
  assert.equal(await passOn(world, a, a, NO_HELLO), false);
  assert.ok(a.events.includes('error reflected_challenge'), a.events.join());
});

test('the challenge of one node is not answered by another that dials a reserved name', async () => {
  for (const hello of [NO_HELLO, joinBytes(helloOf(5000), new Uint8Array(NONCE_BYTES))]) {
    const world = new MemoryWorld();
    const [a, b] = [await world.start('a@h'), await world.start('b@h')];
    a.dist.reserve([nameAtom(HELD)]);
    assert.equal(await passOn(world, a, b, hello), false);
  }
});

test('a name that a node of ours had is reserved for who dials it again', async () => {
  const world = new MemoryWorld();
  const [a, b, c] = [await world.start('a@h'), await world.start('b@h'), await world.start(HELD)];
  assert.equal(await connected(world, a, c), true);
  const stopped = c.dist.stop();
  await world.env.advance(3_000);
  await stopped;
  assert.equal(await passOn(world, a, b, NO_HELLO), false);
  assert.ok(a.events.includes('error reserved_name'), a.events.join());
});

test('nor is it answered for a name that an Erlang node may have, although any other challenge is', async () => {
  const world = new MemoryWorld();
  const [a, b] = [await world.start('a@h'), await world.start('b@h')];
  assert.equal(await passOn(world, a, b, NO_HELLO), false);
  const digests = await holdName(world, () => 7, NO_HELLO);
  void a.dist.connect(nameAtom(HELD));
  await world.env.advance(10);
  assert.deepEqual(digests[0], challengeDigest('C', 7));
});

test('nor is the rest of it by a node whose cookie is longer by its first digits', async () => {
  const whole = String(asOwnChallenge(12_345));
  for (const digits of [1, 2, 5]) {
    const world = new MemoryWorld();
    const a = await world.start('a@h', { cookie: `C${whole.slice(0, digits)}` });
    const digests = await holdName(world, () => Number(whole.slice(digits)), NO_HELLO);
    void a.dist.connect(nameAtom(HELD));
    await world.env.advance(10);
    assert.deepEqual(digests, [null]);
  }
});

test('reserving a name ends the connection of who uses it without proof, and leaves nodes of ours alone', async () => {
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
