/** Redis servers that have what is of another server, another bucket or another time. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { RedisServer } from '../../../../kv/backends/redis/client.ts';
import { SCRIPTS } from '../../../../kv/backends/redis/scripts.ts';
import { epochText } from '../../../../kv/backends/redis/texts.ts';
import { kv, PaxosKV, redis, startQuorate, type RedisClient } from '../../../../kv/index.ts';
import { realEnv } from '../../../../runtime/env.ts';
import type { LocalNode } from '../../../../runtime/index.ts';
import { freePort } from '../../../kit/ports.ts';
import {
  clientsOf,
  skipWithoutRedis,
  startServers,
  type Client,
  type RedisServerProgram,
} from '../../../kit/redis-servers.ts';
import { until } from '../../../kit/wait.ts';

const bucket = 'Mixed';
const hash = `quorate:${bucket}`;
const skip = skipWithoutRedis();
const PATIENT = { bucket, noQuorum: 'retry', timeoutMs: 15_000 } as const;
const KEPT = { ok: true, value: 'kept' };

type Three<T> = readonly [T, T, T];

async function startThree(t: TestContext): Promise<{ servers: Three<RedisServerProgram>; clients: Three<Client> }> {
  const servers = await startServers(t);
  const clients = await Promise.all(servers.map((server) => server.connect()));
  return { servers: servers as never, clients: clients as never };
}

const startClient = clientsOf(bucket);

const put = (node: LocalNode, value: string): Promise<unknown> => node.run(() => PaxosKV.put('key', value, PATIENT));

function untilVoting(clients: readonly Client[], epoch: number): Promise<unknown> {
  const votes = async (client: Client): Promise<boolean> =>
    (await client.hmGet(hash, ['active', 'epoch'])).join() === `1,${epochText(epoch)}`;
  return until(async () => (await Promise.all(clients.map(votes))).every(Boolean), `epoch ${epoch}`, 15_000);
}

/** Gives the log of a node of a cluster that has the bucket. */
async function startLogging(t: TestContext, clients: readonly Client[]): Promise<readonly string[]> {
  const lines: string[] = [];
  const quorate = await startQuorate({
    name: 'n1@127.0.0.1',
    cookie: 'secret',
    clusterSize: 1,
    dataDir: null,
    bootstrap: 'new',
    threads: 0,
    epmd: { port: await freePort() },
    buckets: [{ bucket, storage: redis(clients) }],
    logger: (_level, line) => void lines.push(line),
  });
  t.after(() => quorate.stop());
  return lines;
}

test('a server with the data of another is replaced, and that one is not', { skip }, async (t) => {
  const { clients } = await startThree(t);
  const node = await startClient(t, clients);
  await put(node, 'kept');
  const copy = await clients[1].hGetAll(hash);
  await clients[0].multi().del(hash).hSet(hash, copy).exec();
  await untilVoting(clients, 2);
  assert.equal(await clients[1].hGet(hash, 'id'), copy['id']);
  assert.deepEqual(await put(node, 'other'), KEPT);
});

test('a server of another installation that is named by mistake costs neither anything', { skip }, async (t) => {
  const [{ clients: ours }, { clients: theirs }] = await Promise.all([startThree(t), startThree(t)]);
  const nodes = await Promise.all([ours, theirs].map((clients) => startClient(t, clients)));
  for (const node of nodes) await put(node, 'kept');
  await theirs[0].flushAll();
  await untilVoting(theirs, 2);
  for (const [own, other] of [
    [ours, theirs],
    [theirs, ours],
  ] as const)
    assert.deepEqual(await put(await startClient(t, [other[2], own[0], own[1]]), 'other'), KEPT);
  await Promise.all([untilVoting(ours, 1), untilVoting(theirs, 2)]);
});

test('the only server of another bucket does not stand in while the right ones are away', { skip }, async (t) => {
  const [{ servers, clients: ours }, { clients: theirs }] = await Promise.all([startThree(t), startThree(t)]);
  await put(await startClient(t, ours), 'kept');
  await put(await startClient(t, [theirs[0]]), 'theirs');
  const node = await startClient(t, [ours[0], ours[1], theirs[0]]);
  for (const server of servers) await server.kill();
  const answer = await node.run(() => PaxosKV.put('key', 'other', { ...PATIENT, timeoutMs: 3000 }));
  assert.equal(answer.ok && answer.value, false);
});

test('a server of others that has restarted is left alone too, and the log says which', { skip }, async (t) => {
  const [{ clients: ours }, { servers, clients: theirs }] = await Promise.all([startThree(t), startThree(t)]);
  for (const clients of [ours, theirs]) await (await startClient(t, clients)).stop();
  const before = await theirs[0].hGet(hash, 'id');
  await servers[0].kill();
  await servers[0].begin();
  const lines = await startLogging(t, [ours[0], ours[1], theirs[0]]);
  await until(() => lines.some((line) => /server 3: it has another bucket .* only if nobody needs/.test(line)));
  assert.equal(await theirs[0].hGet(hash, 'id'), before);
  await untilVoting(ours, 1);
});

