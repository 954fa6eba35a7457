/** What peers get that have not offered every optional flag: only forms that they know. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TermReader } from '../../../runtime/codec/term-reader.ts';
import { encodeSignal } from '../../../runtime/codec/control.ts';
import { flagBit, ourFlags } from '../../../runtime/codec/flags.ts';
import { atom, LocalNode, tuple } from '../../../runtime/index.ts';
import { nameAtom } from '../../../runtime/term/atom.ts';
import { makePid } from '../../../runtime/term/pid.ts';
import { Ref } from '../../../runtime/term/ref.ts';
import { DEPTH_MAX } from '../../../runtime/term/sendable.ts';
import type { Signal } from '../../../runtime/term/signal.ts';
import { tcpTransport } from '../../../runtime/transport/tcp.ts';
import { freePort } from '../../kit/ports.ts';
import { until } from '../../kit/wait.ts';
import { MemoryWorld } from './node-kit.ts';
import { RawPeer } from './raw-peer.ts';

const PEER = nameAtom('old@h');
const to = makePid(PEER, 99, 0, 1);
const from = makePid(nameAtom('b@h'), 7, 0, 1);
const ref = new Ref(nameAtom('b@h'), 7, [1, 2, 3]);
const boom = atom('boom');
const context = { traceparent: '00-1-2-01' };

/** As deep as a term may be, and long enough to go in parts. */
const deepest = Array.from({ length: DEPTH_MAX }).reduce((inner) => tuple(inner), 'x'.repeat(100_000));

const exits: readonly Signal[] = [
  { kind: 'linkExit', from, to, reason: boom },
  { kind: 'exit', from, to, reason: 'x'.repeat(100_000) },
  { kind: 'down', from, to, ref, reason: boom },
];

interface Case {
  readonly without: readonly string[];
  readonly signals: readonly Signal[];
  /** Operation, number of elements, and the terms behind the control tuple. */
  readonly sent: readonly (readonly [op: number, size: number, payloads: number])[];
  /** What the sender hears instead of the peer's answer. */
  readonly heard?: readonly string[];
}

const cases: readonly Case[] = [
  {
    without: [],
    signals: [{ kind: 'send', from, to, message: 1 }, ...exits],
    sent: [
      [22, 3, 1],
      [24, 3, 1],
      [26, 3, 1],
      [28, 4, 1],
    ],
  },
  // what goes along with messages is for nodes of our kind
  {
    without: [],
    signals: [
      { kind: 'send', from, to, message: 1, context },
      { kind: 'sendName', from, name: boom, message: 1, context },
      { kind: 'sendAlias', from, alias: ref, message: 1, context },
    ],
    sent: [
      [22, 3, 1],
      [6, 4, 1],
      [33, 3, 1],
    ],
  },
  { without: ['SEND_SENDER'], signals: [{ kind: 'send', from, to, message: 1 }], sent: [[2, 3, 1]] },
  {
    without: ['EXIT_PAYLOAD'],
    signals: exits,
    sent: [
      [3, 4, 0],
      [8, 4, 0],
      [21, 5, 0],
    ],
  },
  {
    without: ['UNLINK_ID'],
    signals: [
      { kind: 'unlink', id: 5n, from, to },
      { kind: 'unlinkAck', id: 5n, from, to },
    ],
    sent: [[4, 3, 0]],
    heard: ['unlinkAck'],
  },
  {
    without: ['SPAWN'],
    signals: [
      { kind: 'spawnRequest', ref, from, groupLeader: from, module: boom, fn: boom, arity: 0, options: [], args: [] },
    ],
    sent: [],
    heard: ['spawnReply'],
  },
  { without: ['ALIAS'], signals: [{ kind: 'sendAlias', from, alias: ref, message: 1 }], sent: [] },
  ...['DIST_MONITOR', 'DIST_MONITOR_NAME'].map((flag) => ({
    without: [flag],
    signals: [{ kind: 'monitor', from, to, ref } as const, { kind: 'down', from, to, ref, reason: boom } as const],
    sent: [],
  })),
];

