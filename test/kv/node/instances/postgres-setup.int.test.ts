/** How an instance finds its tables and logs in, and how it refuses what cannot succeed. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import type pg from 'pg';
import { kv, POSTGRES_SCHEMA, type QuorateOptions } from '../../../../kv/index.ts';
import type { QuorateError } from '../../../../runtime/index.ts';
import { repositoryRoot } from '../../../../scripts/repository.ts';
import { makeCertificates, skipWithoutOpenssl } from '../../../kit/certificates.ts';
import { errorWith } from '../../../kit/errors.ts';
import { hasReason } from '../../../kit/log.ts';
import { PostgresServer, skipWithoutPostgres, urlAt, type Database } from '../../../kit/postgres.ts';
import { WHOLE_FILE } from '../../../kit/programs.ts';
import { until } from '../../../kit/wait.ts';
import { FORMAT_1 } from '../../backends/postgres/format-1.ts';
import { startInstances, type Instance } from './store.ts';

const skip = skipWithoutPostgres();
const server = skip === false ? await PostgresServer.start(WHOLE_FILE) : (null as never);
if (skip === false) await server.query('CREATE USER web; CREATE USER worker; CREATE ROLE anon');

const OWN_SCHEMAS = 'CREATE SCHEMA AUTHORIZATION web; CREATE SCHEMA AUTHORIZATION worker;';

async function start(t: TestContext, postgres: NonNullable<QuorateOptions['postgres']>, more = {}): Promise<Instance> {
  return (await startInstances(t, 1, { postgres, namespace: 'app', ...more }))[0] as Instance;
}

const refusal = (condition: string, details = {}): ((error: unknown) => true) =>
  errorWith('backend_unavailable', { condition, ...details });
const schemaOf = ({ log }: Instance): unknown => log.all('postgres_schema')[0]?.['schema'];
const sqlOf = (error: unknown): string => String((error as QuorateError).details['sql']);

test('two roles that start together share one store, once the SQL of the refusal has run', { skip }, async (t) => {
  const db = await server.createDatabase(OWN_SCHEMAS);
  await db.query(`GRANT CREATE ON DATABASE ${new URL(db.urlOf()).pathname.slice(1)} TO web, worker`);
  const roles = ['web', 'worker'];
  const results = await Promise.allSettled(roles.map((role) => start(t, db.urlOf(role))));
  const [first] = results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : [])) as [Instance];
  const loser = results.findIndex(({ status }) => status === 'rejected');
  const { reason } = results[loser] as { reason: unknown };
  refusal('postgres_not_granted', { schema: schemaOf(first) })(reason);
  await db.query(sqlOf(reason));
  const second = await start(t, db.urlOf(roles[loser]));
  await first(() => kv.set('key', 1));
  assert.equal(await second(() => kv.get('key')), 1);
});

test('roles that already have a store each are refused until they name a schema', { skip }, async (t) => {
  const db = await server.createDatabase(`${OWN_SCHEMAS} SET ROLE web; ${FORMAT_1} SET ROLE worker; ${FORMAT_1}`);
  for (const role of ['web', 'worker'])
    await assert.rejects(start(t, db.urlOf(role)), refusal('postgres_several_schemas'));
  assert.equal(schemaOf(await start(t, `${db.urlOf('web')}?schema=web`)), 'web');
});

test('an unchanged URL does not move to tables that were created in public later', { skip }, async (t) => {
  const url = (await server.createDatabase('CREATE SCHEMA app')).urlOf();
  await (await start(t, `${url}?schema=app`)).quorate.stop();
  await (await start(t, `${url}?schema=public`, { namespace: 'other' })).quorate.stop();
  await assert.rejects(start(t, url), refusal('postgres_several_schemas'));
});

test('the search path of another client of the pooler is ignored', { skip }, async (t) => {
  await server.query('CREATE SCHEMA tenant');
  const url = urlAt(await server.startPooler());
  const pollute = 'SET search_path = tenant; SELECT pg_sleep(0.1)';
  await Promise.all([server.query(pollute, url), server.query(pollute, url)]);
  assert.deepEqual(await server.query('SHOW search_path', url), [{ search_path: 'tenant' }]);
  const [pooled, direct] = [await start(t, url), await start(t, server.url)];
  await pooled(() => kv.set('key', 1));
  assert.deepEqual([schemaOf(pooled), await direct(() => kv.get('key'))], ['quorate', 1]);
});

test('a schema can be named in three ways, but does not hide existing data', { skip }, async (t) => {
  const db = await server.createDatabase('CREATE SCHEMA path');
  const odd = `A "b'; $$\\`;
  const named = await start(t, `${db.urlOf()}?schema=${encodeURIComponent(odd)}`);
  await named(() => kv.set('key', 1));
  assert.equal(await (await start(t, { connectionString: db.urlOf(), schema: odd }))(() => kv.get('key')), 1);
  assert.equal(schemaOf(await start(t, `${db.urlOf()}?options=-c%20search_path%3Dpath`)), 'path');
  await start(t, `${db.urlOf()}?schema=public`);
  await assert.rejects(start(t, `${db.urlOf()}?schema=other`), refusal('postgres_other_schema', { other: 'public' }));
});

test('a running instance does not create tables that have been dropped', { skip }, async (t) => {
  const db = await server.createDatabase();
  const a = await start(t, db.urlOf(), { leaseMs: 1000 });
  await db.query('DROP TABLE quorate.quorate_values');
  await until(() => hasReason(a.quorate, 'backend_unavailable', { detail: /quorate_values/ }));
  assert.deepEqual(await db.query("SELECT FROM pg_class WHERE relname = 'quorate_values'"), []);
});

test('a user who may not create the tables gets SQL that does', { skip }, async (t) => {
  const db = await server.createDatabase('REVOKE CREATE ON SCHEMA public FROM PUBLIC');
  const error = await start(t, db.urlOf('web')).catch((thrown: unknown) => thrown);
  refusal('postgres_cannot_migrate')(error);
  await db.query(sqlOf(error));
  assert.equal(await (await start(t, db.urlOf('web')))(() => kv.set('key', 1)), 1);
});

const GRANT_BY_DEFAULT = ['TABLES', 'SEQUENCES', 'FUNCTIONS', 'SCHEMAS']
  .map((kind) => `ALTER DEFAULT PRIVILEGES GRANT ALL ON ${kind} TO anon, PUBLIC;`)
  .join('');

/** The kinds of quorate's objects on which the role `anon` has a privilege. */
async function exposedIn(db: Database): Promise<string[]> {
  const rows = await db.query<{ kind: string }>(`
    SELECT 'function' AS kind FROM pg_proc WHERE proname ~ '^quorate_' AND has_function_privilege('anon', oid, 'EXECUTE')
    UNION SELECT 'schema' FROM pg_namespace WHERE nspname = 'quorate' AND has_schema_privilege('anon', oid, 'USAGE, CREATE')
    UNION SELECT 'table' FROM pg_class WHERE relname ~ '^quorate_' AND relkind IN ('r', 'S')
      AND has_table_privilege('anon', oid, 'SELECT, INSERT, UPDATE, DELETE, TRUNCATE') ORDER BY 1`);
  return rows.map(({ kind }) => kind);
}

