/** Compares the simulated tables with a real Postgres server. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import pg from 'pg';
import { PgConnection, type PgModule } from '../../../kv/backends/postgres/connection.ts';
import { RETENTION, type Exchange, type Reply, type Write } from '../../../kv/backends/postgres/exchange.ts';
import { Random } from '../../../kv/tools/testing/random.ts';
import { PostgresServer, skipWithoutPostgres } from '../../kit/postgres.ts';
import { Tables } from './tables.ts';

const KEYS = ['a', 'a\0', 'ab', 'a\xff', 'b', "b'%"];
/** The counter starts so far ahead that neither clock matters. */
const START = 2 ** 52;

/** Draws an exchange. Most of its parts are valid, and some are stale or out of order. */
function drawExchange(random: Random, tables: Tables): Exchange {
  const writer = random.pick(['w1', 'w2']);
  const empty = { writer, reset: null, batch: null, reads: [], page: null, feed: null };
  const { counter, generation, lastBatch } = tables.select(empty);
  const drawWrite = (key: string): Write => {
    const { value = null, version = 0 } = tables.registers.get(key) ?? {};
    const current = { value, version: value === null ? counter : version };
    const stale = { value: random.pick([null, 'old']), version: counter - random.pick([1, 5, 2 * RETENTION]) };
    return { key, value: random.pick([null, `v${counter}\0\xff`]), expected: random.chance(0.6) ? current : stale };
  };
  const batch = {
    number: lastBatch + random.pick([1, 1, 1, 1, 0, 2]),
    writes: KEYS.filter(() => random.chance(0.3)).map(drawWrite),
    counterMin: counter + random.pick([0, 0, 0, -3, 1]),
    notifies: null,
    purges: random.chance(0.3),
  };
  const reset = { generation: generation - random.below(2), counterMin: counter + random.pick([-1, 2 * RETENTION]) };
  return {
    writer,
    reset: random.chance(0.05) ? reset : null,
    batch: random.chance(0.8) ? batch : null,
    reads: KEYS.filter(() => random.chance(0.3)),
    page: { prefix: 'a', cursor: random.pick(['', 'a', 'ab']) },
    feed: { prefixes: [random.pick(['', 'a', 'ab']), "b'"], afterVersion: counter - random.below(8) },
  };
}

const inOrder = (reply: Reply): Reply => ({ ...reply, rows: reply.rows.toSorted((a, b) => a.version - b.version) });

test('the simulated tables answer random exchanges as Postgres does', { skip: skipWithoutPostgres() }, async (t) => {
  const server = await PostgresServer.start(t);
  const connection = new PgConnection(pg as unknown as PgModule, server.url, 'test', () => undefined);
  t.after(() => connection.close());
  const [random, tables] = [new Random(1), new Tables()];
  await connection.exchange({ ...drawExchange(random, tables), batch: null, reset: null }, 60_000);
  await server.query(`INSERT INTO quorate_namespaces VALUES ('test', ${START}, ${START})`);
  tables.counter = tables.generation = START;
  for (let i = 0; i < 600; i++) {
    const exchange = drawExchange(random, tables);
    tables.commit(exchange, 0);
    assert.deepEqual(
      inOrder(await connection.exchange(exchange, 60_000)),
      inOrder(tables.select(exchange)),
      JSON.stringify(exchange),
    );
  }
});
