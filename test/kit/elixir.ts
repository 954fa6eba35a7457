/** Detects Elixir, for tests that start an Elixir node. */
import { spawnSync } from 'node:child_process';
import type { TestContext } from 'node:test';

/** Returns true if Elixir is installed. Otherwise it skips the test, or throws in CI. */
export function hasElixir(test: TestContext): boolean {
  if (spawnSync('elixir', ['--version']).status === 0) return true;
  const message = 'needs Elixir (apt-get install elixir)';
  if (process.env['CI'] !== undefined && process.env['CI'] !== '') throw new Error(`this test ${message}`);
  test.skip(message);
  return false;
}
