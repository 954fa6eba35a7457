/** Tests how the inbox turns frames into signals, including its cache of control messages. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { completeSignal, signalPayload, writeControl } from '../../../runtime/codec/control.ts';
import { TermReader } from '../../../runtime/codec/term-reader.ts';
import { TermWriter } from '../../../runtime/codec/term-writer.ts';
import { AtomBudget } from '../../../runtime/codec/atom-budget.ts';
import { Inbox } from '../../../runtime/dist/inbox.ts';
import { hasCode } from '../../../runtime/errors.ts';
import { nameAtom, type Atom } from '../../../runtime/term/atom.ts';
import { makePid } from '../../../runtime/term/pid.ts';
import type { Pid } from '../../../runtime/term/pid.ts';
import { Ref } from '../../../runtime/term/ref.ts';
import type { Signal } from '../../../runtime/term/signal.ts';

const X = nameAtom('x@h');
const LONG = nameAtom(`${'long'.repeat(20)}@h`);

function sendFrame(head: readonly number[], from: Pid, to: Pid, message: unknown, version = false): Uint8Array {
  const writer = new TermWriter();
  for (const byte of head) writer.u8(byte);
  writeControl(writer, { kind: 'send', from, to, message });
  if (version) writer.u8(131);
  writer.term(message);
  return writer.copy();
}

function collect(fragments: boolean): { readonly inbox: Inbox; readonly lines: string[] } {
  const lines: string[] = [];
  const inbox = new Inbox({ node: X, fragments, bytesMax: 1e6, atoms: new AtomBudget() }, ({ signal }, payload) => {
    const line = signal.kind === 'send' ? `${signal.from?.key} ${signal.to.key}` : signal.kind;
    lines.push(`${line} ${payload === null ? '' : String(new TermReader(payload).term())}`);
  });
  return { inbox, lines };
}

test('interleaved sends between pids with colliding numbers keep their sender and receiver', () => {
  const { inbox, lines } = collect(true);
  const expected: string[] = [];
  for (let round = 0; round < 3; round++) {
    for (const node of [nameAtom('b@h'), LONG]) {
      for (const id of [1, 2, 65_537, 513, 1_000]) {
        for (const creation of [7, 8]) {
          const from = makePid(X, creation, 0, id);
          const to = makePid(node, creation, 3, id + 512);
          inbox.take(sendFrame([131, 68, 0], from, to, round));
          expected.push(`${from.key} ${to.key} ${round}`);
        }
      }
    }
  }
  assert.deepEqual(lines, expected);
});

test('a truncated send is rejected even if its control message is cached', () => {
  const { inbox, lines } = collect(true);
  const whole = sendFrame([131, 68, 0], makePid(X, 7, 0, 1), makePid(X, 7, 0, 2), 5);
  inbox.take(whole);
  inbox.take(whole);
  const badFrame = (error: unknown): boolean => hasCode(error, 'bad_frame');
  for (let cut = 3; cut < whole.length - 1; cut++) assert.throws(() => inbox.take(whole.subarray(0, cut)), badFrame);
  assert.equal(lines.length, 2);
});

test('frames without a distribution header need version bytes, even if the control message is cached', () => {
  const { inbox, lines } = collect(false);
  const from = makePid(X, 7, 0, 1);
  for (let i = 0; i < 3; i++) inbox.take(sendFrame([112, 131], from, from, i, true));
  assert.deepEqual(
    lines.map((line) => line.at(-1)),
    ['0', '1', '2'],
  );
  assert.throws(
    () => inbox.take(sendFrame([112, 131], from, from, 1)),
    (error) => hasCode(error, 'bad_frame'),
  );
  assert.throws(
    () => inbox.take(sendFrame([131, 68, 0], from, from, 1)),
    (error) => hasCode(error, 'bad_frame'),
  );
});

test('a peer cannot send any kind of signal on behalf of another node', () => {
  const [own, other] = [makePid(X, 7, 0, 1), makePid(nameAtom('y@h'), 7, 0, 1)];
  const to = makePid(nameAtom('b@h'), 7, 0, 2);
  const ref = new Ref(nameAtom('b@h'), 7, 1, 2, 3);
  const reason = nameAtom('gone');
  const refOf = (node: Atom): Ref => new Ref(node, 7, 1, 2, 3);
  const signalsOf = (from: Pid): Signal[] => [
    { kind: 'send', from, to, message: 1 },
    { kind: 'sendName', from, name: nameAtom('in'), message: 1 },
    { kind: 'sendAlias', from, alias: ref, message: 1 },
    { kind: 'exit', from, to, reason },
    { kind: 'linkExit', from, to, reason },
    { kind: 'down', from, to, ref, reason },
    { kind: 'link', from, to },
    { kind: 'spawnReply', ref, to, linked: true, monitored: false, result: from },
    ...monitorsOf(from, refOf(from.nodeAtom)),
  ];
  const monitorsOf = (from: Pid, by: Ref): Signal[] => [
    { kind: 'monitor', from, to, ref: by },
    { kind: 'demonitor', from, to, ref: by },
    { kind: 'spawnRequest', ref: by, from, groupLeader: from, module: X, fn: X, arity: 0, options: [], args: [] },
  ];
  const frameOf = (signal: Signal): Uint8Array => {
    const writer = new TermWriter();
    for (const byte of [131, 68, 0]) writer.u8(byte);
    writeControl(writer, signal);
    const payload = signalPayload(signal);
    if (payload !== null) writer.term(payload.value);
    return writer.copy();
  };
  const { inbox, lines } = collect(true);
  for (const signal of signalsOf(own)) inbox.take(frameOf(signal));
  assert.equal(lines.length, signalsOf(own).length);
  for (const signal of [...signalsOf(other), ...monitorsOf(own, refOf(other.nodeAtom))]) {
    assert.throws(
      () => inbox.take(frameOf(signal)),
      (error) => hasCode(error, 'bad_frame'),
      signal.kind,
    );
  }
});

test('a cached control message yields a new signal each time and does not retain the payload', () => {
  const signals: Signal[] = [];
  const options = { node: X, fragments: true, bytesMax: 1e6, atoms: new AtomBudget() };
  const inbox = new Inbox(options, (pending) => {
    assert.deepEqual(pending.signal, send);
    signals.push(completeSignal(pending, 'large'));
  });
  const send = { kind: 'send', from: makePid(X, 9, 0, 1), to: makePid(X, 9, 0, 2), message: undefined } as const;
  for (let i = 0; i < 3; i++) inbox.take(sendFrame([131, 68, 0], send.from, send.to, i));
  assert.equal(new Set(signals).size, 3);
});
