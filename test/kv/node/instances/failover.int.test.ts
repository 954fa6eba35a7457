/** Restarts, failovers and copies of the store, with real servers. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { actors, kv, withLock, type Hold, type QuorateOptions } from '../../../../kv/index.ts';
import { listRegisters } from '../../../../kv/backends/registers.ts';
import { rangeOfPrefix } from '../../../../kv/order.ts';
import { Link } from '../../../faults/link.ts';
import { Total } from '../../../fixtures/total-actor.ts';
import { errorWith } from '../../../kit/errors.ts';
import { PostgresServer, skipWithoutPostgres, urlAt } from '../../../kit/postgres.ts';
import { WHOLE_FILE } from '../../../kit/programs.ts';
import { openInstance, skipWithoutRedis, startServers, urlsOf } from '../../../kit/redis-servers.ts';
import { until } from '../../../kit/wait.ts';
import { unlessSoak } from '../../../kit/soak.ts';
import { hold, startInstances, type Instance } from './store.ts';

const skip = skipWithoutPostgres();
const server = skip === false ? await PostgresServer.start(WHOLE_FILE) : (null as never);
const LEASE_MS = 3000;

async function start(t: TestContext, options: QuorateOptions): Promise<Instance> {
  return (
    await startInstances(t, 1, { namespace: t.name.slice(0, 40).replaceAll(/\W/g, '-'), leaseMs: LEASE_MS, ...options })
  )[0] as Instance;
}

async function openLink(t: TestContext): Promise<Link> {
  const link = await Link.open(Math.random);
  link.setTarget(server.port);
  t.after(() => link.close());
  return link;
}

const tryLock = (on: Instance, name: string): Promise<Hold | null> =>
  on(() => withLock(name, { ifAvailable: true }, (lock) => lock));

test('after a failover, a new instance waits for a holder that the standby never heard of', { skip }, async (t) => {
  await (await start(t, { postgres: server.url })).quorate.stop();
  const standby = await server.copyAsStandby(t);
  await assert.rejects(
    start(t, { postgres: standby.url }),
    errorWith('backend_unavailable', { condition: 'postgres_standby' }),
  );
  const link = await openLink(t);
  const former = await hold(await start(t, { postgres: urlAt(link.port) }));
  await standby.query('SELECT pg_promote()');
  link.set({ kind: 'cut' });
  const fresh = await start(t, { postgres: standby.url });
  assert.equal(await fresh(() => kv.set('key', 1)), 1);
  const next = await hold(fresh);
  assert.equal(former.signal.aborted, true);
  assert.ok(next.token > former.token);
  assert.ok(fresh.log.has('backend_recovered'));
});

test('an instance reports lost writes even if a new instance has written first', { skip }, async (t) => {
  const link = await openLink(t);
  const reader = await start(t, { postgres: urlAt(link.port), leaseMs: 60_000 });
  await hold(reader);
  const standby = await server.copyAsStandby(t);
  await (
    await start(t, { postgres: server.url })
  )(() => kv.set('key', 'lost'));
  assert.equal(await reader(() => kv.get('key')), 'lost');
  link.set({ kind: 'cut' });
  await standby.query('SELECT pg_promote()');
  await start(t, { postgres: standby.url });
  link.setTarget(standby.port);
  link.set({ kind: 'open' });
  await until(() => reader.log.has('backend_data_lost'));
});

// These leases outlast the test, so a grant shows that it did not wait for one.
test('a clean restart costs no lock, and delays grants only for unconfirmed leases', { skip }, async (t) => {
  const link = await openLink(t);
  const long = { postgres: server.url, leaseMs: 600_000 };
  await (await start(t, { ...long, namespace: 'unused' })).quorate.stop();
  const holder = await start(t, { ...long, postgres: urlAt(link.port) });
  const lock = await hold(holder);
  link.set({ kind: 'cut' });
  await server.stop('SIGINT');
  await server.resume();
  const other = await start(t, long);
  let isGranted = false;
  const granted = tryLock(other, 'other').then(() => (isGranted = true));
  assert.notEqual(await tryLock(await start(t, { ...long, namespace: 'unused' }), 'lock'), null);
  assert.equal(isGranted, false);
  link.set({ kind: 'open' });
  await granted;
  assert.equal(await tryLock(other, 'lock'), null);
  assert.deepEqual([lock.signal.aborted, holder.log.has('backend_recovered')], [false, false]);
  // The holder needs the link to release its lease.
  await holder.quorate.stop();
});

/** `copy` copies the store of the running original, and resolves to the options for the copy. */
async function assertApart(
  t: TestContext,
  options: QuorateOptions,
  copy: () => Promise<QuorateOptions>,
): Promise<void> {
  const add = (on: Instance): Promise<number> => on(() => actors('total', Total).get('key').add());
  const original = await start(t, options);
  assert.equal(await add(original), 1);
  const onCopy = await start(t, { ...options, ...(await copy()) });
  assert.deepEqual([await add(onCopy), await add(onCopy)], [2, 3]);
  assert.deepEqual([onCopy.quorate.node.nodes(), original.quorate.node.nodes()], [[], []]);
  const sibling = await start(t, options);
  assert.equal(await add(sibling), 2);
  await until(() => sibling.quorate.node.nodes().includes(original.quorate.node.name));
  assert.equal(sibling.log.has('bad_cookie'), false);
}

for (const own of [{}, { cookie: 'the-cookie-of-the-application' }]) {
  const which = 'cookie' in own ? 'own cookie' : 'stored cookie';

  test(
    `${which}: an instance on a copy of the database leaves the original alone`,
    { skip: ('cookie' in own && unlessSoak) || skip },
    (t) =>
      assertApart(t, { ...own, postgres: server.url }, async () => {
        const copy = await server.copyAsStandby(t);
        await copy.query('SELECT pg_promote()');
        return { postgres: copy.url };
      }),
  );
}

test(
  'an instance on a copy of the keys in Redis leaves the original alone',
  { skip: unlessSoak || skipWithoutRedis() },
  async (t) => {
    const redis = urlsOf(await startServers(t));
    await assertApart(t, { redis, namespace: 'original' }, async () => {
      const [from, to] = [
        await openInstance(t, redis, { namespace: 'original' }),
        await openInstance(t, redis, { namespace: 'copy' }),
      ];
      for await (const { key, bytes } of listRegisters(from.backend, rangeOfPrefix('')))
        await to.backend.swap(key, 0, bytes);
      return { namespace: 'copy' };
    });
  },
);
