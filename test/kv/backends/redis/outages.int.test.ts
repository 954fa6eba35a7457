/** What a client of Redis servers tells while most of them cannot be used, and afterwards. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { Bucket, kv, PaxosKV, redis, Versions, waitForBucket } from '../../../../kv/index.ts';
import { LocalNode } from '../../../../runtime/index.ts';
import { skipWithoutRedis, startServers, type Client, type RedisServerProgram } from '../../../kit/redis-servers.ts';
import { until } from '../../../kit/wait.ts';

const bucket = 'Foreign';
const skip = skipWithoutRedis();
const PATIENT = { bucket, noQuorum: 'retry' } as const;

async function withBucket(
  t: TestContext,
  fn: (servers: readonly RedisServerProgram[], clients: readonly Client[]) => Promise<void>,
): Promise<void> {
  const servers = await startServers(t);
  const clients = await Promise.all(servers.map((server) => server.connect()));
  const node = await LocalNode.start({ threads: 0, logger: false });
  t.after(() => node.stop());
  await node.run(async (self) => {
    await Bucket.startLink({ bucket, storage: redis(clients) }, { self });
    await waitForBucket(bucket);
    await fn(servers, clients);
  });
}

/** Sets the key, and resolves when a watch of it and one of its prefix have told that. */
function watchBoth(t: TestContext): (value: string) => Promise<void> {
  const told: unknown[] = [];
  for (const [i, what] of [{ key: 'key' }, { prefix: 'k' }].entries()) {
    void (async () => {
      for await (const event of PaxosKV.watch(what, { bucket, signal: t.signal }))
        if (event.kind === 'value') told[i] = event.value;
    })().catch(() => undefined);
  }
  return async (value) => {
    await kv.set('key', value, PATIENT);
    await until(() => told[0] === value && told[1] === value, `${value} to be told`, 15_000);
  };
}

test('watches go on when all servers have lost everything, and count their epochs anew', { skip }, (t) =>
  withBucket(t, async (_servers, clients) => {
    const set = watchBoth(t);
    const epochs = (): Promise<unknown[]> => Promise.all(clients.map((one) => one.hGet(`quorate:${bucket}`, 'epoch')));
    await clients[0]?.flushAll();
    await until(async () => (await epochs()).every((epoch) => Number(epoch) > 1));
    await set('old');
    await Promise.all(clients.map((client) => client.flushAll()));
    await until(async () => (await epochs()).every((epoch) => Number(epoch) === 1));
    await set('new');
  }),
);

test('what a client remembers of a bucket counts for nothing when that has begun anew', { skip }, (t) =>
  withBucket(t, async (_servers, clients) => {
    const add = (): Promise<unknown> => kv.update<number>('count', (count) => (count ?? 0) + 1, PATIENT);
    for (let i = 0; i < 5; i++) await Promise.all([add(), Versions.append('log', i, PATIENT)]);
    await Promise.all(clients.map((client) => client.flushAll()));
    assert.equal(await kv.get('other', PATIENT), null);
    assert.equal(await add(), 1);
    await Versions.set('log', 1, 'new', PATIENT);
    assert.deepEqual(await Versions.latest('log', PATIENT), { ver: 1, value: 'new' });
    assert.equal((await Versions.append('log', 'next', PATIENT)).ver, 2);
  }),
);

test('watches are as quick after an outage as before', { skip }, (t) =>
  withBucket(t, async (servers) => {
    const set = watchBoth(t);
    await set('before');
    for (let outages = 0; outages < 2; outages++) {
      for (const server of servers.slice(1)) server.freeze();
      await delay(2500); // how long it lasts
      for (const server of servers.slice(1)) server.thaw();
      await kv.get('key', PATIENT);
    }
    // the first may be found by the look that has waited
    for (const value of ['after', 'later']) await set(value);
  }),
);

test('servers that are full are named with what they say, until they have room again', { skip }, (t) =>
  withBucket(t, async (_servers, clients) => {
    const limit = (bytes: string): Promise<unknown> =>
      Promise.all(clients.slice(1).map((client) => client.configSet('maxmemory', bytes)));
    await limit('1');
    assert.equal((await PaxosKV.put('key', 1, { bucket, timeoutMs: 1000 })).ok, false);
    await assert.rejects(waitForBucket(bucket, { timeoutMs: 1500 }), { message: /server 2: .*OOM/ });
    await limit('0');
    assert.equal((await PaxosKV.put('other', 1, PATIENT)).ok, true);
  }),
);

test('a write that is aborted while an expired value is erased for it is not made afterwards', { skip }, (t) =>
  withBucket(t, async (_servers, clients) => {
    const endMs = Date.now() + 200;
    await kv.set('key', 'old', { bucket, until: endMs });
    await until(() => Date.now() > endMs);
    const stop = new AbortController();
    for (const client of clients) {
      const send = client.sendCommand.bind(client);
      t.mock.method(client, 'sendCommand', (...args: Parameters<typeof send>) => {
        if (args[0].includes('prepare')) setImmediate(() => stop.abort());
        return send(...args);
      });
    }
    await assert.rejects(kv.set('key', 'new', { bucket, signal: stop.signal }), { outcome: 'not-applied' });
    for (let i = 0; i < 20; i++) assert.equal(await kv.get('key', PATIENT), null);
  }),
);
