/** An incomplete kit must fail the conformance tests instead of making them check less. */
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { loadKit } from './kit.ts';

/** Returns a temporary directory with a `signals` kit that contains the given files. */
function createKits(t: TestContext, files: readonly string[]): string {
  const directory = mkdtempSync(join(tmpdir(), 'conformance-'));
  t.after(() => rmSync(directory, { recursive: true }));
  for (const part of ['scenarios', 'golden']) mkdirSync(join(directory, 'signals', part), { recursive: true });
  for (const file of files) writeFileSync(join(directory, 'signals', file), '{"name":"a"}');
  return directory;
}

test('a complete kit loads, and a missing kit throws', (t) => {
  const directory = createKits(t, ['scenarios/a.json', 'golden/a.json']);
  assert.equal(loadKit('signals', directory).files.length, 1);
  assert.throws(() => loadKit('supervisors', directory), { code: 'ENOENT' });
});

for (const [problem, files] of [
  ['no scenarios', []],
  ['a scenario without a recorded answer', ['scenarios/a.json', 'golden/a.json', 'scenarios/b.json']],
  ['a recorded answer without a scenario', ['scenarios/a.json', 'golden/a.json', 'golden/b.json']],
] as const) {
  test(`a kit with ${problem} throws`, (t) => {
    const directory = createKits(t, files);
    assert.throws(() => loadKit('signals', directory), { code: 'ERR_ASSERTION' });
  });
}
