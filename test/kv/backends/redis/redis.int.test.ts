/** Buckets whose members are Redis servers, at work and while one of them is away or has lost what it had. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { besideOf } from '../../../../kv/backends/redis/client.ts';
import {
  Bucket,
  CASPaxos,
  kv,
  PaxosKV,
  redis,
  startQuorate,
  Versions,
  waitForBucket,
  withLock,
  type BucketOptions,
  type Quorate,
  type QuorateOptions,
  type RedisClient,
} from '../../../../kv/index.ts';
import { canonicalKey } from '../../../../runtime/codec/canonical.ts';
import type { LocalNode } from '../../../../runtime/index.ts';
import {
  RedisServerProgram,
  skipWithoutRedis,
  skipWithoutValkey,
  startBucketNode,
  startServers,
  VALKEY,
  type Client,
} from '../../../kit/redis-servers.ts';
import { freePort } from '../../../kit/ports.ts';
import { until } from '../../../kit/wait.ts';
import { badarg } from '../../../kit/errors.ts';

const bucket = 'Foreign';
const skip = skipWithoutRedis();

/**
 * A node that is a client of the bucket, alone or beside others in this program: what it does, it does in a process.
 */
function startClient(
  t: TestContext,
  clients: readonly RedisClient[],
  more: Partial<BucketOptions> = {},
): Promise<LocalNode> {
  return startBucketNode(t, { bucket, storage: redis(clients), ...more });
}

async function startBucket(
  t: TestContext,
  name?: string,
): Promise<{
  readonly servers: readonly RedisServerProgram[];
  readonly clients: readonly Client[];
  readonly node: LocalNode;
}> {
  const servers = await startServers(t, 3, name);
  const clients = await Promise.all(servers.map((server) => server.connect()));
  const node = await startClient(t, clients);
  await node.run(() => waitForBucket(bucket));
  return { servers, clients, node };
}

/** How many of the members vote, as the node sees it. */
async function countVoters(node: LocalNode): Promise<number> {
  const status = await node.run(() => PaxosKV.instanceStatus('any', { bucket }));
  return !status.ok ? 0 : [...status.value.values()].filter(({ kind }) => kind !== 'unknown').length;
}

test('keys, registers, changes and versions are as in any bucket', { skip }, (t) => useAll(t));
test('... and so they are in Valkey', { skip: skipWithoutValkey() }, (t) => useAll(t, VALKEY));

async function useAll(t: TestContext, name?: string): Promise<void> {
  const { node } = await startBucket(t, name);
  await node.run(async () => {
    assert.deepEqual(await PaxosKV.put('first', { text: 'é\0' }, { bucket }), { ok: true, value: { text: 'é\0' } });
    assert.deepEqual(await PaxosKV.put('first', 2, { bucket }), { ok: true, value: { text: 'é\0' } });
    assert.equal((await PaxosKV.get('none', { bucket })).ok, false);
    await kv.set('colour', 'red', { bucket });
    assert.equal(await kv.get('colour', { bucket }), 'red');
    assert.equal(
      await CASPaxos.changeQuery(
        'n',
        (n: number | null) => (n ?? 0) + 2,
        (n) => n,
        { bucket },
      ),
      2,
    );
    await Versions.append('log', 'one', { bucket });
    assert.deepEqual(await Versions.latest('log', { bucket }), { ver: 1, value: 'one' });
    assert.deepEqual((await PaxosKV.keys({ bucket })).toSorted(), ['colour', 'first', 'n']);
  });
}

test('keys are listed page by page, each once, whichever server has not heard of one', { skip }, async (t) => {
  const { node, clients } = await startBucket(t);
  const many = Array.from({ length: 2500 }, (_, i) => `many ${i}`);
  const odd = ['*[é\\', 'long', ...clients.keys()];
  await node.run(async () => {
    const options = { bucket, timeoutMs: 60_000 };
    await Promise.all(many.map((key) => PaxosKV.put(key, 1, options)));
    // the second change is one that a quorum decides, and not only all of them
    for (const value of ['', 'é'.repeat(5000)])
      await Promise.all(odd.map((key) => kv.set(['odd', key], value, options)));
    await kv.set('gone', 1, options);
    await kv.delete('gone', options);
  });
  for (const [i, client] of clients.entries()) {
    const field = `k${canonicalKey(['odd', i])}`;
    assert.equal(await client.hDel(`quorate:${bucket}`, field), 1);
  }
  await node.run(async () => {
    const found: unknown[] = [];
    for await (const key of PaxosKV.scan({ bucket })) found.push(key);
    assert.equal(found.length, many.length + odd.length);
    assert.deepEqual(new Set(found.map(String)), new Set([...many, ...odd.map((key) => `odd,${key}`)]));
    assert.equal((await PaxosKV.keys({ bucket, prefix: ['odd'] })).length, odd.length);
    assert.deepEqual(await PaxosKV.keys({ bucket, prefix: ['odd', '*[é\\'] }), [['odd', '*[é\\']]);
    assert.equal((await PaxosKV.keys({ bucket, limit: 7 })).length, 7);
  });
});

