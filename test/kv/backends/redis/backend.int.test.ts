/** Redis mode on real servers: settings, outages, data loss, garbage and changes of size. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import type { RedisBackend } from '../../../../kv/backends/redis/backend.ts';
import { KEEP, listRegisters, type ChangeHint } from '../../../../kv/backends/registers.ts';
import { ALL_KEYS } from '../../../../kv/order.ts';
import { errorWith } from '../../../kit/errors.ts';
import { freePort } from '../../../kit/ports.ts';
import {
  openInstance,
  RedisServerProgram,
  skipWithoutRedis,
  skipWithoutValkey,
  startServers,
  urlsOf,
  VALKEY,
  type Client,
} from '../../../kit/redis-servers.ts';
import { until } from '../../../kit/wait.ts';
import { unlessSoak } from '../../../kit/soak.ts';
import { increment, keyOf } from '../contract/store.ts';

const skip = skipWithoutRedis();
const HASH = 'quorate:test';
const RESIZE_MS = 60_000;
const LONG_TIMEOUT = { timeoutMs: 60_000 };

type Three = [RedisServerProgram, RedisServerProgram, RedisServerProgram];

async function startStore(t: TestContext, program?: string) {
  const servers = (await startServers(t, 3, program)) as Three;
  const instance = await openInstance(t, urlsOf(servers));
  await instance.backend.change(keyOf('key'), () => 'first', LONG_TIMEOUT);
  return { servers, ...instance };
}

async function valueOf(backend: RedisBackend, key = 'key'): Promise<string | null> {
  return (await backend.read(keyOf(key), LONG_TIMEOUT)).bytes;
}

async function countKeys(backend: RedisBackend): Promise<number> {
  const keys = [];
  for await (const { key } of listRegisters(backend, ALL_KEYS, LONG_TIMEOUT)) keys.push(key);
  return keys.length;
}

function untilVoting(admin: Client, fromEpoch: number): Promise<void> {
  return until(async () => Number(await admin.hGet(HASH, 'synced')) >= fromEpoch, 'the state transfer');
}

test('invalid URLs and a missing package are refused, without revealing a password', async (t) => {
  const urls = ['redis://a', 'redis://b', 'redis://c'];
  await assert.rejects(openInstance(t, urls, { client: null }), { code: 'module_not_found' });
  await assert.rejects(
    openInstance(t, urls.with(2, 'redis://A:6379/0')),
    errorWith('badarg', { condition: 'redis_too_few_urls', count: 2 }),
  );
  await assert.rejects(
    openInstance(t, urls.with(1, 'http://:secret@b')),
    (error: Error) => errorWith('badarg', { argument: 'redis[1]' })(error) && !error.message.includes('secret'),
  );
});

test('a server that could lose writes, or that is listed twice, is refused', { skip }, async (t) => {
  const servers = (await startServers(t)) as Three;
  const admin = await servers[0].connect();
  for (const [option, unsafe, safe] of [
    ['appendfsync', 'everysec', 'always'],
    ['no-appendfsync-on-rewrite', 'yes', 'no'],
    ['maxmemory-policy', 'allkeys-lru', 'noeviction'],
    ['appendonly', 'no', 'yes'],
  ] as const) {
    await admin.configSet(option, unsafe);
    await assert.rejects(openInstance(t, urlsOf(servers)), errorWith('redis_settings', { option, received: unsafe }));
    await admin.configSet(option, safe);
  }
  const alias = servers[0].url.replace('127.0.0.1', '[::ffff:127.0.0.1]');
  await assert.rejects(
    openInstance(t, urlsOf(servers).with(2, alias), { client: 'ioredis' }),
    errorWith('redis_settings', { condition: 'redis_duplicate' }),
  );
  await admin.sendCommand(['REPLICAOF', '127.0.0.1', String(servers[1].port)]);
  await assert.rejects(openInstance(t, urlsOf(servers)), errorWith('redis_settings', { option: 'role' }));
});

test('the ACL in the guide is enough, and passwords are neither stored nor reported', { skip }, async (t) => {
  const servers = await startServers(t, 4);
  const admins = await Promise.all(servers.map((server) => server.connect()));
  const acl =
    '~quorate:* &quorate:* +eval +evalsha +info +config|get +set +del +@hash +@sortedset +publish +subscribe +select';
  for (const admin of admins) {
    await admin.sendCommand(['ACL', 'SETUSER', 'app', 'on', '>p@ss', ...acl.split(' ')]);
    await admin.sendCommand(['ACL', 'SETUSER', 'default', 'off']);
  }
  const urls = urlsOf(servers).map((url) => `${url.replace('//', '//app:p%40ss@')}/2`);
  for (const client of ['redis', 'ioredis'] as const) {
    const { backend } = await openInstance(t, urls.slice(0, 3), { client });
    await backend.change(keyOf('key'), increment, LONG_TIMEOUT);
    await backend.addServer(`${servers[3]?.url}/2`, RESIZE_MS);
    await assert.rejects(backend.addServer('redis://app:other@host', RESIZE_MS), { code: 'badarg' });
  }
  await admins[3]?.select(2);
  const stored = JSON.stringify(await admins[3]?.hGetAll(HASH));
  assert.ok(stored.includes(servers[0]?.url ?? '') && !/p(%40|@)ss/.test(stored));
});

test('a start that cannot succeed is refused with the remedy', { skip: unlessSoak || skip }, async (t) => {
  const servers = (await startServers(t)) as Three;
  const urls = urlsOf(servers);
  for (const admin of await Promise.all(servers.map((server) => server.connect())))
    for (const denied of ['config', 'select', 'hset', 'zrangebylex', 'subscribe'])
      await admin.sendCommand(['ACL', 'SETUSER', `no-${denied}`, 'on', '>secret', '~*', '&*', '+@all', `-${denied}`]);
  const as = (login: string): string[] => urls.map((url) => `${url.replace('//', `//${login}@`)}/1`);
  const withFirst = async (...settings: string[]): Promise<string[]> =>
    urls.with(0, (await RedisServerProgram.start(t, settings)).url);
  const cases = [
    [as('no-config:other-secret'), /password in the URL/],
    [await withFirst('--requirepass', 'secret'), /password in the URL/],
    [as('no-config:secret'), /Allow CONFIG GET/],
    [await withFirst('--rename-command', 'CONFIG', ''), /Allow CONFIG GET/],
    [as('no-select:secret'), /ACL/],
    [as('no-hset:secret'), /ACL/],
    [as('no-zrangebylex:secret'), /ACL/],
    [as('no-subscribe:secret'), /ACL/],
    [urls.map((url) => `${url}/99`), /number of the database/],
    [await withFirst('--cluster-enabled', 'yes', '--cluster-port', String(await freePort())), /Redis Cluster/],
  ] as const;
  for (const client of ['redis', 'ioredis'] as const)
    for (const [given, remedy] of cases)
      await assert.rejects(openInstance(t, given, { client }), (error: Error) => {
        assert.match(error.message, remedy);
        return errorWith('redis_settings', {})(error) && !error.message.includes('secret');
      });

  // Once the store exists, it does not depend on any one server.
  await (await openInstance(t, urls)).backend.change(keyOf('key'), () => 'first', LONG_TIMEOUT);
  const { backend } = await openInstance(t, urls.with(0, servers[0].url.replace('//', '//no-config:other@')));
  assert.equal(await valueOf(backend), 'first');
});

test('databases of one Redis process never count as several servers', { skip }, async (t) => {
  const { servers, backend } = await startStore(t);
  const [a, b] = urlsOf(servers) as [string, string];
  const renamed = a.replace('127.0.0.1', 'localhost');
  const isDuplicate = errorWith('redis_settings', { condition: 'redis_duplicate' });
  for (const urls of [
    [a, `${a}/1`, `${a}/2`],
    [a, b, `${renamed}/1`],
  ])
    await assert.rejects(openInstance(t, urls, { namespace: 'other' }), isDuplicate);
  for (const url of [`${b}/1`, `${renamed}/3`]) await assert.rejects(backend.addServer(url, RESIZE_MS), isDuplicate);
});

test('data of a newer version is refused and left unchanged', { skip }, async (t) => {
  const servers = (await startServers(t)) as Three;
  const admin = await servers[0].connect();
  await admin.hSet(HASH, 'format', '4');
  await assert.rejects(
    openInstance(t, urlsOf(servers)),
    errorWith('redis_settings', { condition: 'redis_newer_format' }),
  );
  assert.deepEqual(await admin.hKeys(HASH), ['format']);
});

test('operations wait for a quorum, and continue after all servers have restarted', { skip }, async (t) => {
  const { servers, backend, reported } = await startStore(t);
  const hints: (ChangeHint | null)[] = [];
  backend.onChange({ kind: 'key', key: keyOf('key') }, (hint) => hints.push(hint));
  await servers[0].kill();
  await backend.change(keyOf('key'), () => 'second', LONG_TIMEOUT);
  await until(() => reported.warnings.some((warning) => warning.includes(servers[0].url)), 'a warning');

  await Promise.all(servers.map((server) => server.kill()));
  await until(() => backend.outage !== null);
  const late = await openInstance(t, urlsOf(servers), { client: 'ioredis' });
  assert.ok(late.backend.outage?.includes(servers[1].url));
  const refusal = { code: 'no_quorum', outcome: 'not-applied' };
  await assert.rejects(
    backend.change(keyOf('key'), () => 'refused', { timeoutMs: 100 }),
    refusal,
  );

  hints.length = 0;
  const waiting = [valueOf(backend), valueOf(late.backend)];
  await Promise.all(servers.map((server) => server.begin()));
  assert.deepEqual(await Promise.all(waiting), ['second', 'second']);
  assert.ok(hints.includes(null), 'a gap is reported');
  assert.equal(reported.dataLosses, 0);
});

test('closing rejects the operations in flight and closes all connections', { skip }, async (t) => {
  const { servers, backend } = await startStore(t);
  const other = await openInstance(t, urlsOf(servers), { client: 'ioredis' });
  const admin = await servers[0].connect();
  const change = backend.change(keyOf('key'), () => 'second');
  backend.close();
  other.backend.close();
  await assert.rejects(change, { name: 'StoreError' });
  await until(async () => (await admin.clientList()).length === 1, 'the connections to close');
});

for (const [name, program, skipped] of [
  ['Redis', undefined, skip],
  ['Valkey', VALKEY, skipWithoutValkey()],
] as const) {
  test(
    `an emptied ${name} server gets all data back, including large values`,
    { skip: unlessSoak || skipped },
    async (t) => {
      const { servers, backend } = await startStore(t, program);
      const values = Array.from({ length: 1500 }, (_, i) => String(i).repeat(i < 6 ? 600_000 : 1));
      await Promise.all(values.map((value, i) => backend.change(keyOf(`many${i}`), () => value, LONG_TIMEOUT)));
      // In the end, every server has only what was copied to it.
      for (const [i, server] of servers.entries()) {
        const admin = await server.connect();
        await admin.flushAll();
        await untilVoting(admin, i + 2);
      }
      assert.equal(await countKeys(backend), values.length + 1);
      assert.equal(await valueOf(backend, 'many5'), values[5]);
    },
  );
}

test('the store stops when most servers are emptied, and restarts empty when all are', { skip }, async (t) => {
  const { servers, backend, reported } = await startStore(t);
  const before = await backend.read(keyOf('key'));
  await Promise.all(servers.map((server) => server.kill()));
  for (const server of servers.slice(1)) server.loseFiles();
  await Promise.all(servers.map((server) => server.begin()));
  await until(() => backend.outage?.includes('lost their data') === true, 'the outage to be explained');
  await assert.rejects(backend.read(keyOf('key'), { timeoutMs: 200 }), { code: 'no_quorum' });
  assert.equal(reported.dataLosses, 0);

  await (await servers[0].connect()).flushAll();
  assert.equal(await valueOf(backend), null);
  assert.equal(reported.dataLosses, 1);
  const { current } = await backend.change(keyOf('key'), () => 'again');
  assert.ok(current.version > before.version);
});

test('servers that are out of memory cause an outage until they have memory again', { skip }, async (t) => {
  const { servers, backend } = await startStore(t);
  const admins = await Promise.all(servers.map((server) => server.connect()));
  for (const admin of admins) await admin.configSet('maxmemory', '1');
  const waiting = backend.change(keyOf('count'), increment, LONG_TIMEOUT);
  await until(() => backend.outage?.includes('OOM') === true, 'the outage to be explained');
  for (const admin of admins) await admin.configSet('maxmemory', '0');
  assert.equal((await waiting).current.bytes, '1');
});

test('stores in different databases of the same servers share neither data nor hints', { skip }, async (t) => {
  const { servers, backend } = await startStore(t);
  const other = await openInstance(
    t,
    urlsOf(servers).map((url) => `${url}/1`),
  );
  const values: unknown[] = [];
  backend.onChange({ kind: 'key', key: keyOf('hinted') }, (hint) => hint && values.push(hint.bytes));
  assert.equal(await valueOf(other.backend), null);
  await until(async () => {
    await other.backend.change(keyOf('hinted'), () => 'foreign');
    await backend.change(keyOf('hinted'), () => 'own');
    return values.length >= 10;
  });
  assert.deepEqual(new Set(values), new Set(['own']));
});

test('tombstones and unused promises are purged from all servers', { skip }, async (t) => {
  const { servers, backend } = await startStore(t);
  await backend.change(keyOf('key'), () => null);
  await backend.change(keyOf('absent'), () => KEEP);
  for (const server of servers) {
    const admin = await server.connect();
    await until(async () => (await admin.hKeys(HASH)).every((field) => !field.startsWith('k')), 'the purge');
    assert.equal(await admin.zCard(`${HASH}:$index`), 1, 'only the marker is left in the index');
  }
});

test('servers are added and removed under load, and the count is exact', { skip: unlessSoak || skip }, async (t) => {
  const { servers, backend } = await startStore(t);
  const [fourth, fifth] = (await startServers(t, 2)) as Three;
  const other = (await openInstance(t, urlsOf(servers), { client: 'ioredis' })).backend;
  let [acknowledged, isRunning] = [0, true];
  const writers = [backend, other].map(async (writer) => {
    for (; isRunning; acknowledged++) await writer.change(keyOf('count'), increment, LONG_TIMEOUT);
  });
  t.after(() => (isRunning = false));
  const step = async (change: Promise<void>, expected: readonly RedisServerProgram[]): Promise<void> => {
    await change;
    const [before, addresses] = [acknowledged, urlsOf(expected).toSorted().join()];
    const isFollowed = (): boolean => [backend, other].every((one) => one.servers.toSorted().join() === addresses);
    await until(() => isFollowed() && acknowledged > before + 10, 'both instances to continue');
  };
  await step(backend.addServer(fourth.url, RESIZE_MS), [...servers, fourth]);
  await step(other.addServer(fifth.url, RESIZE_MS), [...servers, fourth, fifth]);
  await step(backend.removeServer(servers[0].url, RESIZE_MS), [servers[1], servers[2], fourth, fifth]);
  await step(backend.removeServer(servers[1].url, RESIZE_MS), [servers[2], fourth, fifth]);
  await Promise.all([servers[0].kill(), servers[1].kill(), servers[2].kill()]);
  // A dead server is replaced, here by one that was a member before.
  await step(other.removeServer(servers[2].url, RESIZE_MS), [fourth, fifth]);
  await servers[0].begin();
  await step(other.addServer(servers[0].url, RESIZE_MS), [servers[0], fourth, fifth]);
  isRunning = false;
  await Promise.all(writers);

  const late = await openInstance(t, urlsOf([servers[0], servers[1], fourth]));
  assert.deepEqual([await valueOf(late.backend, 'count'), await valueOf(late.backend)], [`${acknowledged}`, 'first']);
});

test('a change of size that is unsafe or impossible is refused', { skip }, async (t) => {
  const [{ servers, backend }, foreign] = await Promise.all([startStore(t), startStore(t)]);
  const unsafe = await RedisServerProgram.start(t, ['--appendfsync', 'no']);
  const refuses = (change: Promise<void>, code: string, condition: string): Promise<void> =>
    assert.rejects(change, errorWith(code, { condition }));
  await refuses(backend.addServer(unsafe.url, RESIZE_MS), 'redis_settings', 'redis_unsafe_setting');
  await refuses(backend.addServer(foreign.servers[0].url, RESIZE_MS), 'redis_settings', 'redis_foreign_data');
  await refuses(backend.removeServer(unsafe.url, RESIZE_MS), 'badarg', 'redis_not_a_member');
  await refuses(backend.removeServer(servers[0].url, RESIZE_MS), 'badarg', 'redis_too_few_servers');
  await unsafe.kill();
  await refuses(backend.addServer(unsafe.url, 300), 'timeout', 'redis_change_timeout');
  assert.deepEqual(backend.servers, urlsOf(servers).toSorted());
});
