/** Buckets in Redis with large values, many ends, few rights and clients of all kinds. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { createClient } from 'redis';
import type { RedisServer } from '../../../../kv/backends/redis/client.ts';
import type { Reply } from '../../../../kv/backends/redis/replies.ts';
import { namesAfter } from '../../../../kv/backends/redis/listing.ts';
import { epochText, firstConfig } from '../../../../kv/backends/redis/texts.ts';
import { kv, PaxosKV, redis, waitForBucket, type RedisClient } from '../../../../kv/index.ts';
import { clientsOf, skipWithoutRedis, startBucketNode, startServers, type Client } from '../../../kit/redis-servers.ts';
import { until } from '../../../kit/wait.ts';
import { repositoryRoot } from '../../../tooling/repository.ts';

const bucket = 'Sizes';
const hash = `quorate:${bucket}`;
const skip = skipWithoutRedis();
const PATIENT = { bucket, noQuorum: 'retry', timeoutMs: 30_000 } as const;

async function connectThree(t: TestContext): Promise<[Client, Client, Client]> {
  return (await Promise.all((await startServers(t)).map((server) => server.connect()))) as never;
}

const startClient = clientsOf(bucket);

async function flushAndMerge(client: Client): Promise<void> {
  await client.flushAll();
  await until(async () => (await client.hGet(hash, 'active')) === '1', 'the merge', 60_000);
}

test('large values are written, read, merged and listed a few at a time', { skip }, async (t) => {
  const clients = await connectThree(t);
  let largest = 0;
  const measured = clients.map((client): RedisClient => ({
    async sendCommand(args) {
      const answer = await client.sendCommand(args);
      largest = Math.max(largest, args.join().length, String(answer).length);
      return answer;
    },
  }));
  const node = await startClient(t, measured);
  const value = 'x'.repeat(500_000);
  const keys = Array.from({ length: 30 }, (_, i) => i);
  await node.run(() => Promise.all(keys.map((key) => PaxosKV.put(key, value, PATIENT))));
  assert.ok((await node.run(() => Promise.all(keys.map((key) => PaxosKV.get(key, PATIENT))))).every(({ ok }) => ok));
  await flushAndMerge(clients[0]);
  await flushAndMerge(clients[1]);
  assert.equal((await node.run(() => PaxosKV.keys({ bucket }))).length, 30);
  assert.equal((await clients[1].hKeys(hash)).filter((field) => field.startsWith('k')).length, 30);
  assert.ok(largest < 4 * value.length, `${largest} bytes at once`);
});

test('a key whose time has come is not listed', { skip }, async (t) => {
  const node = await startClient(t, await connectThree(t));
  await node.run(async () => {
    await kv.set('alive', 1, { bucket, until: PaxosKV.now() + 600_000 });
    await kv.set('dead', 1, { bucket, until: PaxosKV.now() + 50 });
    await until(async () => (await PaxosKV.keys({ bucket })).length < 2, 'the end', 3000);
    assert.deepEqual(await PaxosKV.keys({ bucket }), ['alive']);
  });
});

test('deleted keys are forgotten as fast as they come', { skip }, async (t) => {
  const clients = await connectThree(t);
  const node = await startClient(t, clients);
  const come = async (key: number): Promise<unknown> => (await kv.set(key, 1, PATIENT), kv.delete(key, PATIENT));
  await node.run(() => Promise.all(Array.from({ length: 3000 }, (_, key) => come(key))));
  await until(async () => (await clients[0].hLen(hash)) < 100, 'forgetting', 15_000);
});

test('two clients of one server that was away at the start have no two votes', { skip }, async (t) => {
  const [twice, other] = await startServers(t, 2);
  assert.ok(twice && other);
  const clients = await Promise.all([twice, twice, other].map((server) => server.connect()));
  let isAway = true;
  const late: RedisClient = {
    sendCommand: (args) => (isAway ? Promise.reject(new Error('away')) : (clients[1] as Client).sendCommand(args)),
  };
  const storage = redis(clients.map((client, i) => (i === 1 ? late : client)));
  const node = await startBucketNode(t, { bucket, storage });
  isAway = false;
  await assert.rejects(
    node.run(() => waitForBucket(bucket, { timeoutMs: 3000 })),
    /server 2: it is the same server as 1/,
  );
});

test('the rights that the guide lists are enough', { skip }, async (t) => {
  const [, rules = ''] = /`(~quorate:.*?)`/.exec(readFileSync(join(repositoryRoot, 'docs/redis.md'), 'utf8')) ?? [];
  const servers = await startServers(t);
  const [all, limited] = (await Promise.all([0, 1].map(() => Promise.all(servers.map((one) => one.connect()))))) as [
    Client[],
    Client[],
  ];
  for (const client of limited) {
    await client.aclSetUser('few', ['on', 'nopass', ...rules.split(' ')]);
    await client.sendCommand(['AUTH', 'few', 'any']);
  }
  const node = await startClient(t, limited);
  await node.run(() => kv.set('lease', 1, { bucket, until: PaxosKV.now() + 50 }));
  await flushAndMerge(all[0] as Client);
  await node.run(() => until(async () => (await PaxosKV.keys({ bucket })).length === 0));
  for (const client of all) assert.deepEqual(await client.aclLog(), []);
});

test('a listing goes on while a server is replaced', { skip }, async (t) => {
  const clients = await connectThree(t);
  const node = await startClient(t, clients);
  await node.run(() => PaxosKV.put('kept', 1, PATIENT));
  // another client gets there first, and this one is an epoch behind
  await clients[0].flushAll();
  await startClient(t, clients);
  await until(async () => (await clients[1].hGet(hash, 'epoch')) === epochText(2));
  assert.deepEqual(await node.run(() => PaxosKV.keys({ bucket })), ['kept']);
});

test('a server is looked at again when its client never answers what was under way', { skip }, async (t) => {
  const clients = await connectThree(t);
  let [isDropping, dropped] = [false, 0];
  const sendCommand = (args: string[]): Promise<unknown> =>
    isDropping ? new Promise(() => dropped++) : clients[0].sendCommand(args);
  await startClient(t, [{ sendCommand }, ...clients.slice(1)]);
  isDropping = true;
  await until(() => dropped > 0);
  isDropping = false;
  await flushAndMerge(clients[0]);
});

test('a client whose keyPrefix would not apply is refused', () => {
  const clients = [1, 2, 3].map(() => createClient({ keyPrefix: 'staging:' }));
  assert.throws(() => redis(clients), /client 1 has a keyPrefix/);
});

/** Clients of which any can be cut off. */
function cuttable(clients: readonly Client[]): { all: RedisClient[]; away: Set<number> } {
  const away = new Set<number>();
  const all = clients.map((client, i): RedisClient => ({
    sendCommand: (args) => (away.has(i) ? Promise.reject(new Error('cut off')) : client.sendCommand(args)),
  }));
  return { all, away };
}

