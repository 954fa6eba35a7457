/** Messages that commit with the application's own transaction, on a real Postgres server. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { actors, kv, type Actors, type SqlRunner } from '../../../kv/index.ts';
import { MAILBOXES } from '../../../kv/shards/mailboxes.ts';
import { PostgresServer, skipWithoutPostgres, urlAt } from '../../kit/postgres.ts';
import { WHOLE_FILE } from '../../kit/programs.ts';
import { until } from '../../kit/wait.ts';
import { startInstances, type Instance } from '../node/instances/store.ts';
import { Journal, keysUpTo, TYPE } from './kit.ts';
import { registersIn } from './registers.ts';
import pg from 'pg';

const skip = skipWithoutPostgres();
const server = skip === false ? await PostgresServer.start(WHOLE_FILE) : (null as never);
const poolerUrl = skip === false ? urlAt(await server.startPooler()) : '';

async function connect(t: TestContext, url = server.url): Promise<pg.Client> {
  const client = new pg.Client(url);
  await client.connect();
  t.after(() => client.end());
  return client;
}

async function onInstance(
  t: TestContext,
  body: (journals: Actors<Journal>, instance: Instance) => Promise<void>,
): Promise<void> {
  const [instance] = (await startInstances(t, 1, { postgres: server.url })) as [Instance];
  await instance(() => body(actors(TYPE, Journal), instance));
}

async function assertNoted(journals: Actors<Journal>, items: readonly unknown[], key = 'a'): Promise<void> {
  await until(async () => ((await journals.peek(key))?.items.length ?? 0) >= items.length, 'the messages');
  assert.deepEqual(await journals.peek(key), { items });
}

for (const form of ['a pg client', 'a function'])
  test(`with ${form}, messages commit with the rows of the application, in order, or not at all`, { skip }, (t) =>
    onInstance(t, async (journals) => {
      const client = await connect(t);
      const query = (sql: string, values: string[]): Promise<unknown> => client.query(sql, values);
      const sender = journals.send('a', { transaction: form === 'a function' ? query : client });
      const items = keysUpTo(20);
      await client.query('CREATE TEMPORARY TABLE orders (item text)');
      for (const [ordered, end] of [
        [items.slice(0, 10), 'COMMIT'],
        [['rolled back'], 'ROLLBACK'],
        [items.slice(10), 'COMMIT'],
      ] as const) {
        await client.query('BEGIN');
        await client.query('INSERT INTO orders SELECT unnest($1::text[])', [ordered]);
        for (const item of ordered) await sender.note(item);
        await client.query(end);
      }
      await assertNoted(journals, items);
      assert.deepEqual((await client.query('SELECT array_agg(item) AS items FROM orders')).rows, [{ items }]);
      await until(async () => (await registersIn(MAILBOXES)).length === 0, 'the entries to be deleted');
    }),
  );

test('an open transaction holds up nothing, and its message arrives however late it commits', { skip }, (t) =>
  onInstance(t, async (journals) => {
    const client = await connect(t);
    await client.query('BEGIN ISOLATION LEVEL SERIALIZABLE');
    await journals.send('a', { transaction: client }).note('late');
    // The sender stops looking for the commit after about four seconds.
    await client.query('SELECT pg_sleep(5)');
    await journals.send('a').note('early');
    await assertNoted(journals, ['early']);
    await client.query('COMMIT');
    await journals.send('a').note('after the commit');
    await assertNoted(journals, ['early', 'late', 'after the commit']);
  }),
);

const refusal = (condition: string) => (error: { code: string; outcome: string; details: { condition: string } }) => {
  assert.deepEqual([error.code, error.outcome, error.details.condition], ['invalid_value', 'not-applied', condition]);
  return true;
};
const NOT_RUN = refusal('actor_transaction_not_run');
const NOT_OPEN = refusal('actor_transaction_not_open');

/** Messages of one sender arrive in order, so an earlier message that was stored would precede this one. */
async function assertNothingElse(journals: Actors<Journal>, before: readonly unknown[] = []): Promise<void> {
  await journals.send('a').note('last');
  await assertNoted(journals, [...before, 'last']);
}

