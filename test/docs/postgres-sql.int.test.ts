/** Runs the SQL blocks of docs/operations/postgres.md. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { Client } from 'pg';
import { actors, kv, startQuorate } from '../../kv/index.ts';
import { repositoryRoot } from '../../scripts/repository.ts';
import { PostgresServer, skipWithoutPostgres } from '../kit/postgres.ts';
import { until } from '../kit/wait.ts';
import { Counter } from '../kv/actors/kit.ts';
import { findBlocks } from './blocks.ts';
import { unlessSoak } from '../kit/soak.ts';

const page = readFileSync(join(repositoryRoot, 'docs', 'operations', 'postgres.md'), 'utf8');
const blocks = findBlocks(page).flatMap(({ language, code }) => (language === 'sql' ? [code] : []));

test(
  'a store moves out of public, and the grants let another role send',
  { skip: unlessSoak || skipWithoutPostgres() },
  async (t) => {
    const [grants = '', move = '', ...untested] = blocks;
    assert.deepEqual(untested, []);
    const database = await (await PostgresServer.start(t)).createDatabase('CREATE USER app');
    const options = { threads: 0, logger: false } as const;
    const before = await startQuorate({ ...options, postgres: `${database.urlOf()}?schema=public` });
    await kv.set('kept', 1);
    await before.stop();

    await database.query(move);
    const [after, client] = [
      await startQuorate({ ...options, postgres: database.urlOf() }),
      new Client(database.urlOf('app')),
    ];
    try {
      assert.equal(await kv.get('kept'), 1);
      assert.deepEqual(await database.query("SELECT tablename FROM pg_tables WHERE schemaname = 'public'"), []);
      assert.deepEqual(await database.query("SELECT FROM pg_proc WHERE pronamespace = 'public'::regnamespace"), []);
      const counters = actors('counter', Counter);
      const send = async (): Promise<void> => {
        await client.query('BEGIN');
        await counters
          .send('a', { transaction: client })
          .add()
          .finally(() => client.query('COMMIT'));
      };
      await client.connect();
      await assert.rejects(send(), { code: '42501' });
      await database.query(grants);
      await send();
      await until(async () => (await counters.peek('a'))?.count === 1);
    } finally {
      await Promise.all([client.end(), after.stop()]);
    }
  },
);
