/** Snapshot files, the only place where tests check the wording of messages. */
import assert from 'node:assert/strict';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { repositoryRoot } from '../../scripts/repository.ts';

/** Compares `text` with `test/snapshots/NAME.txt`. With `UPDATE_SNAPSHOTS=1`, it rewrites the file instead. */
export function assertSnapshot(name: string, text: string): void {
  const path = `test/snapshots/${name}.txt`;
  const file = join(repositoryRoot, path);
  const actual = text.endsWith('\n') ? text : `${text}\n`;
  if (process.env['UPDATE_SNAPSHOTS'] === '1') {
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, actual);
    return;
  }
  const remedy = 'If the change is intended, run the test again with UPDATE_SNAPSHOTS=1.';
  assert.ok(existsSync(file), `${path} does not exist. ${remedy}`);
  try {
    assert.equal(actual, readFileSync(file, 'utf8'));
  } catch (error) {
    // A custom message on assert.equal would replace the diff.
    throw new Error(`${path} differs. ${remedy}`, { cause: error });
  }
}
