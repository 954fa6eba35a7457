/** What chance finds seldom: each part of each message is wrong in each way, one after the other. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { readControl } from '../../runtime/codec/control.ts';
import { TermReader } from '../../runtime/codec/term-reader.ts';
import { encodeTerm } from '../../runtime/codec/terms.ts';
import { WireError } from '../../runtime/errors.ts';
import { nameAtom } from '../../runtime/term/atom.ts';
import { Pid } from '../../runtime/term/pid.ts';
import { tuple } from '../../runtime/term/tuple.ts';
import { allSpoilt, startLiveStore } from './live-store.ts';

test('no wrong part of a message ends a process of the store', async (t) => {
  const store = await startLiveStore();
  t.after(() => store.stop());
  await store.sendAllSpoilt();
  await store.check();
});

test('a wrong part of a control message is a bad frame, and no other error', () => {
  const pid = new Pid(nameAtom('peer@host'), 5, 0, 9);
  const controls = Array.from({ length: 40 }, (_, op) => [tuple(op, pid, pid), tuple(op, pid, pid, pid)]).flat();
  for (const control of controls.flatMap((one) => allSpoilt(one))) {
    try {
      readControl(new TermReader(encodeTerm(control), 1));
    } catch (error) {
      assert.ok(error instanceof WireError, String(error));
    }
  }
});
