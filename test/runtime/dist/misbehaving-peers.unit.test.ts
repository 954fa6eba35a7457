/** Tests that a misbehaving peer loses its own connection and affects no other peer. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TermWriter } from '../../../runtime/codec/term-writer.ts';
import { writeControl } from '../../../runtime/codec/control.ts';
import { nameAtom } from '../../../runtime/term/atom.ts';
import { makePid } from '../../../runtime/term/pid.ts';
import type { Signal } from '../../../runtime/term/signal.ts';
import { MemoryWorld, sendText } from './node-kit.ts';
import type { TestNode } from './node-kit.ts';
import { RawPeer } from './raw-peer.ts';

async function node(world: MemoryWorld, name = 'b@h', options = {}): Promise<TestNode> {
  return world.start(name, options);
}

function dial(world: MemoryWorld, target: TestNode, onOpen?: (peer: RawPeer) => void): RawPeer {
  return new RawPeer(world.network.transport(), { host: '127.0.0.1', port: target.dist.port }, onOpen);
}

/** Connects a raw peer and completes the handshake. */
async function proved(world: MemoryWorld, target: TestNode, name: string): Promise<RawPeer> {
  const peer = dial(world, target, (raw) => raw.name(name));
  await world.env.advance(10);
  peer.reply('C');
  await world.env.advance(10);
  assert.equal(target.events.at(-1), `up ${name}`);
  return peer;
}

function frameOf(signal: Signal, payload?: unknown): Uint8Array {
  const writer = new TermWriter();
  writer.u8(131);
  writer.u8(68);
  writer.u8(0);
  writeControl(writer, signal);
  if (payload !== undefined) writer.term(payload);
  return writer.copy();
}

test('a silent connection is closed after seven seconds, and not before', async () => {
  const world = new MemoryWorld();
  const b = await node(world);
  const peer = dial(world, b);
  await world.env.advance(6_900);
  assert.equal(peer.closed, null);
  await world.env.advance(200);
  assert.equal(peer.closed, 'closed');
});

test('the handshake timeout of seven seconds restarts at every step', async () => {
  const world = new MemoryWorld();
  const b = await node(world);
  const peer = dial(world, b);
  await world.env.advance(5_000);
  peer.name('x@h');
  await world.env.advance(6_900);
  assert.equal(peer.closed, null);
  await world.env.advance(200);
  assert.equal(peer.closed, 'closed');
  assert.deepEqual(b.events, []);
});

test('an incomplete message does not restart the handshake timeout', async () => {
  const world = new MemoryWorld();
  const b = await node(world);
  const peer = dial(world, b, (raw) => raw.write(new Uint8Array([1, 0])));
  for (let i = 0; i < 8; i++) {
    await world.env.advance(1_000);
    peer.write(new Uint8Array([7]));
  }
  assert.equal(peer.closed, 'closed');
});

test('at handshakesMax the oldest handshake is closed, and established connections stay open', async () => {
  const world = new MemoryWorld();
  const b = await node(world, 'b@h', { handshakesMax: 4 });
  const good = await proved(world, b, 'good@h');
  const peers: RawPeer[] = [];
  for (let i = 0; i < 6; i++) {
    peers.push(dial(world, b));
    await world.env.advance(10);
  }
  assert.deepEqual(
    peers.map(({ closed }) => closed),
    ['closed', 'closed', null, null, null, null],
  );
  assert.equal(good.closed, null);
});

test('a legitimate node can connect while many handshakes are pending', async () => {
  const world = new MemoryWorld();
  const [a, b] = [await node(world, 'a@h'), await node(world, 'b@h', { handshakesMax: 4 })];
  for (let i = 0; i < 10; i++) dial(world, b);
  sendText(a, b, 'hello');
  await world.env.advance(100);
  assert.deepEqual(b.messages, ['hello']);
});

test('silent connections do not evict a slow peer that has already sent its name', async () => {
  const world = new MemoryWorld();
  const b = await node(world, 'b@h', { handshakesMax: 4 });
  const slow = dial(world, b, (raw) => raw.name('far@h'));
  await world.env.advance(10);
  for (let i = 0; i < 20; i++) dial(world, b);
  await world.env.advance(10);
  assert.equal(slow.closed, null);
});