test('a watch tells of changes', { skip }, async (t) => {
  const { node } = await startBucket(t);
  await node.run(async () => {
    const watch = PaxosKV.watch('key', { bucket });
    const first = watch.next();
    await kv.set('key', 1, { bucket });
    const { value } = await first;
    assert.ok(value?.kind === 'value');
    assert.equal(value.value, 1);
    await watch.return?.();
  });
});

test('a key that was deleted is forgotten by all servers', { skip }, async (t) => {
  const { node, clients } = await startBucket(t);
  await node.run(async () => {
    await kv.set('gone', 1, { bucket });
    await kv.delete('gone', { bucket });
  });
  const fields = (): Promise<string[][]> => Promise.all(clients.map((client) => client.hKeys(`quorate:${bucket}`)));
  await until(async () => (await fields()).flat().every((field) => !field.includes('gone')));
  assert.equal(await node.run(() => kv.get('gone', { bucket })), null);
});

test('what nobody comes back to is swept up', { skip }, async (t) => {
  const clients = await Promise.all((await startServers(t)).map((server) => server.connect()));
  const node = await startClient(t, clients, { sweepTimes: { collectAfterMs: 10, settleAfterMs: 10 } });
  await node.run(async () => {
    await waitForBucket(bucket);
    await PaxosKV.put('kept', 1, { bucket });
    await PaxosKV.put('over', 1, { bucket, until: PaxosKV.now() + 10 });
    await PaxosKV.put('refused', 1, { bucket, node: 'n1@127.0.0.1' });
  });
  const countLeft = async (client: Client): Promise<number> =>
    (await client.hKeys(`quorate:${bucket}`)).filter((field) => field.startsWith('k')).length;
  await until(async () => (await Promise.all(clients.map(countLeft))).every((count) => count === 1));
  assert.deepEqual(await node.run(() => PaxosKV.get('kept', { bucket })), { ok: true, value: 1 });
});

test('a key ends at its time; other lifetimes are refused', { skip }, async (t) => {
  const { node } = await startBucket(t);
  await node.run(async (self) => {
    const put = await PaxosKV.put('lease', 'mine', { bucket, until: PaxosKV.now() + 200 });
    assert.equal(put.ok, true);
    await until(async () => !(await PaxosKV.get('lease', { bucket })).ok);
    assert.deepEqual(await PaxosKV.put('lease', 'yours', { bucket }), { ok: true, value: 'yours' });
    for (const lifetime of [{ pid: self.pid }, { node: 'n1@127.0.0.1' }, { key: 'lease' }]) {
      const refused = await PaxosKV.put('bound', 1, { bucket, ...lifetime });
      assert.ok(!refused.ok);
      assert.equal(refused.error, 'invalid_value');
      assert.match('message' in refused ? refused.message : '', /only until can end a key/);
    }
    assert.equal((await PaxosKV.get('bound', { bucket })).ok, false);
    await kv.set('owner', 'me', { bucket, until: PaxosKV.now() + 500 });
    assert.equal(await kv.touch('owner', { bucket, until: PaxosKV.now() + 60_000 }), true);
    await delay(600);
    assert.equal(await kv.get('owner', { bucket }), 'me', 'it was renewed in time');
  });
});

test('nodes with clients of redis and of ioredis change the same registers', { skip }, async (t) => {
  const { node, servers } = await startBucket(t);
  const others = servers.map(({ port }) => new Redis(port, '127.0.0.1', { autoResendUnfulfilledCommands: false }));
  t.after(() => others.forEach((client) => client.disconnect()));
  const second = await startClient(t, others.toReversed());
  const add = async (): Promise<void> => {
    for (let i = 0; i < 50; i++) await kv.update('n', (n: number | null) => (n ?? 0) + 1, { bucket });
  };
  await Promise.all([node.run(add), second.run(add)]);
  assert.equal(await node.run(() => kv.get('n', { bucket })), 100);
});

/** A cluster of one, with these buckets beside its own. */
async function startCluster(
  t: TestContext,
  options: Pick<QuorateOptions, 'buckets' | 'threads' | 'logger'>,
): Promise<Quorate> {
  const alone = { cookie: 'secret', clusterSize: 1, dataDir: null, bootstrap: 'new', logger: false } as const;
  const quorate = await startQuorate({
    ...alone,
    name: 'n1@127.0.0.1',
    threads: 0,
    epmd: { port: await freePort() },
    ...options,
  });
  t.after(() => quorate.stop());
  return quorate;
}

