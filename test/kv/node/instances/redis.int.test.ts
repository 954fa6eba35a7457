/** Nodes in Redis mode on real servers. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { actors, Cluster, kv, startQuorate, withLock, type Hold } from '../../../../kv/index.ts';
import { Total } from '../../../fixtures/total-actor.ts';
import { errorWith } from '../../../kit/errors.ts';
import { WHOLE_FILE } from '../../../kit/programs.ts';
import { RedisServerProgram, skipWithoutRedis, startServers, urlsOf } from '../../../kit/redis-servers.ts';
import { until } from '../../../kit/wait.ts';
import { describeExternalStore, startInstances, type Instance } from './store.ts';

const skip = skipWithoutRedis();
const redis = skip === false ? urlsOf(await startServers(WHOLE_FILE)) : [];

if (skip === false) describeExternalStore('Redis mode', { redis });

test('the first start logs one line, and a rejected change of servers keeps its error code', { skip }, async (t) => {
  const [a] = (await startInstances(t, 1, { redis })) as [Instance];
  await a(() => kv.set('key', 1));
  await assert.rejects(
    a(() => Cluster.removeRedisServer(redis[0] ?? '')),
    errorWith('badarg', { condition: 'redis_too_few_servers' }),
  );
  assert.deepEqual(
    a.log.entries.map(({ code }) => code),
    ['node_started'],
  );
});

test('after all servers are emptied, holders lose their locks and watches continue', { skip }, async (t) => {
  const servers = await startServers(t);
  const [a] = (await startInstances(t, 1, { redis: urlsOf(servers), leaseMs: 3000 })) as [Instance];
  const seen: unknown[] = [];
  a.quorate.node.spawn(async () => {
    for await (const event of kv.watch('key')) if (event.kind === 'value') seen.push(event.value);
  });
  await a(() => kv.set('key', 'before'));
  await until(() => seen.includes('before'));
  const loseEverything = async ({ signal }: Hold): Promise<void> => {
    await Promise.all(servers.map((server) => server.kill()));
    for (const server of servers) server.loseFiles();
    await Promise.all(servers.map((server) => server.begin()));
    await until(() => signal.aborted, 'the lock to be lost');
  };
  await assert.rejects(
    a(() => withLock('lock', loseEverything)),
    { code: 'lock_lost' },
  );
  await until(() => a.log.entries.some(({ code }) => code === 'backend_data_lost'));
  await a(() => withLock('lock', (lock) => kv.set('key', 'after', { holding: lock })));
  await until(() => seen.includes('after'));
});

test('a durable actor keeps its state when its host stops', { skip }, async (t) => {
  const [a, b] = (await startInstances(t, 2, { redis })) as [Instance, Instance];
  const add = (): Promise<number> => actors('total', Total).get('key').add();
  assert.equal(await a(add), 1);
  assert.equal((await a(() => actors('total', Total).pid('key')))?.node, a.quorate.node.name);
  await a.quorate.stop();
  assert.equal(await b(add), 2);
});

test('startQuorate rejects a server that could lose writes', { skip }, async (t) => {
  const unsafe = await RedisServerProgram.start(t, ['--appendfsync', 'everysec']);
  const started = startQuorate({ redis: redis.with(0, unsafe.url), threads: 0, logger: false });
  await assert.rejects(started, errorWith('redis_settings', { address: unsafe.url, option: 'appendfsync' }));
});

test('a burst of large values is sent a few at a time, so that lease renewals are not delayed', { skip }, async (t) => {
  const servers = await startServers(t);
  const [a] = (await startInstances(t, 1, { redis: urlsOf(servers), namespace: 'burst' })) as [Instance];
  const keys = Array.from({ length: 20 }, (_, i) => `large ${i}`);
  const value = 'x'.repeat(1e6);
  for (const server of servers) server.freeze();
  await a(() => Promise.allSettled(keys.map((key) => kv.set(key, value, { timeoutMs: 1000 }))));
  for (const server of servers) server.thaw();
  await a(() => kv.set('small', 1));
  for (const server of servers) {
    const fields = await (await server.connect()).hKeys('quorate:burst');
    assert.ok(fields.filter((field) => field.includes('large')).length < keys.length);
  }
});

test('a new instance does not share a lock that restored servers have forgotten', { skip }, async (t) => {
  const servers = await startServers(t);
  const options = { redis: urlsOf(servers), namespace: 'restored', leaseMs: 4000 };
  const [a] = (await startInstances(t, 1, options)) as [Instance];
  const backups = servers.map((server) => server.backUp());
  await a(() => withLock('lock', () => undefined));
  await a.quorate.stop();
  await Promise.all(servers.map((server) => server.kill()));
  const killedMs = performance.now();
  for (const restore of backups) restore();
  await Promise.all(servers.map((server) => server.begin()));
  // A holder that cannot reach the servers may run until one lease after its last renewal.
  const [b] = (await startInstances(t, 1, options)) as [Instance];
  assert.ok((await b(() => withLock('lock', () => performance.now()))) >= killedMs + options.leaseMs);
});
