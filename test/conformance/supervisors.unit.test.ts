/** Compares supervisors and servers on one thread with the answers recorded from OTP 25. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { assertConforms, compareTraces, groupOf, loadSupervisorsKit, runInProgram } from './kit.ts';
import { appliesTo } from './supervisors/runner.ts';

const kit = loadSupervisorsKit();

test('supervisors and servers match OTP 25 on one thread', () => {
  const files = kit.files.filter((file) => appliesTo('thread', file));
  return assertConforms(kit, 'thread', files);
});

test('an altered or missing trace fails the comparison', async () => {
  const files = kit.files.filter((file) => groupOf(file) === 'one_for_all');
  const traces = (await runInProgram('supervisors', 'thread', files)).trim().split('\n');
  const nameOf = (line: string): string => (JSON.parse(line) as { readonly name: string }).name;
  const altered = traces.findIndex((line) => line.includes('"started","c2",2'));
  const [name, missing] = [nameOf(traces[altered] as string), nameOf(traces.at(-1) as string)];
  assert.notEqual(name, missing);
  traces[altered] = (traces[altered] as string).replace('"started","c2",2', '"started","c2",3');
  const { failed } = compareTraces(kit, files, traces.slice(0, -1).join('\n'));
  assert.deepEqual([...failed].sort(), [name, missing].sort());
});
