/** Tests that a burst of calls takes down neither a node with a small heap nor its lease. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { fileURLToPath } from 'node:url';
import { PostgresServer, skipWithoutPostgres } from '../../kit/postgres.ts';
import { startProgram } from '../../kit/programs.ts';

async function survives(t: TestContext, ...args: string[]): Promise<void> {
  const file = fileURLToPath(new URL('./burst-program.js', import.meta.url));
  const program = startProgram(t, process.execPath, ['--max-old-space-size=256', file, ...args]);
  assert.equal(await program.ended(), 0, program.output());
}

test('100,000 calls in one turn are served or refused in local mode', (t) => survives(t));

test('100,000 calls in one turn are served or refused in Postgres mode', { skip: skipWithoutPostgres() }, async (t) =>
  survives(t, (await PostgresServer.start(t)).url),
);
