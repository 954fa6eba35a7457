/** Tests that the backlog for a peer that does not read is bounded even within one event loop turn. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Outbox } from '../../../runtime/dist/outbox.ts';
import { realEnv } from '../../../runtime/env.ts';
import { nameAtom } from '../../../runtime/term/atom.ts';
import { makePid } from '../../../runtime/term/pid.ts';
import type { Connection } from '../../../runtime/transport/transport.ts';

const pid = makePid(nameAtom('peer@h'), 1, 0, 1);
const LIMITS = { highWaterBytes: 1e5, frameBytesMax: 1e8, backlogBytesMax: 1e6 };

for (const size of [10_000, 100_000])
  test(`messages of ${size} bytes are not queued beyond the backlog limit`, (t) => {
    const stalled = {
      bufferedBytes: 0,
      write: ({ length }: Uint8Array): boolean => (stalled.bufferedBytes += length) === 0,
    };
    const onOverload = t.mock.fn();
    const connection = stalled as Connection;
    const outbox = new Outbox({ ...LIMITS, connection, env: realEnv, fragments: true, contexts: true, onOverload });
    const send = (): boolean => outbox.send({ kind: 'send', from: pid, to: pid, message: new Uint8Array(size) });
    assert.equal(Array.from({ length: 300 }, send).at(-1), false);
    assert.equal(onOverload.mock.callCount(), 1);
    assert.ok(outbox.pendingBytes < 1.2e6, `too many bytes are pending: ${outbox.pendingBytes}`);
  });
