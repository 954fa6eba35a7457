/** Interleavings of exchanges that the SQL must survive, on a real server. */
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { test, type TestContext } from 'node:test';
import pg from 'pg';
import { RETENTION, type Batch, type Exchange, type Reply } from '../../../../kv/backends/postgres/exchange.ts';
import { BATCHES_PER_LAP } from '../../../../kv/backends/postgres/functions.ts';
import { PostgresServer, skipWithoutPostgres } from '../../../kit/postgres.ts';
import { WHOLE_FILE } from '../../../kit/programs.ts';
import { until } from '../../../kit/wait.ts';
import { connectAt } from './kit.ts';

const skip = skipWithoutPostgres();
const server = skip === false ? await PostgresServer.start(WHOLE_FILE) : (null as never);

type Send = (id: string, number: number, batch?: Partial<Batch>, rest?: Partial<Exchange>) => Promise<Reply>;

/** Opens a namespace. Each exchange gets a connection of its own, unless an earlier one is free. */
async function open(t: TestContext): Promise<Send> {
  const connect = await connectAt(server.url, randomUUID());
  const free: ReturnType<typeof connect>[] = [];
  return async (id, number, parts, rest) => {
    const connection = free.pop() ?? connect(null);
    t.after(() => connection.close());
    const plain = { writes: [], isResolution: false, epoch: 0, notifies: false, skipped: 0, purgeAfter: null };
    const batch = { writer: { id, batch: number }, ...plain, ...parts };
    const empty = { follower: 'f', writers: [], reset: null, follows: null, reads: [], pages: [], hintsAfter: null };
    const reply = await connection.exchange({ ...empty, batch, ...rest });
    free.push(connection);
    return reply;
  };
}

function overwriting(ids: readonly string[], bytes: string | null = '\0'): Pick<Batch, 'writes'> {
  return { writes: ids.map((id) => ({ id, key: id, bytes, expected: -1 })) };
}

/** Resolves to a function that releases the lock. */
async function lockRow(t: TestContext, id: string, where = 'quorate_values WHERE id'): Promise<() => Promise<unknown>> {
  const client = new pg.Client(server.url);
  await client.connect();
  t.after(() => client.end());
  await client.query(`BEGIN; SELECT FROM quorate.${where} = '${id}' FOR UPDATE`);
  return () => client.query('COMMIT');
}

async function countWaiting(): Promise<number> {
  return (await server.query('SELECT FROM pg_locks WHERE NOT granted')).length;
}

test('a batch that a reset has overtaken does not lower a version', { skip }, async (t) => {
  const send = await open(t);
  await send('slow', 1);
  await send('slow', 2, overwriting(['a', 'b']));
  const release = await lockRow(t, 'a');
  const slow = assert.rejects(send('slow', 3, overwriting(['a', 'b'])));
  await until(async () => (await countWaiting()) > 0, 'a waiting batch');
  const { state } = await send('fast', 1, {}, { reset: { generation: 0, versionMin: 0 } });
  const { outcome } = await send('fast', 2, { ...overwriting(['b']), epoch: state.change?.epoch ?? 0 });
  await release();
  await slow;
  const { rows } = await send('fast', 3, {}, { reads: ['b'] });
  assert.deepEqual([rows[0]?.version], outcome?.versions);
});

test('a batch that runs beside a reset does not look like a lost write afterwards', { skip }, async (t) => {
  const send = await open(t);
  await send('busy', 1);
  await send('resetting', 1);
  const release = await lockRow(t, 'resetting', 'quorate_batches WHERE writer');
  const reset = send('resetting', 2, {}, { reset: { generation: 0, versionMin: 0 } });
  await until(async () => (await countWaiting()) === 1, 'a waiting reset');
  let hasEnded = false;
  const written = send('busy', 2, overwriting(['a']))
    .then(({ outcome }) => outcome?.versions[0] ?? 0)
    .catch((error) => (assert.equal(error.code, '40001'), 0))
    .finally(() => (hasEnded = true));
  await until(async () => hasEnded || (await countWaiting()) === 2, 'the batch');
  await release();
  assert.ok((await reset).state.versionBefore >= (await written));
});

test('the first two batches of a writer are not applied when they arrive a lap late', { skip }, async (t) => {
  const send = await open(t);
  for (let number = 1; number <= BATCHES_PER_LAP; number++) await send('writer', number, { isResolution: true });
  await send('writer', 1);
  await assert.rejects(send('writer', 2, overwriting(['late'])), { code: '40001' });
});

test('a tombstone that is locked during a purge is removed by the next purge', { skip }, async (t) => {
  const send = await open(t);
  await send('writer', 1);
  await send('writer', 2, overwriting(['deleted'], null));
  await server.query(`UPDATE quorate.quorate_deletions SET written = written - ${2 * RETENTION}`);
  const release = await lockRow(t, 'deleted');
  const { purged, rows } = await send('writer', 3, { purgeAfter: 0 }, { reads: ['deleted'] });
  assert.equal(rows.length, 1);
  await release();
  assert.deepEqual((await send('writer', 4, { purgeAfter: purged?.after ?? 0 }, { reads: ['deleted'] })).rows, []);
});
