/** Other tools change the sequence, rewrite the tables, or make Postgres refuse writes. */
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { kv, withLock } from '../../../../kv/index.ts';
import { hasReason } from '../../../kit/log.ts';
import { PostgresServer, skipWithoutPostgres, type Database } from '../../../kit/postgres.ts';
import { WHOLE_FILE } from '../../../kit/programs.ts';
import { until } from '../../../kit/wait.ts';
import { hold, startInstances, type Instance } from './store.ts';

const skip = skipWithoutPostgres();
const server = skip === false ? await PostgresServer.start(WHOLE_FILE) : (null as never);
if (skip === false) await server.query('CREATE USER app');

async function start(t: TestContext, db: Database): Promise<Instance> {
  return (await startInstances(t, 1, { postgres: db.urlOf('app'), namespace: 'app' }))[0] as Instance;
}

async function startStore(t: TestContext): Promise<[Database, Instance]> {
  const db = await server.createDatabase('CREATE SCHEMA quorate AUTHORIZATION app');
  const instance = await start(t, db);
  await instance(() => Promise.all(Array.from({ length: 200 }, (_, i) => kv.set(`key ${i}`, i))));
  return [db, instance];
}

/** Resolves to the token of a fenced write. */
function sell(on: Instance): Promise<number> {
  return on(() => withLock('stock', (lock) => kv.set('apples', 1, { holding: lock }).then(() => lock.token)));
}

const SEQUENCE = 'quorate.quorate_versions';

describe('tokens keep increasing', { skip }, () => {
  it('when the sequence is set back while instances run', async (t) => {
    const [db, a] = await startStore(t);
    const b = await start(t, db);
    let token = await sell(b);
    for (const sql of [
      `SELECT setval('${SEQUENCE}', nextval('${SEQUENCE}') - 20)`,
      `ALTER SEQUENCE ${SEQUENCE} RESTART`,
      `SET ROLE app; DROP SEQUENCE ${SEQUENCE}; CREATE SEQUENCE ${SEQUENCE}`,
    ])
      for (const on of [a, b]) {
        await db.query(sql);
        const before = token;
        assert.ok((token = await sell(on)) > before, sql);
      }
    assert.ok([a, b].every(({ log }) => !log.has('backend_data_lost') && !log.has('backend_recovered')));
  });

  it('when the sequence is dropped, which a running instance names and the next start repairs', async (t) => {
    const [db, a] = await startStore(t);
    const before = await sell(a);
    await db.query(`DROP SEQUENCE ${SEQUENCE}`);
    await assert.rejects(
      a(() => kv.set('key', 1, { timeoutMs: 1000 })),
      /quorate_versions/,
    );
    assert.ok((await sell(await start(t, db))) > before);
  });
});

describe('a recovery', { skip }, () => {
  const epochIn = async (db: Database): Promise<unknown> =>
    (await db.query<{ epoch: string }>('SELECT epoch FROM quorate.quorate_servers'))[0]?.epoch;

  it('does not follow a rewrite of the tables, but follows a restore of their rows', async (t) => {
    const [db, a] = await startStore(t);
    for (const sql of [
      'VACUUM (FULL, FREEZE) quorate.quorate_namespaces, quorate.quorate_servers',
      'CLUSTER quorate.quorate_namespaces USING quorate_namespaces_pkey',
      'CLUSTER quorate.quorate_servers USING quorate_servers_pkey',
    ])
      await db.query(sql);
    await a(() => kv.set('key', 1));
    assert.equal(await epochIn(db), '0');
    await db.query(`WITH dump AS (DELETE FROM quorate.quorate_servers RETURNING *)
      INSERT INTO quorate.quorate_servers SELECT * FROM dump`);
    await a(() => kv.set('key', 2));
    await until(() => a.log.has('backend_recovered'));
  });

  it('follows every restart on Aurora', async (t) => {
    const [db, a] = await startStore(t);
    await db.query(`CREATE FUNCTION pg_catalog.aurora_version() RETURNS text LANGUAGE sql AS 'SELECT 1::text';
      UPDATE quorate.quorate_servers SET started = 'epoch', location = split_part(location, ' ', 1) || ' ' || pg_current_xact_id()`);
    await a(() => kv.set('key', 1));
    await until(() => a.log.has('backend_recovered'));
  });
});

describe('a refusal', { skip, concurrency: true }, () => {
  const noRoomIn = (table: string): string => `
    CREATE FUNCTION no_room() RETURNS trigger LANGUAGE plpgsql AS
      $$ BEGIN RAISE 'No space left on device' USING ERRCODE = 'disk_full'; END $$;
    CREATE TRIGGER no_room AFTER INSERT ON quorate.${table} FOR EACH ROW EXECUTE FUNCTION no_room()`;
  const VALUES = 'quorate.quorate_values';
  const CASES = [
    { cause: /No space left/, begin: noRoomIn('quorate_values'), end: 'DROP FUNCTION no_room CASCADE', deletes: true },
    { cause: /permission denied/, begin: `REVOKE INSERT ON ${VALUES} FROM app`, end: `GRANT ALL ON ${VALUES} TO app` },
    {
      cause: /row-level security/,
      begin: `ALTER TABLE ${VALUES} ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY`,
      end: `ALTER TABLE ${VALUES} DISABLE ROW LEVEL SECURITY`,
      hides: true,
    },
  ];

  for (const { cause, begin, end, deletes, hides } of CASES)
    it(`for ${cause.source} is named once, opens no connection, and ends by itself`, async (t) => {
      const [db, a] = await startStore(t);
      const lock = await hold(a);
      const sessions = (): Promise<unknown> =>
        db.query("SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND usename = 'app' ORDER BY 1");
      const before = await sessions();
      await db.query(begin);
      const waiting = a(() => kv.set('waiting', 1, { timeoutMs: 60_000 }));
      await until(() => hasReason(a.quorate, 'backend_unavailable', { detail: cause }));
      await assert.rejects(
        a(() => kv.set('new', 1, { timeoutMs: 300 })),
        cause,
      );
      if (hides === true)
        await assert.rejects(
          a(() => kv.get('key 1', { timeoutMs: 300 })),
          cause,
        );
      else assert.equal(await a(() => kv.get('key 1')), 1);
      if (deletes === true) await a(() => kv.delete('key 2'));
      assert.deepEqual(await sessions(), before);
      await db.query(end);
      assert.equal(await waiting, 1);
      await until(() => a.quorate.health().ready);
      assert.deepEqual([a.log.all('backend_unavailable').length, lock.signal.aborted], [1, false]);
    });

  it('of the hints that follow a commit does not fail or repeat the write', async (t) => {
    const [db, a] = await startStore(t);
    const b = await start(t, db);
    const seen: unknown[] = [];
    b.quorate.node.spawn(async () => {
      for await (const event of kv.watch('key 1')) seen.push(event);
    });
    await until(() => seen.length > 0);
    await db.query(noRoomIn('quorate_hints'));
    assert.equal(await a(() => kv.update<number>('key 1', (n) => (n ?? 0) + 1)), 2);
    await until(() => hasReason(a.quorate, 'backend_unavailable', { detail: /No space left/ }));
    assert.equal(await b(() => kv.get('key 1')), 2);
  });
});