test('a node of a cluster has such a bucket beside its own, and all its threads use it', { skip }, async (t) => {
  const servers = await startServers(t);
  const clients = await Promise.all(servers.map((server) => server.connect()));
  const quorate = await startCluster(t, { threads: 2, buckets: [{ bucket, storage: redis(clients) }, 'Own'] });
  await quorate.ready();
  assert.equal(quorate.health().ready, true);
  assert.match(await quorate.metricsText(), /^quorate_quorum 1$/m);
  await PaxosKV.put('key', 'here', { bucket: 'Own' });
  const isPut = await quorate.node.run(async (self) => {
    const module = new URL('../../kit/busy-holder.js', import.meta.url).href;
    await self.spawn(module, 'putAndTell', [bucket, self.pid], { thread: 2 });
    return self.receive();
  });
  assert.equal(isPut, true);
  assert.deepEqual(await PaxosKV.get('key', { bucket: 'Own' }), { ok: true, value: 'here' });
  assert.deepEqual(await PaxosKV.get('key', { bucket }), { ok: true, value: 'there' });
  await assert.rejects(Bucket.destroy(bucket), { code: 'bucket_runs', message: /delete the key quorate:Foreign/ });

  let log = '';
  quorate.on('log', (_, line) => (log += line));
  await servers[1]?.kill();
  await until(() => log.includes('bucket Foreign goes on without server 2: '));
  await servers[2]?.kill();
  await until(() => /bucket Foreign waits for .*server 3: /.test(log));
  assert.equal(quorate.health().ready, false);
  assert.match(await quorate.metricsText(), /^quorate_quorum 0$/m);
  const reason = quorate.health().waits.find((one) => one.code === 'redis_unavailable');
  assert.equal(reason?.bucket, 'Foreign');
  assert.match(reason.waitsFor ?? '', /server 3: /);
  await assert.rejects(quorate.ready({ timeoutMs: 100 }), /bucket Foreign was not up in time: .*2 of 3 cannot be used/);
  assert.equal((await PaxosKV.put('other', 1, { bucket: 'Own' })).ok, true);
  for (const server of servers.slice(1)) await server.begin();
  await until(() => quorate.health().ready);
});

test('the default bucket of a cluster can be one', { skip }, async (t) => {
  const clients = await Promise.all((await startServers(t)).map((server) => server.connect()));
  const quorate = await startCluster(t, { buckets: [{ bucket: 'PaxosKV', storage: redis(clients) }] });
  await quorate.ready();
  await PaxosKV.put('key', 1);
  assert.ok((await (clients[0] as Client).hKeys('quorate:PaxosKV')).some((field) => field.includes('key')));
  assert.deepEqual(await withLock('lock', async () => 'locked'), 'locked');
});

test('the start of a cluster says why its servers are refused', { skip }, async (t) => {
  const servers = [...(await startServers(t, 2)), await RedisServerProgram.start(t, ['--appendonly', 'no'])];
  const clients = await Promise.all(servers.map((server) => server.connect()));
  let log = '';
  const logger = (_: string, line: string): void => void (log += `${line}\n`);
  const refused = startCluster(t, { buckets: [{ bucket, storage: redis(clients) }], logger });
  await assert.rejects(refused, { code: 'redis_settings', message: /appendonly is no: it must be yes/ });
  assert.doesNotMatch(log, /crashed|\sat .*:\d+/, 'a refusal is no crash');
});

test('servers that may forget are refused by the name of the setting', { skip }, async (t) => {
  const unsafe: readonly (readonly [string[], RegExp])[] = [
    [['--appendfsync', 'everysec'], /appendfsync is everysec: it must be always/],
    [['--appendonly', 'no'], /appendonly is no: it must be yes/],
    [['--maxmemory-policy', 'allkeys-lru'], /maxmemory-policy is allkeys-lru: it must be noeviction/],
    [['--cluster-enabled', 'yes'], /cluster_enabled is 1: it must be 0/],
    [['--replicaof', '127.0.0.1 1'], /role is slave: it must be master/],
  ];
  const safe = await startServers(t, 2);
  for (const [settings, message] of unsafe) {
    const server = await RedisServerProgram.start(t, settings);
    const clients = await Promise.all([...safe, server].map((one) => one.connect()));
    await assert.rejects(startClient(t, clients), message);
    await server.kill();
  }
});

test('clients that cannot be are refused', async () => {
  const client = { sendCommand: () => Promise.resolve(null) };
  assert.throws(() => redis([client, client]), /3, 5, 7 or 9 clients/);
  assert.throws(() => redis([client, client, {} as RedisClient]), /client 3 is no client of redis or ioredis/);
  const resending = { call: () => Promise.resolve(null) };
  assert.throws(() => redis([client, client, resending]), /autoResendUnfulfilledCommands: false/);
  const storage = redis([client, client, client]);
  const name = 'n1@127.0.0.1';
  const all = startQuorate({ name, storage: storage as unknown as 'disk' });
  await assert.rejects(all, badarg({ condition: 'redis_as_node_storage' }));
});