test('a function that returns no result of the database is refused, and stores nothing', { skip }, (t) =>
  onInstance(t, async (journals) => {
    const client = await connect(t);
    const unawaited: Promise<unknown>[] = [];
    const functions: ((sql: string, values: string[]) => unknown)[] = [
      () => undefined,
      () => Promise.resolve({ rows: [], rowCount: 1 }),
      (sql, values) => Promise.resolve({ sql, values }),
      (sql, values) => void unawaited.push(client.query(sql, values)),
      async (sql, values) => void (await client.query(sql, values)),
    ];
    for (const transaction of functions) {
      await client.query('BEGIN');
      await assert.rejects(journals.send('a', { transaction: transaction as SqlRunner }).note('refused'), NOT_RUN);
      await Promise.all(unawaited);
      assert.equal((await client.query('COMMIT')).command, 'COMMIT');
    }
    await assertNothingElse(journals);
  }),
);

test('a function may return the rows, the first row or the number of rows', { skip }, (t) =>
  onInstance(t, async (journals) => {
    const client = await connect(t);
    const parts = [
      ({ rows }: pg.QueryResult): unknown => rows,
      ({ rows }: pg.QueryResult): unknown => rows[0],
      ({ rowCount }: pg.QueryResult): unknown => rowCount,
    ];
    for (const [i, part] of parts.entries()) {
      const sender = journals.send('a', { transaction: (sql, values) => client.query(sql, values).then(part) });
      await assert.rejects(sender.note('outside'), NOT_OPEN);
      await client.query('BEGIN');
      await sender.note(i);
      await client.query('COMMIT');
    }
    await assertNothingElse(journals, [0, 1, 2]);
  }),
);

for (const route of ['directly', 'through a pooler'])
  test(`a send outside a transaction is refused, and stores nothing (${route})`, { skip }, (t) =>
    onInstance(t, async (journals) => {
      const url = route === 'directly' ? server.url : poolerUrl;
      const [client, pool] = [await connect(t, url), new pg.Pool({ connectionString: url, max: 1 })];
      t.after(() => pool.end());
      const sender = journals.send('a', { transaction: client });
      await assert.rejects(sender.note('before BEGIN'), NOT_OPEN);
      await client.query('BEGIN');
      await sender.note('inside');
      const onPool = journals.send('a', { transaction: (sql, values) => pool.query(sql, values) });
      await assert.rejects(onPool.note('on the pool'), NOT_OPEN);
      await client.query('COMMIT');
      await assert.rejects(sender.note('after COMMIT'), NOT_OPEN);
      await assertNothingElse(journals, ['inside']);
    }),
  );

for (const end of ['COMMIT', 'ROLLBACK', 'ROLLBACK AND CHAIN', 'ROLLBACK TO before'])
  test(`a send that is overtaken by ${end} is refused, and stores nothing`, { skip }, (t) =>
    onInstance(t, async (journals) => {
      const client = await connect(t);
      await client.query('BEGIN; SAVEPOINT before');
      const sent = journals.send('a', { transaction: client }).note('overtaken');
      await Promise.all([assert.rejects(sent, NOT_OPEN), client.query(end)]);
      await client.query('COMMIT');
      await assertNothingElse(journals);
    }),
  );

test('concurrent sends keep their order, and a savepoint rolls back only its own messages', { skip }, (t) =>
  onInstance(t, async (journals) => {
    const client = await connect(t);
    const [sender, items] = [journals.send('a', { transaction: client }), keysUpTo(20)];
    await client.query('BEGIN');
    await Promise.all(items.map((item) => sender.note(item)));
    await client.query('SAVEPOINT inner_part');
    await sender.note('rolled back');
    await client.query('ROLLBACK TO inner_part');
    await sender.note('released');
    await client.query('RELEASE inner_part; COMMIT');
    await assertNothingElse(journals, [...items, 'released']);
  }),
);

