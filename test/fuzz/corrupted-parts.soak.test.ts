/** Corrupts each part of each message in each way, to cover the cases that random mutation rarely finds. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { readControl } from '../../runtime/codec/control.ts';
import { TermReader } from '../../runtime/codec/term-reader.ts';
import { encodeTerm } from '../../runtime/codec/terms.ts';
import { WireError } from '../../runtime/errors.ts';
import { nameAtom } from '../../runtime/term/atom.ts';
import { Pid } from '../../runtime/term/pid.ts';
import { tuple } from '../../runtime/term/tuple.ts';
import { allCorruptions, startLiveStore } from './live-store.ts';

test('no invalid part of a message crashes a process of the store', async (t) => {
  const store = await startLiveStore();
  t.after(() => store.stop());
  await store.sendAllCorruptions();
  await store.check();
});

test('an invalid part of a control message causes only a WireError', () => {
  const pid = new Pid(nameAtom('peer@host'), 5, 0, 9);
  const controls = Array.from({ length: 40 }, (_, op) => [tuple(op, pid, pid), tuple(op, pid, pid, pid)]).flat();
  for (const control of controls.flatMap((one) => allCorruptions(one))) {
    try {
      readControl(new TermReader(encodeTerm(control), 1));
    } catch (error) {
      assert.ok(error instanceof WireError, String(error));
    }
  }
});