test('a new server takes the place of one that is gone for good', { skip }, async (t) => {
  const { node, servers } = await startBucket(t);
  await node.run(() => PaxosKV.put('kept', 1, { bucket }));
  await (servers[0] as RedisServerProgram).kill();
  const now = [...servers.slice(1), await RedisServerProgram.start(t)];
  const second = await startClient(t, await Promise.all(now.map((server) => server.connect())));
  await until(async () => (await countVoters(second)) === 3);
  await (servers[1] as RedisServerProgram).kill();
  assert.deepEqual(await second.run(() => PaxosKV.get('kept', { bucket, noQuorum: 'retry' })), { ok: true, value: 1 });
});

test('when all servers are flushed the bucket begins anew, also for who knew it before', { skip }, async (t) => {
  const { node, clients } = await startBucket(t);
  await node.run(() => PaxosKV.put('old', 1, { bucket }));
  await Promise.all(clients.map((client) => client.flushAll()));
  await until(async () => {
    const got = await node.run(() => PaxosKV.get('old', { bucket }));
    return !got.ok && got.error === 'not_found';
  });
  assert.deepEqual(await node.run(() => PaxosKV.put('old', 2, { bucket, noQuorum: 'retry' })), { ok: true, value: 2 });
});

test('so it does when they are flushed one soon after the other', { skip }, async (t) => {
  const { node, clients } = await startBucket(t);
  for (const pauseMs of [0, 20, 40, 60]) {
    for (const client of clients) {
      await client.flushAll();
      await delay(pauseMs);
    }
    await until(async () => (await node.run(() => PaxosKV.put('new', 1, { bucket }))).ok);
    await until(async () => (await countVoters(node)) === 3);
  }
});

test('... and when one of them was to get back what the others had', { skip }, async (t) => {
  const { node, clients } = await startBucket(t);
  const [first, ...others] = clients as [Client, ...Client[]];
  // somebody else is said to merge already, so that it has to wait
  await first.multi().flushAll().set(besideOf(bucket, 'merger'), 'nobody').exec();
  await until(async () => (await first.hGet(`quorate:${bucket}`, 'active')) === '0');
  await Promise.all(others.map((client) => client.flushAll()));
  await until(async () => (await node.run(() => PaxosKV.put('new', 1, { bucket }))).ok);
  await until(async () => (await countVoters(node)) === 3);
});

test('when two of three servers are flushed it stops, and says why', { skip }, async (t) => {
  const { node, clients } = await startBucket(t);
  await node.run(() => PaxosKV.put('old', 1, { bucket }));
  await Promise.all(clients.slice(1).map((client) => client.flushAll()));
  await until(async () => !(await node.run(() => PaxosKV.get('old', { bucket }))).ok);
  const waiting = node.run(() => waitForBucket(bucket, { timeoutMs: 1500 }));
  await assert.rejects(waiting, /too many have lost their data/);
});

/** The first two have a value, the third one does not; then the first one stands still, and the second one forgets. */
async function forgetValue(
  t: TestContext,
  forget: (second: Client) => Promise<unknown>,
): Promise<{
  readonly get: () => Promise<unknown>;
  readonly thaw: () => void;
}> {
  const { servers, clients, node } = await startBucket(t);
  const [first, , third] = servers as [RedisServerProgram, RedisServerProgram, RedisServerProgram];
  third.freeze();
  await until(async () => (await countVoters(node)) === 2);
  await node.run(() => PaxosKV.put('kept', 1, { bucket, timeoutMs: 60_000 }));
  first.freeze();
  await forget(clients[1] as Client);
  third.thaw();
  const get = async (): Promise<unknown> => {
    const got = await node.run(() => PaxosKV.get('kept', { bucket, timeoutMs: 1000 }));
    return got.ok ? got.value : got.error;
  };
  return { get, thaw: () => first.thaw() };
}

test('a server that was flushed does not vote before it has what the others have', { skip }, async (t) => {
  const { get, thaw } = await forgetValue(t, (second) => second.flushAll());
  for (let i = 0; i < 5; i++) assert.equal(await get(), 'no_quorum');
  thaw();
  await until(async () => (await get()) === 1);
});

test('control: one that forgets and does not know it loses the value', { skip }, async (t) => {
  const { get } = await forgetValue(t, async (second) => {
    const fields = await second.hKeys(`quorate:${bucket}`);
    await second.hDel(
      `quorate:${bucket}`,
      fields.filter((field) => field.includes('kept')),
    );
  });
  await until(async () => (await get()) === 'not_found');
});