test('a key ends at its time when one server has missed it, and another is away', { skip }, async (t) => {
  const { all, away } = cuttable(await connectThree(t));
  const node = await startClient(t, all);
  away.add(2);
  const endMs = Date.now() + 300;
  await node.run(() => kv.set('lease', 1, { ...PATIENT, until: endMs }));
  await node.stop();
  await until(() => Date.now() > endMs);
  away.clear();
  away.add(1);
  const other = await startClient(t, all);
  assert.equal(await other.run(() => kv.touch('lease', { ...PATIENT, until: Date.now() + 60_000 })), false);
});

test('a listing goes back to a server that was away when it began', async () => {
  const names = (): Promise<Reply> => Promise.resolve(['page', ['kkey'], '0']);
  const [config, there] = [firstConfig(['a', 'b', 'c']), { names } as unknown as RedisServer];
  const first = await namesAfter(config, [undefined, there, there], null, '');
  assert.deepEqual(await namesAfter(config, [there, there, undefined], null, first?.next ?? ''), {
    keys: ['key'],
    next: null,
  });
});

test(
  'the first put of a client that was idle while keys were forgotten knows what became of it',
  { skip },
  async (t) => {
    const clients = await connectThree(t);
    const [idle, busy] = [await startClient(t, clients), await startClient(t, clients)];
    await busy.run(async () => {
      for (let i = 0; i < 10; i++) await kv.set('gone', i, PATIENT);
      await kv.delete('gone', PATIENT);
    });
    const isForgotten = async (client: Client): Promise<boolean> => Number(await client.hGet(hash, 'floor')) > 0;
    await until(async () => (await Promise.all(clients.map(isForgotten))).every(Boolean));
    assert.deepEqual(await idle.run(() => PaxosKV.put('fresh', 1, { bucket })), { ok: true, value: 1 });
  },
);