test('garbage, an oversized handshake message and the legacy handshake close the connection at once', async () => {
  const world = new MemoryWorld();
  const b = await node(world);
  const garbageInputs = [
    Buffer.from('GET / HTTP/1.1\r\n\r\n'),
    new Uint8Array([0, 0]),
    new Uint8Array([255, 255]),
    new Uint8Array([0, 7, 0x6e, 0, 5, 0, 0, 0, 0]),
  ];
  for (const garbage of garbageInputs) {
    const peer = dial(world, b, (raw) => raw.write(garbage));
    await world.env.advance(10);
    assert.equal(peer.closed, 'closed', Buffer.from(garbage).toString('hex'));
  }
});

test('random bytes never establish a connection', async () => {
  const world = new MemoryWorld(7);
  const b = await node(world);
  for (let i = 0; i < 200; i++) {
    const peer = dial(world, b, (raw) => raw.write(world.env.randomBytes(1 + (i % 60))));
    await world.env.advance(20_000);
    assert.equal(peer.closed, 'closed');
  }
  assert.ok(
    b.events.every((event) => event.startsWith('error ')),
    b.events.join(),
  );
});

test('frames can arrive in the same chunk as the proof of the cookie', async () => {
  const world = new MemoryWorld();
  const b = await node(world);
  const peer = dial(world, b, (raw) => raw.name('x@h'));
  await world.env.advance(10);
  const from = makePid(nameAtom('x@h'), 99, 0, 1);
  const body = frameOf({ kind: 'sendName', from, name: nameAtom('in'), message: null }, 'glued');
  const length = Buffer.alloc(4);
  length.writeUInt32BE(body.length);
  peer.reply('C', Buffer.concat([length, body, new Uint8Array(4)]));
  await world.env.advance(10);
  assert.deepEqual(b.events, ['up x@h']);
  assert.deepEqual(b.messages, ['glued']);
});

test('a connection is replaced only by a peer that proves the cookie, and down is reported before up', async () => {
  const world = new MemoryWorld();
  const b = await node(world);
  const old = await proved(world, b, 'x@h');
  const impostor = dial(world, b, (raw) => raw.name('x@h'));
  await world.env.advance(10);
  assert.equal(impostor.lastStatus, 'alive');
  impostor.status('true');
  await world.env.advance(10);
  impostor.reply('wrong');
  await world.env.advance(10);
  assert.equal(impostor.closed, 'closed');
  assert.deepEqual(b.events, ['up x@h', 'error bad_cookie']);
  const fresh = dial(world, b, (raw) => raw.name('x@h'));
  await world.env.advance(10);
  fresh.status('true');
  await world.env.advance(10);
  assert.equal(old.closed, null, 'the old connection stays open until the proof');
  fresh.reply('C');
  await world.env.advance(10);
  assert.equal(old.closed, 'closed');
  assert.equal(fresh.closed, null);
  assert.deepEqual(b.events, ['up x@h', 'error bad_cookie', 'down x@h replaced', 'up x@h']);
});

test('a peer that answers the status alive with false is disconnected', async () => {
  const world = new MemoryWorld();
  const b = await node(world);
  await proved(world, b, 'x@h');
  const second = dial(world, b, (raw) => raw.name('x@h'));
  await world.env.advance(10);
  second.status('false');
  await world.env.advance(10);
  assert.equal(second.closed, 'closed');
  assert.deepEqual(b.events, ['up x@h']);
});

test('an impostor without the cookie delays the connection to the real node by at most a second', async () => {
  const world = new MemoryWorld();
  const [a, b] = [await node(world, 'a@h'), await node(world, 'b@h')];
  dial(world, b, (raw) => raw.name('a@h'));
  await world.env.advance(10);
  sendText(b, a, 'hello');
  await world.env.advance(1_100);
  assert.deepEqual(a.messages, ['hello']);
});

test('a peer gets not_allowed if it lacks mandatory flags, requests a dynamic name or uses the local name', async () => {
  const world = new MemoryWorld();
  const b = await node(world);
  const cases: readonly (readonly [string, bigint?])[] = [['x@h', 0n], ['h', (1n << 33n) | 0xd07df7fbcn], ['b@h']];
  for (const [name, flags] of cases) {
    const peer = dial(world, b, (raw) => raw.name(name, flags));
    await world.env.advance(10);
    assert.equal(peer.lastStatus, 'not_allowed', name);
    assert.equal(peer.closed, 'closed', name);
  }
});

