/** The selection of test files by tier, and the rule for retries. */
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { repositoryRoot } from './repository.ts';
import { filesToRetry, RETRIED_ON_TIMEOUT, type Failure } from './retries.ts';
import { selectFiles, type TestFile } from './tiers.ts';

const FILES: readonly TestFile[] = [
  { path: 'kv/a.unit.test.ts', scalesUp: false },
  { path: 'kv/b.int.test.ts', scalesUp: false },
  { path: 'kv/c.soak.test.ts', scalesUp: false },
  { path: 'runtime/d.unit.test.ts', scalesUp: true },
];

test('a run without arguments is the unit tier', () => {
  assert.deepEqual(selectFiles(FILES, undefined, []), ['kv/a.unit.test.ts', 'runtime/d.unit.test.ts']);
});

test('the soak tier includes the files of other tiers that scale up', () => {
  assert.deepEqual(selectFiles(FILES, 'soak', []), ['kv/c.soak.test.ts', 'runtime/d.unit.test.ts']);
});

test('a word selects files of all tiers, unless a tier is given', () => {
  assert.equal(selectFiles(FILES, undefined, ['kv/']).length, 3);
  assert.deepEqual(selectFiles(FILES, 'int', ['kv/']), ['kv/b.int.test.ts']);
});

test('a file without a tier is refused, even if the run would not select it', () => {
  const files = [...FILES, { path: 'kv/new.test.ts', scalesUp: false }];
  assert.throws(() => selectFiles(files, undefined, ['runtime/']), /kv\/new\.test\.ts/);
});

const timeout = (file: string): Failure => ({ file, test: 'starts', isTimeout: true });
const assertion = (file: string): Failure => ({ file, test: 'has one lock holder', isTimeout: false });

test('a listed file is retried if all of its failures are timeouts', () => {
  assert.deepEqual(filesToRetry([timeout('listed'), timeout('listed')], ['listed']), ['listed']);
});

test('a failed assertion, or a timeout in a file that is not listed, prevents every retry', () => {
  assert.deepEqual(filesToRetry([timeout('listed'), assertion('listed')], ['listed']), []);
  assert.deepEqual(filesToRetry([timeout('listed'), timeout('other')], ['listed']), []);
});

test('every file that may be retried exists', () => {
  assert.deepEqual(
    RETRIED_ON_TIMEOUT.filter((file) => !existsSync(join(repositoryRoot, 'test', file))),
    [],
  );
});
