/** The save by which an idle node tries its disk holds nobody up, and overwrites nothing. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { RecordKeeper } from '../../../../kv/cluster/record/record-keeper.ts';
import { createRecord } from '../../../../kv/cluster/record/record.ts';
import { createMemoryStorage } from '../../../../kv/index.ts';
import { realEnv } from '../../../../runtime/env.ts';

test('a new record is written only when the probe with the former one is over', async () => {
  const writing: (() => void)[] = [];
  const storage = { ...createMemoryStorage(), save: () => new Promise<void>((done) => writing.push(done)) };
  const [former, next] = [createRecord('n@h', 'former'), createRecord('n@h', 'next')];
  let nowMs = 0;
  const keeper = new RecordKeeper(storage, former, { ...realEnv, now: () => nowMs }, assert.fail);
  assert.deepEqual([keeper.probe(), writing.length], [null, 0]);
  nowMs = 60_000;
  assert.deepEqual([keeper.probe(), keeper.probe(), writing.length], [null, null, 1]);
  const saving = keeper.save(next);
  for (let i = 0; i < 2; i++) {
    await nextTurn();
    assert.equal(writing.length, 1);
    writing.pop()?.();
  }
  assert.deepEqual([await saving, keeper.saved], [null, next]);
});