test('an invalid frame after the handshake closes only its own connection', async () => {
  const other = nameAtom('other@h');
  const from = makePid(nameAtom('x@h'), 99, 0, 1);
  const stranger = makePid(other, 99, 0, 1);
  const to = makePid(nameAtom('b@h'), 99, 0, 1);
  const frames: Readonly<Record<string, Uint8Array>> = {
    'unknown header': new Uint8Array([131, 1, 2, 3]),
    'header that was not negotiated': new Uint8Array([112, 131, 104, 0]),
    'atom cache': new Uint8Array([131, 68, 1, 104, 0]),
    'no control tuple': new Uint8Array([131, 68, 0, 97, 1]),
    'unknown op': new Uint8Array([131, 68, 0, 104, 2, 97, 99, 97, 1]),
    'missing payload': frameOf({ kind: 'send', from, to, message: null }),
    'invalid payload': Buffer.concat([frameOf({ kind: 'send', from, to, message: null }), new Uint8Array([7])]),
    'link from another node': frameOf({ kind: 'link', from: stranger, to }),
    'fragment of an unknown message': new Uint8Array([131, 70, ...new Uint8Array(15), 1, 5]),
    'truncated fragment': new Uint8Array([131, 69, 0, 0]),
    'fragment id 0': new Uint8Array([131, 69, ...new Uint8Array(16), 0]),
  };
  for (const [label, frame] of Object.entries(frames)) {
    const world = new MemoryWorld();
    const b = await node(world);
    const good = await proved(world, b, 'good@h');
    const bad = await proved(world, b, 'x@h');
    bad.frame(frame);
    await world.env.advance(10);
    assert.equal(bad.closed, 'closed', label);
    assert.equal(good.closed, null, label);
    assert.deepEqual(b.events.slice(2), ['error bad_frame', 'down x@h bad_frame'], label);
  }
});

test('control: well-formed link and send frames keep the connection open', async () => {
  const world = new MemoryWorld();
  const b = await node(world);
  const peer = await proved(world, b, 'x@h');
  const from = makePid(nameAtom('x@h'), 99, 0, 1);
  peer.frame(frameOf({ kind: 'link', from, to: b.pid(1) }));
  peer.frame(frameOf({ kind: 'send', from, to: b.pid(1), message: null }, 7));
  await world.env.advance(10);
  assert.equal(peer.closed, null);
  assert.deepEqual(
    b.signals.map(({ kind }) => kind),
    ['link', 'send'],
  );
});

test('a frame or a fragmented message over the size limit closes the connection before it is buffered', async () => {
  const world = new MemoryWorld();
  const b = await node(world, 'b@h', { frameBytesMax: 100_000 });
  const one = await proved(world, b, 'one@h');
  one.write(new Uint8Array([0, 1, 134, 161]));
  await world.env.advance(10);
  assert.equal(one.closed, 'closed');
  const two = await proved(world, b, 'two@h');
  const first = Buffer.alloc(19 + 60_000);
  first.set([131, 69, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 9, 0]);
  two.frame(first);
  await world.env.advance(10);
  assert.equal(two.closed, null);
  const second = Buffer.alloc(18 + 60_000);
  second.set([131, 70, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 8]);
  two.frame(second);
  await world.env.advance(10);
  assert.equal(two.closed, 'closed');
});

test('an idle connection gets a tick every quarter of the tick time', async () => {
  const world = new MemoryWorld();
  const b = await node(world, 'b@h', { netTicktimeMs: 4_000 });
  const peer = await proved(world, b, 'x@h');
  for (let quarter = 0; quarter < 12; quarter++) {
    peer.write(new Uint8Array(4));
    await world.env.advance(1_000);
  }
  const ticks = peer.received.filter(({ length }) => length === 0).length;
  assert.ok(ticks >= 11 && ticks <= 12, `${ticks} ticks in three tick times`);
});

test('an unexpected error while receiving or sending closes only the affected connection', async () => {
  const world = new MemoryWorld();
  const b = await node(world, 'b@h', { onSignal: () => assert.fail('an unexpected error') });
  const [first, second] = [await proved(world, b, 'x@h'), await proved(world, b, 'y@h')];
  first.frame(frameOf({ kind: 'link', from: makePid(nameAtom('x@h'), 99, 0, 1), to: b.pid(1) }));
  await world.env.advance(10);
  assert.deepEqual([b.events.slice(2), second.closed], [['error internal_error', 'down x@h internal_error'], null]);
  b.dist.sendEncoded(nameAtom('y@h'), new Uint8Array(3), new Uint8Array(100_000));
  assert.equal(b.events.at(-1), 'down y@h bad_frame');
});
