/** Tests `TimeSlicer` with a clock that advances by one millisecond per work item. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TimeSlicer } from '../../../kv/servers/time-slicing.ts';
import { realEnv } from '../../../runtime/env.ts';

test('long work is split into slices that interleave with other work, and stops when the signal aborts', () => {
  const [due, over] = [[] as (() => void)[], new AbortController()];
  let done = '';
  const env = { ...realEnv, now: () => done.length, yieldTurn: (work: () => void) => void due.push(work) };
  const slicer = new TimeSlicer(env, over.signal, () => (done += '|'));
  for (const items of ['abcdefgh', '123']) slicer.each(items, (item) => (done += item));
  assert.equal(done, 'ab');
  for (let i = 0; i < 3; i++) due.shift()?.();
  assert.equal(done, 'abcd|12|ef|');
  over.abort();
  due.shift()?.();
  assert.deepEqual([done, due], ['abcd|12|ef|', []]);
});

test('a sweep is skipped only while the previous sweep is still queued', () => {
  const due: (() => void)[] = [];
  let done = '';
  const env = { ...realEnv, now: () => done.length, yieldTurn: (work: () => void) => void due.push(work) };
  const slicer = new TimeSlicer(env, new AbortController().signal);
  slicer.each('ab', (item) => (done += item));
  for (const sweeps of ['123', '4']) {
    for (const items of sweeps) slicer.sweep(due, items, (item) => (done += item));
    while (due.length > 0) due.shift()?.();
  }
  assert.equal(done, 'ab14');
});
