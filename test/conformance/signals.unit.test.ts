/** Compares the signals between processes on one thread with the answers recorded from OTP 25. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { assertConforms, compareTraces, filesFor, groupOf, loadSignalsKit, runInProgram } from './kit.ts';
import type { Trace } from './signals/scenario.ts';

const kit = loadSignalsKit();

test('signals match OTP 25 on one thread', () => assertConforms(kit, 'thread', filesFor(kit, 'thread')));

test('an altered or missing trace fails the comparison', async () => {
  const files = filesFor(kit, 'thread').filter((file) => groupOf(file) === 'exit-signal');
  const traces = (await runInProgram('signals', 'thread', files)).trim().split('\n');
  const altered = traces.findIndex((line) => line.includes('"killed"'));
  const { name } = JSON.parse(traces[altered] as string) as Trace;
  const missing = (JSON.parse(traces.at(-1) as string) as Trace).name;
  assert.notEqual(name, missing);
  traces[altered] = (traces[altered] as string).replaceAll('"killed"', '"kill"');
  const { failed } = compareTraces(kit, files, traces.slice(0, -1).join('\n'));
  assert.deepEqual([...failed].sort(), [name, missing].sort());
});
