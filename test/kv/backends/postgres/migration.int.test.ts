/** The migration of formats 1 and 2. test/compatibility checks that an application finds all its data afterward. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import pg from 'pg';
import { bucketPrefix, encodeCell } from '../../../../kv/backends/buckets/stored-cell.ts';
import { Client, type PgModule, type Query, type Statement } from '../../../../kv/backends/postgres/client.ts';
import { CLOCK } from '../../../../kv/backends/postgres/functions.ts';
import { prepareNamespace } from '../../../../kv/backends/postgres/migration.ts';
import { prepareSchema } from '../../../../kv/backends/postgres/schema.ts';
import { readPostgres } from '../../../../kv/backends/postgres/settings.ts';
import { fromBase64, toBase64 } from '../../../../kv/backends/postgres/sql.ts';
import { sortKeyOfRegister, toRegisterKey } from '../../../../kv/backends/register-order.ts';
import { kv, POSTGRES_SCHEMA, withLock } from '../../../../kv/index.ts';
import { TOMBSTONE } from '../../../../kv/paxos/change.ts';
import type { QuorateError } from '../../../../runtime/index.ts';
import { repositoryRoot } from '../../../../scripts/repository.ts';
import { errorWith } from '../../../kit/errors.ts';
import { PostgresServer, skipWithoutPostgres, type Database } from '../../../kit/postgres.ts';
import { WHOLE_FILE } from '../../../kit/programs.ts';
import { isSoak, unlessSoak } from '../../../kit/soak.ts';
import { until } from '../../../kit/wait.ts';
import { startInstances, type Instance } from '../../node/instances/store.ts';
import { FORMAT_1, writeAsFormat1 } from './format-1.ts';

const skip = skipWithoutPostgres();
const server = skip === false ? await PostgresServer.start(WHOLE_FILE) : (null as never);
if (skip === false) await server.query('CREATE USER web; CREATE USER owner');

/** The counter of the old namespaces is an hour ahead of the clock, as after a failover to a server that is behind. */
const COUNTER = 1000 * (Date.now() + 3_600_000);
const MANY_ROWS = isSoak ? 200_000 : 40_000;
/** One message with the keys of all those rows would be larger. */
const MESSAGE_BYTES_MAX = 2 << 20;

const textOf = (sql: Statement | string) => (typeof sql === 'string' ? sql : sql.text);
const sizeOf = (sql: Statement | string) =>
  textOf(sql).length +
  (typeof sql === 'string' ? 0 : sql.values.reduce<number>((sum, one) => sum + (one as Buffer).length, 0));

/** The namespaces `app` and `other` have the same keys. Every tenth row is a tombstone, and some keys are long. */
function tablesOf(rows: number, otherRows = 20): string {
  return `${FORMAT_1}
    INSERT INTO quorate_namespaces VALUES ('app', ${COUNTER}, 1), ('other', ${COUNTER}, 1);
    INSERT INTO quorate_writers SELECT namespace, 'writer', 1, counter, '{}' FROM quorate_namespaces;
    INSERT INTO quorate_registers
    SELECT namespace, CASE WHEN length(key) > 256 THEN substring(key FOR 256) || sha256(key) ELSE key END, key,
      ${COUNTER} - i, CASE WHEN i % 10 > 0 THEN (namespace || i)::bytea END
    FROM (VALUES ('app', ${rows}), ('other', ${otherRows})) n (namespace, rows), generate_series(1, rows) i,
      LATERAL (SELECT (repeat('long', CASE WHEN i % 101 = 1 THEN 500 ELSE 0 END) || i)::bytea AS name) named,
      LATERAL (SELECT 'm'::bytea || int4send(length(name)) || name AS key) encoded;`;
}

/** A digest of the registers of both namespaces in a table. */
function digestOf(db: Database, table: string, condition = 'true'): Promise<unknown[]> {
  return db.query(`SELECT namespace, count(*), sum(hashtext((key, version, value)::text)) FROM ${table}
    WHERE ${condition} GROUP BY 1 ORDER BY 1`);
}

