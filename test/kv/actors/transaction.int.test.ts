/** Messages that commit with the application's own transaction, on a real Postgres server. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { actors, kv, type Actors } from '../../../kv/index.ts';
import { PostgresServer, skipWithoutPostgres } from '../../kit/postgres.ts';
import { WHOLE_FILE } from '../../kit/programs.ts';
import { until } from '../../kit/wait.ts';
import { startInstances, type Instance } from '../node/instances/store.ts';
import { countBySpace, Journal, keysUpTo, TYPE } from './kit.ts';
import pg from 'pg';

const skip = skipWithoutPostgres();
const server = skip === false ? await PostgresServer.start(WHOLE_FILE) : (null as never);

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
      await until(async () => (await countBySpace())['$mail'] === undefined, 'the entries to be deleted');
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

test('the first send of a node precedes a ROLLBACK that does not wait for it', { skip }, (t) =>
  onInstance(t, async (journals) => {
    const client = await connect(t);
    await client.query('BEGIN');
    await Promise.all([journals.send('a', { transaction: client }).note('rolled back'), client.query('ROLLBACK')]);
    await journals.send('a').note('kept');
    await assertNoted(journals, ['kept']);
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
