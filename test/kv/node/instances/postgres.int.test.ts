/** Nodes in Postgres mode on a real server. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bucketPrefix } from '../../../../kv/backends/buckets/stored-cell.ts';
import type { Batch } from '../../../../kv/backends/postgres/exchange.ts';
import { statementsIn } from '../../../../kv/backends/postgres/sql.ts';
import { bucketSortPrefix, fromRegisterKey } from '../../../../kv/backends/register-order.ts';
import { kv, POSTGRES_SCHEMA, startQuorate } from '../../../../kv/index.ts';
import { decodeKey } from '../../../../kv/key.ts';
import { externalStores, type ExternalStore } from '../../../../kv/node/instances/store.ts';
import { rangeOfPrefix } from '../../../../kv/order.ts';
import { Link } from '../../../faults/link.ts';
import { hasReason } from '../../../kit/log.ts';
import { freePort } from '../../../kit/ports.ts';
import { PostgresServer, skipWithoutPostgres, urlAt } from '../../../kit/postgres.ts';
import { WHOLE_FILE } from '../../../kit/programs.ts';
import { until } from '../../../kit/wait.ts';
import { describeExternalStore, hold, startInstances, type Instance } from './store.ts';
import { unlessSoak } from '../../../kit/soak.ts';

const skip = skipWithoutPostgres();
const server = skip === false ? await PostgresServer.start(WHOLE_FILE) : (null as never);

if (skip === false) describeExternalStore('Postgres mode', { postgres: server.url });

test('locks survive a restart of the database, and requests wait for the restart', { skip }, async (t) => {
  const own = await PostgresServer.start(t);
  const [a] = (await startInstances(t, 1, { postgres: own.url })) as [Instance];
  const lock = await hold(a);
  await own.stop();
  await until(() => hasReason(a.quorate, 'backend_unavailable'));
  assert.equal(a.quorate.health().ready, false);
  await assert.rejects(
    a(() => kv.set('key', 1, { timeoutMs: 50 })),
    { code: 'no_quorum', outcome: 'not-applied' },
  );
  const written = a(() => kv.set('key', 2, { holding: lock }));
  await own.resume();
  assert.equal(await written, 2);
  assert.equal(lock.signal.aborted, false);
  // The connections recover one by one.
  await until(() => a.log.has('backend_available') && a.log.has('backend_recovered'));
  const codes = a.log.entries.map(({ code }) => code);
  assert.deepEqual(codes.slice(0, 3), ['postgres_schema', 'node_started', 'backend_unavailable']);
  assert.deepEqual(codes.slice(3).toSorted(), ['backend_available', 'backend_recovered']);
});

test(
  'when the database is restored from a backup, holders lose their locks and tokens keep increasing',
  { skip },
  async (t) => {
    const own = await PostgresServer.start(t);
    const [a, b] = (await startInstances(t, 2, { postgres: own.url, leaseMs: 5000 })) as [Instance, Instance];
    const restore = await own.backUp();
    const former = await hold(a);
    // An instance notices the loss only if it has seen a later state.
    await b(() => kv.get('key'));
    await restore();
    const next = await hold(b);
    assert.equal(former.signal.aborted, true);
    assert.ok(next.token > former.token);
    for (const { log } of [a, b])
      assert.deepEqual(
        log.all('backend_data_lost').map(({ level }) => level),
        ['error'],
      );
  },
);

test('an idle instance makes at most four round trips a second', { skip }, async (t) => {
  const link = await Link.open(Math.random);
  link.setTarget(server.port);
  const [a] = (await startInstances(t, 1, { postgres: urlAt(link.port) })) as [Instance];
  t.after(() => link.close());
  await hold(a);
  const [startedMs, before] = [performance.now(), link.chunksSent];
  await until(() => link.chunksSent >= before + 8);
  assert.ok(performance.now() - startedMs >= 2000);
});

test('a user who may not create tables can use the tables that a migration created', { skip }, async (t) => {
  await server.query('CREATE SCHEMA migrated; CREATE USER app; ALTER USER app SET search_path = migrated');
  await server.query(`SET search_path = migrated; ${POSTGRES_SCHEMA} GRANT USAGE ON SCHEMA migrated TO app;
    GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA migrated TO app;
    GRANT USAGE ON SEQUENCE quorate_versions TO app;
    ALTER USER app SET default_transaction_isolation = serializable`);
  const all = await startInstances(t, 2, { postgres: `${server.url.replace('test@', 'app@')}?schema=migrated` });
  await Promise.all(all.flatMap((on) => [1, 2, 3].map(() => on(() => kv.update<number>('n', (n) => (n ?? 0) + 1)))));
  assert.equal(await all[0]?.(() => kv.get('n')), 6);
  assert.deepEqual(
    all.flatMap(({ log }) => log.all('backend_unavailable')),
    [],
  );
});

test(
  'a start without a reachable database rejects, and does not reveal the password',
  { skip: unlessSoak },
  async () => {
    const postgres = `postgres://app:hunter2@127.0.0.1:${await freePort()}/app`;
    await assert.rejects(startQuorate({ postgres, logger: false }), (error: Error & { code: string }) => {
      assert.equal(error.code, 'backend_unavailable');
      assert.match(error.message, /ECONNREFUSED/);
      return !error.message.includes('hunter2');
    });
  },
);

test('options that do not apply to Postgres mode are refused', async () => {
  const postgres = 'postgres://127.0.0.1/app';
  const invalid = [
    { dataDir: 'data' },
    { locks: false },
    { namespace: "a'b" },
    { name: 'a@10.0.0.1' },
    { postgres: 'db:5432' },
  ];
  for (const options of invalid) await assert.rejects(startQuorate({ postgres, ...options }), { code: 'badarg' });
});

test('a sweep reads only the keys whose time has come, through an index', { skip }, async (t) => {
  const [a] = (await startInstances(t, 1, { postgres: server.url })) as [Instance];
  await a(async () => {
    await kv.set('plain', 1);
    await kv.update('updated', () => 1);
    await kv.set('later', 1, { ttlMs: 3_600_000 });
    await kv.set('renewed', 1, { ttlMs: 1000 }).then(() => kv.touch('renewed'));
    await kv.set('due', 1, { ttlMs: 1000 });
    await kv.set('bound', 1, { node: a.quorate.node.name });
  });
  const { backend } = externalStores.get(a.quorate.node.scheduler) as ExternalStore;
  const { registers } = await backend.page(rangeOfPrefix(bucketSortPrefix('PaxosKV')), 10, {
    dueByMs: Date.now() + 5000,
  });
  assert.deepEqual(
    registers.map(({ key }) => decodeKey(fromRegisterKey(bucketPrefix('PaxosKV'), key))),
    ['bound', 'due'],
  );
});

test('the text of a statement has no key and no value, because the server may log it', () => {
  const writes = [{ id: 'private', key: 'private', bytes: 'private', expected: 0 }];
  const batch = { writer: { id: 'w', batch: 2 }, writes, isResolution: false, epoch: 0, notifies: true };
  const empty = { follower: 'f', writers: [], reset: null, follows: null, reads: [], pages: [], hintsAfter: null };
  const textOf = (parts: Partial<Batch>): string =>
    statementsIn('quorate', 'app')({ ...empty, batch: { ...batch, skipped: 0, purgeAfter: null, ...parts } }).text;
  assert.equal(textOf({}), textOf({ writes: [] }));
});