test('default privileges give other roles nothing in a new store', { skip }, async (t) => {
  const inPublic = 'ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT ALL ON TABLES TO anon';
  for (const [sql, parameters, schema] of [
    [GRANT_BY_DEFAULT, '', 'quorate'],
    [inPublic, '?schema=public', 'public'],
  ] as const) {
    const db = await server.createDatabase(sql);
    assert.equal(schemaOf(await start(t, db.urlOf() + parameters)), schema);
    assert.deepEqual(await exposedIn(db), []);
    await db.query(`GRANT SELECT ON ${schema}.quorate_values TO anon`);
    assert.deepEqual(await exposedIn(db), ['table']);
  }
  assert.deepEqual(await exposedIn(await server.createDatabase(GRANT_BY_DEFAULT + POSTGRES_SCHEMA)), ['function']);
});

test(
  'a store of 0.2.0 stays in public with its grants, gets new functions, and has not crashed',
  { skip },
  async (t) => {
    const db = await server.createDatabase();
    const first = await start(t, `${db.urlOf()}?schema=public`);
    await first(() => kv.set('key', 1));
    await first.quorate.stop();
    await db.query(`GRANT SELECT ON quorate_values TO anon;
    UPDATE quorate_servers SET location = split_part(location, ' ', 1) || ' ' || pg_relation_filenode('quorate_namespaces');
    UPDATE quorate_namespaces SET format = 2; UPDATE quorate_batches SET written = written - 4000000;
    UPDATE pg_proc SET prosrc = 'BEGIN RETURN NULL; END' WHERE proname = 'quorate_read_3'`);
    const [same, beside] = [await start(t, db.urlOf()), await start(t, db.urlOf(), { namespace: 'new' })];
    assert.deepEqual([schemaOf(same), schemaOf(beside), await same(() => kv.get('key'))], ['public', 'public', 1]);
    assert.deepEqual([await exposedIn(db), same.log.has('backend_recovered')], [['table'], false]);
  },
);

test('a named schema neither displaces the default store nor splits it', { skip }, async (t) => {
  const url = (await server.createDatabase()).urlOf();
  await start(t, url);
  await assert.rejects(start(t, `${url}?schema=public`, { namespace: 'other' }), refusal('postgres_second_store'));
  await assert.rejects(start(t, `${url}?schema=another`), refusal('postgres_other_schema', { other: 'quorate' }));
  await start(t, `${url}?schema=another`, { namespace: 'other' });
  assert.equal(schemaOf(await start(t, url)), 'quorate');
});