test('of two that differ while the third is away, neither is said to be the wrong one', { skip }, async (t) => {
  const [{ servers, clients: ours }, { clients: theirs }] = await Promise.all([startThree(t), startThree(t)]);
  for (const clients of [ours, theirs]) await (await startClient(t, clients)).stop();
  await servers[2].kill();
  const lines = await startLogging(t, [theirs[0], ours[1], ours[2]]);
  await until(() => lines.some((line) => line.includes('another bucket')));
  assert.match(lines.join(), /server 2: it has another bucket of this name than server 1, and either may be the right/);
  assert.doesNotMatch(lines.join(), /empty this one/);
});

test('a node that names more servers than the bucket has says so while it goes on', { skip }, async (t) => {
  const [{ clients }, { clients: more }] = await Promise.all([startThree(t), startThree(t)]);
  await (await startClient(t, clients)).stop();
  const lines = await startLogging(t, [...clients, more[0], more[1]]);
  await until(() => lines.some((line) => /was founded with 3 servers, and this node names 5: name just/.test(line)));
  assert.doesNotMatch(lines.join(), /has yet to get a vote/);
});

test('who waits for the first start is told which server is missing', { skip }, async (t) => {
  const { servers, clients } = await startThree(t);
  await servers[1].kill();
  await assert.rejects(startClient(t, clients, 300), /all its servers, as it is new .*: 1 of 3 .*; server 2: /);
});

test('a first start during which a server is flushed is made again', { skip }, async (t) => {
  const { clients } = await startThree(t);
  let flushed: Promise<unknown> | undefined;
  const sendCommand = async (args: string[]): Promise<unknown> => {
    if (args.includes(SCRIPTS.found.sha)) await (flushed ??= clients[0].flushAll());
    return clients[0].sendCommand(args);
  };
  assert.deepEqual(await put(await startClient(t, [{ sendCommand }, ...clients.slice(1)]), 'kept'), KEPT);
});

test('a change that has taken effect does not again when all servers have lost everything', { skip }, async (t) => {
  const { clients } = await startThree(t);
  let isDeaf = true;
  const deaf = clients.map((client): RedisClient => ({
    async sendCommand(args) {
      const answer = await client.sendCommand(args);
      if (isDeaf && args.includes('accept')) await new Promise(() => undefined);
      return answer;
    },
  }));
  const [node, other] = [await startClient(t, deaf), await startClient(t, clients)];
  const changed = node.run(() => kv.update('count', (count: number | null) => (count ?? 0) + 1, PATIENT));
  const refused = assert.rejects(changed, { outcome: 'unknown' });
  await until(async () => (await other.run(() => kv.get('count', PATIENT))) === 1);
  await Promise.all(clients.map((client) => client.flushAll()));
  isDeaf = false;
  await refused;
  assert.equal(await other.run(() => kv.get('count', PATIENT)), null);
});

test('a change of configuration that a restart of all has interrupted is finished', { skip }, async (t) => {
  const { servers, clients } = await startThree(t);
  let isDeaf = false;
  const held = clients.map((client): RedisClient => ({
    sendCommand(args) {
      isDeaf ||= args.includes(SCRIPTS.adopt.sha);
      return isDeaf ? Promise.reject(new Error('cut off')) : client.sendCommand(args);
    },
  }));
  const first = await startClient(t, held);
  await put(first, 'kept');
  const restart = (server: RedisServerProgram): Promise<void> => server.kill().then(() => server.begin());
  await restart(servers[2]);
  await until(() => isDeaf);
  await first.stop();
  await Promise.all(servers.map(restart));
  const node = await startClient(t, clients);
  await untilVoting(clients, 3);
  await clients[0].flushAll();
  await untilVoting(clients, 4);
  assert.deepEqual(await put(node, 'other'), KEPT);
});

test('after a restart neither a cursor counts, nor a trust that was meant for the run before', { skip }, async (t) => {
  const { servers, clients } = await startThree(t);
  const node = await startClient(t, clients);
  const keys = Array.from({ length: 1000 }, (_, i) => i);
  await node.run(() => Promise.all(keys.map((key) => PaxosKV.put(key, 1, PATIENT))));
  await node.stop();
  const server = new RedisServer(clients[0], bucket, realEnv);
  const look = async (): Promise<string> => (await server.look(), server.standing?.run ?? '');
  const before = await look();
  const id = server.lastId;
  const seen = new Set<string>();
  const page = async (cursor: string): Promise<string> => {
    const [, names, next] = await server.ask('names', id, epochText(1), cursor, '300', '');
    for (const name of names as readonly string[]) seen.add(name);
    return next as string;
  };
  let cursor = await page('0');
  await servers[0].kill();
  await servers[0].begin();
  await until(async () => ![before, ''].includes(await look()));
  await server.ask('trust', id, before);
  const run = await look();
  assert.equal(server.standing?.isAwake, false);
  await server.ask('trust', id, run);
  while (cursor !== '0') cursor = await page(cursor);
  assert.equal(seen.size, (await clients[0].hKeys(hash)).filter((field) => field.startsWith('k')).length);
});