const LIVE = "namespace = 'app' AND value IS NOT NULL AND get_byte(key, 0) = ascii('m')";
const movesRows = (sql: string): boolean => sql.includes('DELETE FROM quorate_registers');

/** Prepares the namespace `app` as a start does. Each statement goes through `intercept`. */
async function migrate(db: Database, intercept: (query: Query) => Query = (query) => query): Promise<void> {
  const settings = readPostgres(db.urlOf());
  const client = new Client(pg as unknown as PgModule, settings);
  try {
    const query = intercept(client.query);
    await prepareNamespace(query, await prepareSchema(query, settings, 'app'), 'app');
  } finally {
    client.close();
    const others = 'SELECT FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()';
    await until(async () => (await db.query(`${others} AND application_name = 'quorate'`)).length === 0);
  }
}

async function start(t: TestContext, postgres: string, namespace = 'app'): Promise<Instance> {
  return (await startInstances(t, 1, { postgres, namespace }))[0] as Instance;
}

describe('tables of format 1', { skip }, () => {
  it('are unchanged for the old version if the connection ends after any statement but the last', async () => {
    const db = await server.createDatabase(tablesOf(2500));
    const stateOf = async (): Promise<unknown[]> => [
      await digestOf(db, 'quorate_registers'),
      await db.query('SELECT namespace, counter, generation FROM quorate_namespaces ORDER BY 1'),
      await db.query('SELECT * FROM quorate_writers ORDER BY 1'),
    ];
    const [before, live] = [await stateOf(), await digestOf(db, 'quorate_registers', LIVE)];
    const killed = new Error('killed');
    const sent: string[] = [];
    const killAfter = (count: number) => (query: Query) => {
      sent.length = 0;
      return <Row>(sql: Statement | string) =>
        sent.push(textOf(sql)) > count ? Promise.reject(killed) : query<Row>(sql);
    };
    let killsWhileMoving = 0;
    for (let count = 1; ; count++) {
      const error = await migrate(db, killAfter(count)).catch((thrown: unknown) => thrown);
      if (error === undefined) break;
      assert.equal(error, killed);
      assert.deepEqual(await stateOf(), before);
      await db.query(`BEGIN; ${writeAsFormat1('app')}; ROLLBACK`);
      if (sent.slice(0, -1).some(movesRows)) killsWhileMoving += 1;
    }
    assert.ok(killsWhileMoving >= 4, `${killsWhileMoving} kills`);
    assert.deepEqual(await digestOf(db, 'quorate_values'), live);
  });

  it('are migrated once by instances that start together, and only for their namespace', async (t) => {
    const db = await server.createDatabase(tablesOf(5000));
    const live = await digestOf(db, 'quorate_registers', LIVE);
    const other = await digestOf(db, 'quorate_registers', "namespace = 'other'");
    const instances = await startInstances(t, 4, { postgres: db.urlOf(), namespace: 'app' });
    assert.deepEqual(await digestOf(db, 'quorate_values', LIVE), live);
    assert.deepEqual(await digestOf(db, 'quorate_registers'), other);
    for (const on of instances) {
      assert.ok((await on(() => withLock('lock', ({ token }) => token))) > COUNTER);
      assert.equal(on.log.has('backend_recovered'), false);
    }
    await assert.rejects(db.query(writeAsFormat1('app')), /a newer quorate uses this/);
    await db.query(writeAsFormat1('other'));
  });

  it('are migrated by a user who may not change them, once the owner has run the SQL of the error', async (t) => {
    const db = await server.createDatabase(`REVOKE ALL ON SCHEMA public FROM PUBLIC;
        GRANT ALL ON SCHEMA public TO owner WITH GRANT OPTION; SET ROLE owner;
        ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC; ${tablesOf(20)}`);
    const live = await digestOf(db, 'quorate_registers', LIVE);
    const error = (await start(t, db.urlOf('web')).catch((thrown: unknown) => thrown)) as QuorateError;
    errorWith('backend_unavailable', { condition: 'postgres_cannot_migrate' })(error);
    await server.query(error.message.slice(error.message.indexOf('BEGIN;')), db.urlOf('owner'));
    assert.equal(await (await start(t, db.urlOf('web')))(() => kv.set('key', 1)), 1);
    assert.deepEqual(await digestOf(db, 'quorate_values', LIVE), live);
  });
});

