/** Tests that a peer without some optional distribution flags gets only the forms of signals that it supports. */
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

/** A term at the depth limit that is large enough to be fragmented. */
const deepest = Array.from({ length: DEPTH_MAX }).reduce((inner) => tuple(inner), 'x'.repeat(100_000));

const exits: readonly Signal[] = [
  { kind: 'linkExit', from, to, reason: boom },
  { kind: 'exit', from, to, reason: 'x'.repeat(100_000) },
  { kind: 'down', from, to, ref, reason: boom },
];

interface Case {
  readonly without: readonly string[];
  readonly signals: readonly Signal[];
  /** For each expected frame: the operation, the arity of the control tuple and the number of terms after it. */
  readonly sent: readonly (readonly [op: number, size: number, payloads: number])[];
  /** The signals that the sender gets locally in place of the peer's reply. */
  readonly localReplies?: readonly string[];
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
  // Only quorate nodes get the trace context.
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
    localReplies: ['unlinkAck'],
  },
  {
    without: ['SPAWN'],
    signals: [
      { kind: 'spawnRequest', ref, from, groupLeader: from, module: boom, fn: boom, arity: 0, options: [], args: [] },
    ],
    sent: [],
    localReplies: ['spawnReply'],
  },
  { without: ['ALIAS'], signals: [{ kind: 'sendAlias', from, alias: ref, message: 1 }], sent: [] },
  ...['DIST_MONITOR', 'DIST_MONITOR_NAME'].map((flag) => ({
    without: [flag],
    signals: [{ kind: 'monitor', from, to, ref } as const, { kind: 'down', from, to, ref, reason: boom } as const],
    sent: [],
  })),
];

for (const hasFragments of [true, false]) {
  for (const { without, signals, sent, localReplies = [] } of cases) {
    const missing = hasFragments ? without : [...without, 'FRAGMENTS'];
    test(`a peer that lacks ${missing.join(', ') || 'no flag'} gets these operations: ${sent.map(([op]) => op).join(', ') || 'none'}`, async () => {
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
        // Signals from other threads take this path.
        b.dist.sendEncoded(PEER, control, payload);
      }
      // Every peer supports links, so this signal marks the end of the frames.
      b.dist.send(PEER, { kind: 'link', from, to });
      await world.env.advance(100);
      const frames = readFrames(peer.received.slice(before), hasFragments);
      const twice = sent.flatMap((one) => [one, one]);
      assert.deepEqual(frames, [...twice, [1, 3, 0]]);
      assert.deepEqual(
        b.signals.map(({ kind }) => kind),
        localReplies.flatMap((one) => [one, one]),
      );
    });
  }
}

test('an exit reason at the depth limit is still sent in the legacy form, which nests it one level deeper', async () => {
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

/** Reassembles and summarizes frames. It assumes that the fragments of different messages are not interleaved. */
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
  test(`requests that a peer without optional flags cannot answer are answered locally (threads: ${threads})`, async (t) => {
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