test('a store in public can be moved as the manual says', { skip }, async (t) => {
  const db = await server.createDatabase();
  const before = await start(t, `${db.urlOf()}?schema=public`);
  await before(() => kv.set('key', 1));
  await before.quorate.stop();
  const page = readFileSync(join(repositoryRoot, 'docs', 'operations', 'postgres.md'), 'utf8');
  await db.query(/^CREATE SCHEMA quorate;[^`]*/m.exec(page)?.[0] ?? '');
  const after = await start(t, db.urlOf());
  assert.deepEqual([schemaOf(after), await after(() => kv.get('key'))], ['quorate', 1]);
});

test('a newer format is refused', { skip }, async (t) => {
  const db = await server.createDatabase();
  const a = await start(t, db.urlOf(), { leaseMs: 1000 });
  await db.query('UPDATE quorate.quorate_namespaces SET format = format + 1');
  await assert.rejects(start(t, db.urlOf()), refusal('postgres_newer_format'));
  await until(() => hasReason(a.quorate, 'backend_unavailable'));
});

test('while the database is read-only, writes fail, health() says why, and reads succeed', { skip }, async (t) => {
  const db = await server.createDatabase();
  const name = new URL(db.urlOf()).pathname.slice(1);
  const setReadOnly = async (value: string): Promise<void> => {
    await server.query(`ALTER DATABASE ${name} SET default_transaction_read_only = ${value}`);
    const ended = await server.query<{ pid: number }>(
      `SELECT pid, pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = '${name}'`,
    );
    const left = `SELECT FROM pg_stat_activity WHERE pid = ANY ('{${ended.map(({ pid }) => pid).join()}}')`;
    await until(async () => (await server.query(left)).length === 0);
  };
  const a = await start(t, db.urlOf(), { leaseMs: 2000 });
  await a(() => kv.set('key', 1));
  await setReadOnly('on');
  await assert.rejects(start(t, db.urlOf()), refusal('postgres_read_only'));
  assert.equal(await a(() => kv.get('key')), 1);
  await assert.rejects(
    a(() => kv.set('key', 2, { timeoutMs: 500 })),
    { message: /read-only/ },
  );
  assert.ok(hasReason(a.quorate, 'backend_unavailable', { detail: /read-only/ }));
  assert.equal(await a(() => kv.get('key')), 1);
  await setReadOnly('off');
  await until(() => a.log.has('backend_available'));
});

test('a write waits for the synchronous standby whatever synchronous_commit says', { skip }, async (t) => {
  const db = await server.createDatabase();
  await start(t, db.urlOf());
  await db.query(`CREATE TABLE levels (level text);
    CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS
      $$ BEGIN INSERT INTO public.levels VALUES (current_setting('synchronous_commit')); RETURN NULL; END $$;
    CREATE TRIGGER note AFTER INSERT ON quorate.quorate_batches EXECUTE FUNCTION note()`);
  for (const level of ['off', 'local', 'remote_apply'])
    await start(t, `${db.urlOf()}?options=-c%20synchronous_commit%3D${level}`);
  assert.deepEqual(await db.query('SELECT DISTINCT level FROM levels ORDER BY 1'), [
    { level: 'on' },
    { level: 'remote_apply' },
  ]);
});

test('TLS with a private CA and a password function', { skip: skip || skipWithoutOpenssl() }, async (t) => {
  const db = await server.createDatabase("CREATE USER secure SUPERUSER PASSWORD 'first'");
  const url = db.urlOf('secure');
  await assert.rejects(start(t, `${url}?sslmode=no-verify`), refusal('postgres_tls_unsupported'));
  const { node } = makeCertificates(t);
  await server.requireTls('secure', node);
  const ssl = { ca: Buffer.from(node.ca) };
  const refused: [NonNullable<QuorateOptions['postgres']>, string][] = [
    [url, 'postgres_tls_required'],
    [`${url}?sslmode=verify-full`, 'postgres_certificate'],
    [{ connectionString: url, ssl }, 'postgres_login'],
    [{ connectionString: url, ssl, password: 'wrong' }, 'postgres_login'],
    [`${db.urlOf()}_missing`, 'postgres_no_database'],
  ];
  for (const [postgres, condition] of refused) await assert.rejects(start(t, postgres), refusal(condition));

  let password = 'first';
  const config: pg.ClientConfig = {
    connectionString: `${url}?sslmode=require`,
    ssl,
    password: () => Promise.resolve(password),
  };
  const byUser = ({ user }: { user: string }): string => (user === 'secure' ? password : '');
  await start(t, { connectionString: url, ssl, password: byUser });
  const a = await start(t, config, { threads: 1 });
  await a(() => kv.set('key', 1));
  await server.query(`ALTER USER secure PASSWORD '${(password = 'second')}'`);
  await server.query("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'secure'");
  assert.equal(await a(() => kv.set('key', 2)), 2);
});
