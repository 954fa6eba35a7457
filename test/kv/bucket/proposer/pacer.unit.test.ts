/** Tests how an acceptor queues the requests of a node behind a large reply to that node. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RESUME, Pacer } from '../../../../kv/bucket/acceptor/pacer.ts';
import type { RequestBatch } from '../../../../kv/bucket/wire.ts';
import { nameAtom, type Atom } from '../../../../runtime/term/atom.ts';
import { makePid } from '../../../../runtime/term/pid.ts';
import { inProcess } from '../../../kit/scheduler.ts';

const [ASKER, OTHER] = [nameAtom('asker@h'), nameAtom('other@h')];
const [LARGE, REST, MALFORMED] = [-1, -2, -3];

const batchOf = (nonce: number, node: Atom = ASKER, bytes = 0): RequestBatch =>
  ({ nonce, from: makePid(node, 1, 0, 1), bytes: new Uint8Array(bytes) }) as RequestBatch;

function testAfterLargeReply(
  what: string,
  isConnected: boolean,
  act: (pacer: Pacer) => void,
  expected: number[],
): void {
  test(what, (t) =>
    inProcess((self, { outside }) => {
      t.mock.method(outside, 'nodes', () => (isConnected ? [ASKER] : []));
      const answered: number[] = [];
      const pacer = new Pacer(self, ({ nonce }) => {
        if (nonce === MALFORMED) throw new Error('malformed');
        answered.push(nonce);
        return nonce === LARGE ? batchOf(REST) : undefined;
      });
      pacer.take(batchOf(LARGE));
      act(pacer);
      assert.deepEqual(answered, [LARGE, ...expected]);
      return Promise.resolve();
    })(),
  );
}

function askFromBothNodes(pacer: Pacer): void {
  pacer.take(batchOf(1));
  pacer.take(batchOf(2, OTHER));
  pacer.resume(ASKER);
  pacer.take(batchOf(3));
}

testAfterLargeReply(
  'queued requests keep their order, and requests from other nodes do not wait',
  true,
  askFromBothNodes,
  [2, REST, 1, 3],
);
testAfterLargeReply(
  'queued requests are dropped when their connection closes, and later requests are answered',
  false,
  askFromBothNodes,
  [2, 3],
);

function sendMalformed(pacer: Pacer): void {
  for (const nonce of [MALFORMED, 1]) pacer.take(batchOf(nonce));
  assert.throws(() => pacer.resume(ASKER), /malformed/);
  pacer.resume(ASKER);
}

testAfterLargeReply('a malformed request does not block the requests behind it', true, sendMalformed, [REST, 1]);

function sendTooMuch(pacer: Pacer): void {
  const taken = [1, 2, 3].map((nonce) => pacer.take(batchOf(nonce, ASKER, 40e6)));
  assert.deepEqual(taken, [true, true, false]);
}

testAfterLargeReply('requests above the queue limit are dropped and do not speed up the queue', true, sendTooMuch, []);

for (const isDrained of [true, false])
  test(`queued requests resume only ${isDrained ? 'when the connection has drained' : 'after a delay if other traffic keeps the connection full'}`, (t) =>
    inProcess(async (self, { outside, env }) => {
      let drain = (): void => undefined;
      t.mock.method(outside, 'drained', () => new Promise<void>((resolve) => (drain = resolve)));
      const { mock } = t.mock.method(env, 'setTimer', () => ({ cancel: () => undefined }));
      new Pacer(self, () => batchOf(REST)).take(batchOf(LARGE));
      for (let turn = 0; turn < 3; turn++) await new Promise<void>((resolve) => env.yieldTurn(resolve));
      mock.restore();
      assert.equal(await self.receive({ timeoutMs: 0, otherwise: null }), null);
      if (isDrained) drain();
      else mock.calls[0]?.arguments[1]?.();
      assert.deepEqual([...((await self.receive()) as unknown[])], [RESUME, ASKER]);
    })());
