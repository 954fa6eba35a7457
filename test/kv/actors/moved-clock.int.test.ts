/** A test of the application replaces `Date.now` on its own thread, while the node's threads keep the real time. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { actors, kv, startQuorate, withLock } from '../../../kv/index.ts';
import { Counter } from './kit.ts';

test('actors and locks keep working when Date.now is faked before the start, jumps ahead and jumps back', async (t) => {
  const { now } = Date;
  let offsetMs = 3_600_000;
  t.mock.method(Date, 'now', () => now() + offsetMs);
  const quorate = await startQuorate({ dataDir: null, logger: false });
  t.after(() => quorate.stop());
  const counter = actors('counter', Counter, { timeoutMs: 10_000 }).get('a');
  await withLock('lock', async (lock) => {
    for (const [i, days] of [0, 400, -400].entries()) {
      offsetMs += days * 86_400_000 * i;
      assert.equal(await counter.add(), i + 1);
      await kv.set('key', i, { holding: lock });
    }
  });
});
