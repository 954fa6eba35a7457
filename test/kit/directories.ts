/** Temporary directories for tests. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const directories: string[] = [];
process.on('exit', () => {
  for (const directory of directories) rmSync(directory, { recursive: true, force: true });
});

/**
 * Creates a directory that is removed when the test file exits. An `after` hook would run before the hooks that stop
 * the test's nodes, and would fail if a node created a file in the meantime.
 */
export function temporaryDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-test-'));
  directories.push(directory);
  return directory;
}
