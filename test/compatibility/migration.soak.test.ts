/** Migrates a store that 0.2.0 has filled with more data than the heap can hold, and kills the migration on its way. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { PostgresServer, skipWithoutPostgres } from '../kit/postgres.ts';
import { startProgram, type Program } from '../kit/programs.ts';
import type { Size } from './library.ts';
import { directoryOf } from './releases.ts';

/** A row takes about 800 bytes. */
const LARGE: Size = { rows: 200_000, actors: 20_000, messages: 9000 };
const HEAP = '--max-old-space-size=96';
const WAIT_MS = 900_000;

test('a large store migrates with a small heap, and survives kill -9', { skip: skipWithoutPostgres() }, async (t) => {
  const { url } = await PostgresServer.start(t);
  const given = [{ postgres: url }, LARGE].map((value) => JSON.stringify(value));
  const start = (name: string, flags: readonly string[], cwd?: string): Program =>
    startProgram(t, process.execPath, [...flags, join(import.meta.dirname, name), ...given], {}, cwd);
  const writer = start('library-program.js', [], directoryOf('0.2.0'));
  await writer.printed(/^written$/m, WAIT_MS);
  writer.kill('SIGTERM');
  await writer.ended();
  const killed = start('migrating-program.js', [HEAP]);
  await killed.printed(/actors_migration_progress|^migrated/m, WAIT_MS);
  killed.kill();
  await killed.ended();
  const second = start('migrating-program.js', [HEAP]);
  await second.printed(/^whole$/m, WAIT_MS);
  assert.equal(await second.ended(), 0, second.output());
  t.diagnostic(killed.output() + second.output());
});