describe('a namespace of format 2', { skip }, () => {
  const dump = join(repositoryRoot, 'test', 'compatibility', 'fixtures', '0.2.0', 'postgres', 'dump.sql');
  const FORMAT_2 = (
    readFileSync(dump, 'utf8').match(/^CREATE FUNCTION .*?\$\$;$|^(?:CREATE|ALTER) [^;]*;/gms) ?? []
  ).join('\n');
  /** The first batch has no writes. Each later one creates a register. */
  const writeBatch = (batch: number): string => {
    const lists = batch === 1 ? "'', '', '', '{}'" : `'AAA${batch}', 'AAA${batch}', 'AAAA', '{0}'`;
    return `SELECT quorate_write_2('public', 'app', 'writer', ${batch}, (SELECT epoch FROM quorate_servers), 0, ${lists});`;
  };
  const WAIT = 'UPDATE quorate_batches SET written = written - 4000000;';
  const createNamespace = (): Promise<Database> =>
    server.createDatabase(`${FORMAT_2} INSERT INTO quorate_namespaces VALUES ('app', 0, 1, 2, 0, 0);
      ${writeBatch(1)} ${writeBatch(2)}`);
  const countRegisters = async (db: Database): Promise<number> => (await db.query('SELECT FROM quorate_values')).length;

  it('gets the due times of the keys that a sweep must find', async () => {
    const db = await createNamespace();
    const bind = { pid: null, node: null, key: null, until: 120_500 };
    const drafts = [{ live: true, value: 'a', bind }, { live: true, value: 'b', bind: null }, TOMBSTONE];
    const cells = [...drafts.map((draft) => encodeCell(draft, null, null, 61_000)), '\0bare'];
    for (const [i, cell] of cells.entries()) {
      const key = toRegisterKey(bucketPrefix('PaxosKV'), `a${String.fromCharCode(i)}`);
      const [id, name, value] = [sortKeyOfRegister(key), key, cell].map(
        (one) => `decode('${toBase64(one)}', 'base64')`,
      );
      await db.query(`INSERT INTO quorate_values VALUES ('app', ${id}, ${i + 1}, 0, ${name}, ${value})`);
    }
    await db.query(WAIT);
    await migrate(db);
    const rows = await db.query<{ due: number | null }>(
      'SELECT due::int FROM quorate_values WHERE version < 9 ORDER BY version',
    );
    assert.deepEqual(
      rows.map(({ due }) => due),
      [120_000, null, 60_000, null],
    );
  });

  it('refuses a start with the upgrade step while the old version keeps writing', { skip: unlessSoak }, async (t) => {
    const db = await createNamespace();
    let writing: Promise<unknown> = Promise.resolve();
    const write = (): void => void (writing = db.query(`UPDATE quorate_batches SET written = ${CLOCK}`));
    const timer = setInterval(write, 500);
    t.after(() => (clearInterval(timer), writing));
    write();
    await assert.rejects(
      startInstances(t, 1, { postgres: db.urlOf(), namespace: 'app' }),
      errorWith('backend_unavailable', { condition: 'postgres_former_running' }),
    );
  });

  it('is upgraded when the old version has stopped writing, which then cannot write', async () => {
    const db = await createNamespace();
    await db.query(`UPDATE quorate_batches SET written = ${CLOCK} + 3000000`);
    await assert.rejects(migrate(db), errorWith('backend_unavailable', { condition: 'postgres_former_running' }));
    await db.query(writeBatch(3) + WAIT);
    await migrate(db);
    await db.query(writeBatch(4));
    assert.equal(await countRegisters(db), 2);
  });

  it('is upgraded after the writes in flight, and rolls back a batch that has only checked the format', async (t) => {
    const db = await createNamespace();
    await db.query(WAIT);
    // The new functions are created first, because that locks tables too.
    await db.query(POSTGRES_SCHEMA);
    const open = new pg.Client(db.urlOf());
    await open.connect();
    t.after(() => open.end());
    await open.query("BEGIN; INSERT INTO quorate_values VALUES ('app', 'sent', 1, 0, 'sent', '')");
    const untilWaiting = (count: number): Promise<void> =>
      until(async () => (await db.query('SELECT FROM pg_locks WHERE NOT granted')).length === count);
    const migrating = migrate(db);
    await untilWaiting(1);
    const late = assert.rejects(db.query(writeBatch(3)), /came too late/);
    await untilWaiting(2);
    await open.query('COMMIT');
    await Promise.all([migrating, late]);
    assert.equal(await countRegisters(db), 2);
  });
});