for (const hasFragments of [true, false]) {
  for (const { without, signals, sent, heard = [] } of cases) {
    const missing = hasFragments ? without : [...without, 'FRAGMENTS'];
    test(`a peer without ${missing.join(', ') || 'nothing'} gets ${sent.map(([op]) => op).join(', ') || 'nothing'}`, async () => {
      const world = new MemoryWorld();
      const b = await world.start('b@h');
      const flags = missing.reduce((left, name) => left & ~flagBit(name), ourFlags({ hidden: true }));
      const address = { host: '127.0.0.1', port: b.dist.port };
      const peer = new RawPeer(world.network.transport(), address, (raw) => raw.name(PEER.name, flags));
      await world.env.advance(10);
      peer.reply('C');
      await world.env.advance(10);
      const before = peer.received.length;
      for (const signal of signals) {
        const { control, payload } = encodeSignal(signal);
        b.dist.send(PEER, signal);
        // as what came from another thread
        b.dist.sendEncoded(PEER, control, payload);
      }
      // A last one that everybody knows: nothing else comes before it.
      b.dist.send(PEER, { kind: 'link', from, to });
      await world.env.advance(100);
      const frames = readFrames(peer.received.slice(before), hasFragments);
      const twice = sent.flatMap((one) => [one, one]);
      assert.deepEqual(frames, [...twice, [1, 3, 0]]);
      assert.deepEqual(
        b.signals.map(({ kind }) => kind),
        heard.flatMap((one) => [one, one]),
      );
    });
  }
}

test('a reason that is too deep to be read inside the older form is sent in it all the same', async () => {
  const world = new MemoryWorld();
  const b = await world.start('b@h');
  const flags = ourFlags({ hidden: true }) & ~flagBit('EXIT_PAYLOAD');
  const address = { host: '127.0.0.1', port: b.dist.port };
  const peer = new RawPeer(world.network.transport(), address, (raw) => raw.name(PEER.name, flags));
  await world.env.advance(10);
  peer.reply('C');
  await world.env.advance(10);
  b.dist.send(PEER, { kind: 'down', from, to, ref, reason: deepest });
  await world.env.advance(100);
  assert.deepEqual([peer.closed, Buffer.concat(peer.received).length > 100_000], [null, true]);
});

/** Parts of one message after the other; nothing comes between them here. */
function readFrames(frames: readonly Uint8Array[], hasFragments: boolean): (readonly [number, number, number])[] {
  const messages: Uint8Array[] = [];
  for (const frame of frames.filter(({ length }) => length > 0)) {
    if (!hasFragments) messages.push(frame.subarray(1));
    else if (frame[1] === 68) messages.push(frame.subarray(3));
    else if (frame[1] === 69) messages.push(frame.subarray(19));
    else messages.push(Buffer.concat([messages.pop() as Uint8Array, frame.subarray(18)]));
  }
  return messages.map((bytes) => {
    const terms: unknown[] = [];
    for (let at = 0; at < bytes.length;) {
      const reader = new TermReader(bytes, hasFragments ? at : at + 1);
      terms.push(reader.term());
      at = reader.position;
    }
    const [control, ...payloads] = terms as [readonly unknown[], ...unknown[]];
    return [control[0] as number, control.length, payloads.length] as const;
  });
}

for (const threads of [0, 1]) {
  test(`a process hears at once what a peer without any of them cannot answer, threads ${threads}`, async (t) => {
    const epmd = { port: await freePort() };
    const node = await LocalNode.start({ name: 'b@127.0.0.1', cookie: 'C', threads, epmd, logger: false });
    t.after(() => node.stop());
    const lacking = cases.flatMap(({ without }) => without);
    const flags = lacking.reduce((left, name) => left & ~flagBit(name), ourFlags({ hidden: true }));
    const address = { host: '127.0.0.1', port: node.port ?? assert.fail() };
    const peer = new RawPeer(tcpTransport, address, (raw) => raw.name(PEER.name, flags));
    t.after(() => peer.destroy());
    await until(() => peer.received.length === 2, 'the challenge');
    peer.reply('C');
    await until(() => node.nodes().length === 1);
    await node.run(async (self) => {
      self.link(to);
      self.unlink(to);
      await assert.rejects(self.spawn('m', 'f', [], { node: PEER.name }), { code: 'notsup' });
    });
    assert.equal(peer.closed, null);
  });
}
