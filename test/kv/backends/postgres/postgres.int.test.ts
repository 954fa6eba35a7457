/** The behavior of the Postgres backend beyond the contract of `Registers`. */
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { test, type TestContext } from 'node:test';
import pg from 'pg';
import { PgConnection, type PgModule } from '../../../../kv/backends/postgres/connection.ts';
import { RETENTION, type Reply, type Write } from '../../../../kv/backends/postgres/exchange.ts';
import type { Versioned } from '../../../../kv/backends/registers.ts';
import { PostgresServer, skipWithoutPostgres } from '../../../kit/postgres.ts';
import { WHOLE_FILE } from '../../../kit/programs.ts';
import { until } from '../../../kit/wait.ts';
import { openClient, type TestClient } from './kit.ts';

const skip = skipWithoutPostgres();
const server = skip === false ? await PostgresServer.start(WHOLE_FILE) : (null as never);

const increment = (current: Versioned | null): number => ((current?.value as number | undefined) ?? 0) + 1;
const range = (length: number): number[] => Array.from({ length }, (_, i) => i);

async function open(t: TestContext, namespace: string = randomUUID(), port = server.port): Promise<TestClient> {
  const client = await openClient(port, namespace);
  t.after(() => client.close());
  return client;
}

test('ten instances create the tables at once', { skip }, async (t) => {
  const clients = await Promise.all(range(10).map(() => open(t, 'first')));
  await Promise.all(clients.map(({ backend }) => backend.change('count', increment, { timeoutMs: 60_000 })));
  assert.equal((await clients[0]?.backend.read('count'))?.value, 10);
  assert.ok(clients.every(({ events }) => !events.includes('dataLost')));
});

test('namespaces isolate applications from each other', { skip }, async (t) => {
  const [one, other] = [await open(t), await open(t)];
  await one.backend.change('key', increment);
  assert.equal(await other.backend.read('key'), null);
  assert.deepEqual((await other.backend.page('', '')).registers, []);
});

test(
  'a write whose reply is lost after the commit is reported as written, and is applied once',
  { skip },
  async (t) => {
    const [writer, reader] = [await open(t, 'lost'), await open(t, 'lost')];
    await writer.backend.change('count', increment);
    writer.link.set({ kind: 'silent', towards: 'back' });
    const written = writer.backend.change('count', increment);
    await until(async () => (await reader.backend.read('count'))?.value === 2);
    await reader.backend.change('count', increment);
    writer.link.set({ kind: 'cut' });
    writer.link.set({ kind: 'open' });
    assert.equal((await written).current?.value, 2);
    assert.equal((await reader.backend.read('count'))?.value, 3);
  },
);

test('a batch that arrives after its writer has resolved it is not applied', { skip }, async (t) => {
  const connection = new PgConnection(pg as unknown as PgModule, server.url, randomUUID(), () => undefined);
  t.after(() => connection.close());
  const send = (number: number, writes: readonly Write[]): Promise<Reply> => {
    const batch = { number, writes, counterMin: 0, notifies: null, purges: false };
    return connection.exchange({ writer: 'w', reset: null, batch, reads: ['key'], page: null, feed: null }, 10_000);
  };
  const { counter } = await send(1, []);
  const writes = [{ key: 'key', value: 'value', expected: { value: null, version: counter } }];
  assert.deepEqual((await send(1, writes)).rows, []);
  assert.equal((await send(2, writes)).rows[0]?.value, 'value');
});

test('writes that are ready together share one statement', { skip }, async (t) => {
  const { backend, exchanges } = await open(t);
  await backend.change('first', increment);
  const before = exchanges.length;
  await Promise.all(range(200).map((i) => backend.change(`key ${i}`, increment)));
  const batches = exchanges.slice(before).flatMap(({ batch }) => batch?.writes.length ?? []);
  assert.deepEqual(batches, [200]);
});

test('an instance that writes a key continuously does not starve another', { skip }, async (t) => {
  const [busy, other] = [await open(t, 'hot'), await open(t, 'hot')];
  let isBusy = true;
  const load = range(4).map(async () => {
    while (isBusy) await busy.backend.change('hot', increment);
  });
  for (let i = 0; i < 20; i++)
    await other.backend
      .change('hot', increment)
      .catch((error: unknown) => ((isBusy = false), Promise.reject(error as Error)));
  isBusy = false;
  await Promise.all(load);
});

test('long keys and large values are stored and listed', { skip }, async (t) => {
  const { backend } = await open(t);
  const keys = range(5).map((i) => `${'k'.repeat(5000)}${i}`);
  await Promise.all(keys.map((key) => backend.change(key, () => key.at(-1)?.repeat(700_000))));
  await backend.change(`${'k'.repeat(4000)}x`, increment);
  const listed = [];
  for await (const { key, value } of backend.list('k'.repeat(5000))) listed.push([key, (value as string).length]);
  assert.deepEqual(
    listed.sort(),
    keys.map((key) => [key, 700_000]),
  );
  assert.ok((await Promise.all(keys.map((key) => backend.read(key)))).every((found) => found !== null));
});

test('old tombstones and writers are purged, and a purged writer can still write', { skip }, async (t) => {
  const old = await open(t, 'purge');
  await old.backend.change('key', increment);
  await old.backend.change('key', () => null);
  await server.query(`UPDATE quorate_namespaces SET counter = counter + ${2 * RETENTION} WHERE namespace = 'purge'`);
  await (await open(t, 'purge')).backend.change('other', increment);
  for (const table of ['quorate_registers', 'quorate_writers'])
    assert.equal((await server.query(`SELECT FROM ${table} WHERE namespace = 'purge'`)).length, 1);
  await old.backend.read('other');
  assert.equal((await old.backend.change('key', increment)).current?.value, 1);
  assert.deepEqual(old.events, []);
});

test('after a restore, writers and readers notice the loss, and versions continue above it', { skip }, async (t) => {
  const own = await PostgresServer.start(t);
  const [writer, reader] = [await open(t, 'restored', own.port), await open(t, 'restored', own.port)];
  await writer.backend.change('count', increment);
  const restore = await own.backUp();
  // The versions get ahead of the database's clock, as if the replica's clock were behind.
  await own.query(`UPDATE quorate_namespaces SET counter = counter + ${RETENTION / 2}`);
  const lost = (await writer.backend.change('count', increment)).current as Versioned;
  assert.deepEqual(await reader.backend.read('count'), lost);
  assert.ok(![...writer.events, ...reader.events].includes('dataLost'));

  reader.link.set({ kind: 'cut' });
  await restore();
  await until(() => writer.events.includes('dataLost'));
  const next = (await writer.backend.change('count', increment)).current as Versioned;
  assert.equal(next.value, 2);
  assert.ok(next.version > lost.version);
  // The counter is ahead again when the reader returns, so only the new generation reveals the loss.
  reader.link.set({ kind: 'open' });
  await until(() => reader.events.includes('dataLost'));
  assert.deepEqual(await reader.backend.read('count'), next);
  assert.equal(writer.events.filter((event) => event === 'dataLost').length, 1);
});
