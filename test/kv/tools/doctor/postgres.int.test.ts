/** The checks of `quorate doctor` on Postgres. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import pg from 'pg';
import { readPostgres } from '../../../../kv/backends/postgres/settings.ts';
import type { Finding } from '../../../../kv/tools/doctor/finding.ts';
import { checkReplication } from '../../../../kv/tools/doctor/postgres-replication.ts';
import { checkPostgres } from '../../../../kv/tools/doctor/postgres.ts';
import { PostgresServer, skipWithoutPostgres } from '../../../kit/postgres.ts';
import { WHOLE_FILE } from '../../../kit/programs.ts';
import { until } from '../../../kit/wait.ts';
import { connectAt } from '../../backends/postgres/kit.ts';

const skip = skipWithoutPostgres();
const server =
  skip === false ? await PostgresServer.start(WHOLE_FILE, { settings: ['wal_level=logical'] }) : (null as never);

async function problemsOf(url: string, check: Finding['check']): Promise<string[]> {
  const findings = await checkPostgres(readPostgres(url), { namespace: 'app', load: () => Promise.resolve(pg) });
  const own = findings.filter((finding) => finding.check === check);
  assert.notDeepEqual(own, [], JSON.stringify(findings));
  return own.flatMap(({ level, message }) => (level === 'ok' ? [] : message));
}

test('other roles with access are named, and the printed SQL removes the access', { skip }, async () => {
  const db = await server.createDatabase('CREATE ROLE "An on"; CREATE ROLE sender');
  await connectAt(db.urlOf(), 'app');
  await db.query(`GRANT USAGE ON SCHEMA quorate TO sender;
    GRANT INSERT ON quorate.quorate_values TO sender; GRANT SELECT ON quorate.quorate_namespaces TO sender`);
  assert.deepEqual(await problemsOf(db.urlOf(), 'exposure'), []);
  await db.query(
    'GRANT SELECT (value) ON quorate.quorate_values TO "An on"; GRANT DELETE ON quorate.quorate_batches TO PUBLIC',
  );
  const [message = ''] = await problemsOf(db.urlOf(), 'exposure');
  assert.match(message, /FROM "An on", PUBLIC;$/);
  await db.query(message.slice(message.indexOf('REVOKE')));
  assert.deepEqual(await problemsOf(db.urlOf(), 'exposure'), []);
  assert.equal((await problemsOf(`${(await server.createDatabase()).urlOf()}?schema=public`, 'exposure')).length, 1);
});

test('fsync may be off only on Neon', { skip }, async () => {
  assert.equal((await problemsOf(server.url, 'persistence')).length, 1);
  assert.deepEqual(await problemsOf(`${server.url}?options=-c%20neon.timeline_id%3Dabc`, 'persistence'), []);
});

test('change data capture is not a replica, also for a role without privileges', { skip }, async (t) => {
  await server.query('CREATE USER plain');
  const capture = new pg.Client({ connectionString: server.url, replication: 'database' } as pg.ClientConfig);
  await capture.on('error', () => undefined).connect();
  t.after(() => capture.end());
  await capture.query('CREATE_REPLICATION_SLOT capture TEMPORARY LOGICAL pgoutput');
  await until(async () => (await server.query('SELECT FROM pg_stat_replication')).length === 1);
  assert.deepEqual(await problemsOf(server.url.replace('test@', 'plain@'), 'replication'), []);
});

test('the synchronous standbys must be the ones that are connected', () => {
  const receivers = [
    { name: 'east', isStandby: true },
    { name: 'A, b', isStandby: true },
    { name: 'debezium', isStandby: false },
  ];
  const expected = {
    '': 'warning',
    EAST: 'ok',
    west: 'error',
    'west, east': 'ok',
    'ANY 2 (east, west)': 'error',
    'first 2 (east, "a, b")': 'ok',
    '*': 'warning',
    '4 (*)': 'error',
  };
  for (const [setting, level] of Object.entries(expected))
    assert.equal(checkReplication(setting, receivers).level, level, setting);
});
