import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Owner } from './programs.ts';

/** A new directory that is removed after the test. */
export function temporaryDirectory(test: Owner): string {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-test-'));
  test.after(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}
