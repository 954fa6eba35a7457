/** The behavior of the Postgres backend beyond the contract of `Registers`. */
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { test, type TestContext } from 'node:test';
import { RETENTION, WRITER_RETENTION, type Reply, type Write } from '../../../../kv/backends/postgres/exchange.ts';
import { sortKeyOfRegister } from '../../../../kv/backends/register-order.ts';
import {
  listRegisters,
  MISSING,
  rangeOf,
  registerKey,
  selectorOf,
  type RegisterState,
} from '../../../../kv/backends/registers.ts';
import { PostgresServer, skipWithoutPostgres } from '../../../kit/postgres.ts';
import { WHOLE_FILE } from '../../../kit/programs.ts';
import { until } from '../../../kit/wait.ts';
import pg from 'pg';
import { connectAt, openClient, type TestClient } from './kit.ts';

const skip = skipWithoutPostgres();
const server = skip === false ? await PostgresServer.start(WHOLE_FILE) : (null as never);

const keyOf = (name: string): string => registerKey('test', '$test', 'key', name);
const [KEY, OTHER] = [keyOf('key'), keyOf('other')];
const ALL = rangeOf(selectorOf('$test'));
const increment = ({ bytes }: RegisterState): string => String(Number(bytes) + 1);
const range = (length: number): number[] => Array.from({ length }, (_, i) => i);

async function open(t: TestContext, namespace: string = randomUUID(), port = server.port): Promise<TestClient> {
  const client = await openClient(port, namespace);
  t.after(() => client.close());
  return client;
}

test('ten instances create the tables at once', { skip }, async (t) => {
  const clients = await Promise.all(range(10).map(() => open(t, 'first')));
  await Promise.all(clients.map(({ backend }) => backend.change(KEY, increment, { timeoutMs: 60_000 })));
  assert.equal((await clients[0]?.backend.read(KEY))?.bytes, '10');
  assert.ok(clients.every(({ events }) => !events.includes('dataLost')));
});

test('namespaces isolate applications from each other', { skip }, async (t) => {
  const [one, other] = [await open(t), await open(t)];
  await one.backend.change(KEY, increment);
  assert.deepEqual(await other.backend.read(KEY), { ...MISSING, previous: 0 });
  assert.deepEqual((await other.backend.page(ALL, 10)).registers, []);
});

test('a write whose reply is lost is reported as written, and is applied once', { skip }, async (t) => {
  const [writer, reader] = [await open(t, 'lost'), await open(t, 'lost')];
  await writer.backend.change(KEY, increment);
  writer.link.set({ kind: 'silent', towards: 'back' });
  const written = writer.backend.change(KEY, increment);
  await until(async () => (await reader.backend.read(KEY)).bytes === '2');
  await reader.backend.change(KEY, increment);
  writer.link.set({ kind: 'cut' });
  writer.link.set({ kind: 'open' });
  assert.equal((await written).current.bytes, '2');
  assert.equal((await reader.backend.read(KEY)).bytes, '3');
});

test('a batch that arrives after its writer has resolved it is not applied', { skip }, async () => {
  const connect = await connectAt(server.url, randomUUID());
  const id = sortKeyOfRegister(KEY);
  const send = (number: number, writes: readonly Write[], isResolution = false): Promise<Reply> => {
    const batch = {
      writer: { id: 'w', batch: number },
      writes,
      isResolution,
      epoch: 0,
      notifies: false,
      skipped: 0,
      purgeAfter: null,
    };
    const connection = connect(null);
    return connection
      .exchange({
        follower: 'f',
        writers: [],
        reset: null,
        batch,
        follows: null,
        reads: [id],
        pages: [],
        hintsAfter: null,
      })
      .finally(() => connection.close());
  };
  const writes = [{ id, key: KEY, bytes: 'value', expected: 0 }];
  await send(1, []);
  assert.deepEqual((await send(2, writes, true)).outcome?.versions, []);
  await assert.rejects(send(2, writes), /too late/);
  assert.deepEqual((await send(2, writes, true)).rows, []);
  assert.equal((await send(3, writes)).rows[0]?.bytes, 'value');
});

test('writes that are ready together share one statement', { skip }, async (t) => {
  const { backend, exchanges } = await open(t);
  await backend.change(KEY, increment);
  const before = exchanges.length;
  await Promise.all(range(200).map((i) => backend.change(keyOf(`key ${i}`), increment)));
  const batches = exchanges.slice(before).flatMap(({ batch }) => batch?.writes.length ?? []);
  assert.deepEqual(batches, [200]);
});