describe('a migration', { skip }, () => {
  it(`moves ${MANY_ROWS} rows in small messages, and does not delay the start of another namespace`, async (t) => {
    const db = await server.createDatabase(tablesOf(MANY_ROWS));
    const live = await digestOf(db, 'quorate_registers', LIVE);
    let [bytesMax, hasStartedOther] = [0, false];
    await migrate(db, (query) => async <Row>(sql: Statement | string) => {
      const rows = await query<Row>(sql);
      bytesMax = Math.max(bytesMax, sizeOf(sql), JSON.stringify(rows).length);
      if (!hasStartedOther && movesRows(textOf(sql))) {
        hasStartedOther = true;
        await query('SET LOCAL idle_in_transaction_session_timeout = 0');
        await (await start(t, db.urlOf(), 'other')).quorate.stop();
      }
      return rows;
    });
    assert.ok(hasStartedOther && bytesMax < MESSAGE_BYTES_MAX, `${bytesMax} bytes`);
    assert.deepEqual(await digestOf(db, 'quorate_values', LIVE), live);
    const sample = await db.query<{ id: string; key: string }>(
      `SELECT encode(id, 'base64') AS id, encode(key, 'base64') AS key FROM quorate_values WHERE version % 97 = 0`,
    );
    assert.ok(sample.length > 100);
    for (const { id, key } of sample) assert.equal(fromBase64(id), sortKeyOfRegister(fromBase64(key)));
  });

  it('moves large values in several statements, so that none of them times out', async () => {
    const db = await server.createDatabase(`${tablesOf(5)}
      UPDATE quorate_registers SET value = repeat('x', 1 << 20)::bytea WHERE namespace = 'app'`);
    const sent: string[] = [];
    await migrate(db, (query) => (sql) => (sent.push(textOf(sql)), query(sql)));
    assert.equal(sent.filter(movesRows).length, 5);
  });

  it('waits until the old version has stopped writing', async (t) => {
    const db = await server.createDatabase(`${tablesOf(20)} ${writeAsFormat1('app')}`);
    await assert.rejects(migrate(db), errorWith('backend_unavailable', { condition: 'postgres_former_running' }));
    await db.query(writeAsFormat1('app'));
    const [{ counter = '' } = {}] = await db.query<{ counter?: string }>(
      "SELECT counter FROM quorate_namespaces WHERE namespace = 'app'",
    );
    await start(t, db.urlOf());
    assert.deepEqual(await db.query(`SELECT ${CLOCK} - ${counter} >= 4000000 AS waited`), [{ waited: true }]);
  });
});