test('a send in an aborted or read-only transaction rejects, even if its function hides the error', { skip }, (t) =>
  onInstance(t, async (journals) => {
    const client = await connect(t);
    const hiding: SqlRunner = (sql, values) => client.query(sql, values).catch(() => null);
    for (const [begin, code] of [
      ['BEGIN; SELECT 1 / 0', '25P02'],
      ['BEGIN READ ONLY', '25006'],
    ] as const)
      for (const transaction of [client, hiding]) {
        await client.query(begin).catch(() => null);
        const sent = journals.send('a', { transaction }).note('lost');
        await assert.rejects(sent, { code: transaction === client ? code : 'invalid_value' });
        await client.query('COMMIT');
      }
    await assertNothingElse(journals);
  }),
);

test('the rights that the guide lists are enough for a send', { skip }, (t) =>
  onInstance(t, async (journals) => {
    const client = await connect(t);
    const [{ schema }] = (await server.query(
      "SELECT schemaname AS schema FROM pg_tables WHERE tablename = 'quorate_values'",
    )) as [{ schema: string }];
    await client.query(`CREATE ROLE sender; GRANT USAGE ON SCHEMA ${schema} TO sender;
      GRANT INSERT ON ${schema}.quorate_values TO sender; GRANT SELECT ON ${schema}.quorate_namespaces TO sender`);
    await client.query('BEGIN; SET LOCAL ROLE sender');
    await journals.send('a', { transaction: client }).note('granted');
    await client.query('COMMIT');
    await assertNothingElse(journals, ['granted']);
  }),
);

test('a message in a transaction can have a delay and an idempotency key', { skip }, (t) =>
  onInstance(t, async (journals) => {
    const [transaction, sentMs] = [await connect(t), Date.now()];
    await transaction.query('BEGIN');
    for (const _ of [1, 2]) await journals.send('a', { transaction, idempotencyKey: 'order' }).note('once');
    await journals.send('a', { transaction, delayMs: 300 }).note('delayed');
    await transaction.query('COMMIT');
    await assertNoted(journals, ['once', 'delayed']);
    assert.ok(Date.now() - sentMs >= 300);
  }),
);

test('a send in another database fails, and so does its transaction', { skip }, (t) =>
  onInstance(t, async (journals) => {
    const [empty, foreign] = [await server.createDatabase(), await server.createDatabase()];
    await startInstances(t, 1, { postgres: foreign.urlOf() });
    for (const database of [empty, foreign]) {
      const transaction = await connect(t, database.urlOf());
      await transaction.query('BEGIN');
      await assert.rejects(journals.send('a', { transaction }).note('lost'), {
        code: 'invalid_value',
        message: /database/,
      });
      assert.equal((await transaction.query('COMMIT')).command, 'ROLLBACK');
    }
    await journals.send('a').note('next');
    await assertNoted(journals, ['next']);
  }),
);

test('a restart of Postgres after such sends loses no message, and does not look like lost data', { skip }, (t) =>
  onInstance(t, async (journals, { log }) => {
    const unhosted = actors('unhosted', Journal, { host: false });
    const transaction = new pg.Client(server.url);
    await transaction.connect();
    await transaction.query('BEGIN');
    for (const type of [journals, unhosted]) await type.send('a', { transaction }).note('before');
    await transaction.query('COMMIT');
    await transaction.end();
    await assertNoted(journals, ['before']);
    await server.stop('SIGINT');
    await server.resume();
    await until(
      () =>
        kv.set('key', 1).then(
          () => true,
          () => false,
        ),
      'the database',
    );
    await assertNoted(actors('unhosted', Journal), ['before']);
    assert.deepEqual(log.all('backend_data_lost'), []);
  }),
);
