/** Temporary directories for tests. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Owner } from './programs.ts';

/** Creates a directory that is removed after the test. */
export function temporaryDirectory(test: Owner): string {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-test-'));
  test.after(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}