test('a write that waits for a row delays neither other instances nor reads and renewals', { skip }, async (t) => {
  const [blocked, other] = [await open(t, 'parallel'), await open(t, 'parallel')];
  await blocked.backend.change(KEY, increment);
  const locker = new pg.Client(server.url);
  t.after(() => locker.end());
  await locker.connect();
  await locker.query("BEGIN; SELECT FROM quorate.quorate_values WHERE namespace = 'parallel' FOR UPDATE");
  let isWritten = false;
  const written = blocked.backend.change(KEY, increment, { timeoutMs: 60_000 }).finally(() => (isWritten = true));
  await until(async () => (await server.query('SELECT FROM pg_locks WHERE NOT granted')).length > 0);
  await other.backend.change(OTHER, increment);
  await blocked.backend.change(keyOf('lease'), increment, { isUrgent: true });
  assert.equal((await blocked.backend.read(OTHER)).bytes, '1');
  assert.equal(isWritten, false);
  await locker.query('COMMIT');
  assert.equal((await written).current.bytes, '2');
});

test('an instance that writes a key continuously does not starve another', { skip }, async (t) => {
  const [busy, other] = [await open(t, 'hot'), await open(t, 'hot')];
  let isBusy = true;
  const load = range(4).map(async () => {
    while (isBusy) await busy.backend.change(KEY, increment);
  });
  try {
    for (let i = 0; i < 20; i++) assert.ok((await other.backend.change(KEY, increment)).isWritten);
  } finally {
    isBusy = false;
    await Promise.all(load);
  }
});

test('long keys and large values are stored and listed', { skip }, async (t) => {
  const { backend } = await open(t);
  const keys = range(5).map((i) => keyOf(`${'k'.repeat(5000)}${i}`));
  await Promise.all(keys.map((key) => backend.change(key, () => 'v'.repeat(700_000))));
  const listed = [];
  for await (const { key, bytes } of listRegisters(backend, ALL)) listed.push([key, bytes.length]);
  assert.deepEqual(
    listed.sort(),
    keys.map((key) => [key, 700_000]),
  );
  for (const { bytes } of await Promise.all(keys.map((key) => backend.read(key)))) assert.equal(bytes?.length, 700_000);
});

test('old tombstones and writers are purged, and versions stay above them', { skip }, async (t) => {
  const old = await open(t, 'purge');
  await old.backend.change(OTHER, increment);
  await old.backend.change(KEY, increment);
  const deleted = (await old.backend.change(KEY, () => null)).current;
  const count = async (table: string): Promise<number> =>
    (await server.query(`SELECT FROM quorate.${table} WHERE namespace = 'purge'`)).length;
  const connection = (await connectAt(server.url, 'purge'))(null);
  t.after(() => connection.close());
  const purge = (): Promise<Reply> => {
    const writer = { id: 'w', batch: 1 };
    const batch = { writer, writes: [], isResolution: false, epoch: 0, notifies: false, skipped: 0, purgeAfter: 0 };
    const nothing = { follower: 'f', writers: [], reset: null, follows: null, reads: [], pages: [], hintsAfter: null };
    return connection.exchange({ ...nothing, batch });
  };
  await purge();
  assert.deepEqual([await count('quorate_values'), await count('quorate_deletions')], [2, 1]);
  await server.query(
    `UPDATE quorate.quorate_deletions SET written = written - ${2 * RETENTION} WHERE namespace = 'purge'`,
  );
  await server.query(
    `UPDATE quorate.quorate_batches SET written = written - ${2 * WRITER_RETENTION} WHERE writer = 'w'`,
  );
  await purge();
  assert.deepEqual([await count('quorate_values'), await count('quorate_deletions')], [1, 1]);
  assert.equal(
    (await server.query("SELECT FROM quorate.quorate_batches WHERE writer = 'w' AND namespace = 'purge'")).length,
    0,
  );
  const { current } = await old.backend.change(KEY, increment);
  assert.equal(current.bytes, '1');
  assert.ok(current.version > deleted.version);
  assert.deepEqual(old.events, []);
});

test('after a restore, writers and readers notice the loss, and versions continue above it', { skip }, async (t) => {
  const own = await PostgresServer.start(t);
  const [writer, reader] = [await open(t, 'restored', own.port), await open(t, 'restored', own.port)];
  await writer.backend.change(KEY, increment);
  const restore = await own.backUp();
  await writer.backend.change(OTHER, increment);
  // The versions get ahead of the database's clock, as if the replica's clock were behind.
  await own.query(`UPDATE quorate.quorate_namespaces SET base = base + ${10 * RETENTION}`);
  const lost = (await writer.backend.change(KEY, increment)).current;
  assert.deepEqual(await reader.backend.read(KEY), lost);
  assert.ok(![...writer.events, ...reader.events].includes('dataLost'));

  reader.link.set({ kind: 'cut' });
  await restore();
  await until(() => writer.events.includes('dataLost'));
  const next = (await writer.backend.change(KEY, increment)).current;
  assert.equal(next.bytes, '2');
  assert.ok(next.version > lost.version);
  // The versions are ahead again when the reader returns, so only the new generation reveals the loss.
  reader.link.set({ kind: 'open' });
  await until(() => reader.events.includes('dataLost'));
  assert.deepEqual(await reader.backend.read(KEY), next);
  assert.equal(writer.events.filter((event) => event === 'dataLost').length, 1);
});
