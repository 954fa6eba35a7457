/** Real Redis servers fail at random while several instances count. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { StoreError } from '../../../../kv/errors.ts';
import { Random } from '../../../../kv/tools/testing/random.ts';
import {
  openInstance,
  skipWithoutRedis,
  startServers,
  urlsOf,
  type RedisServerProgram,
} from '../../../kit/redis-servers.ts';
import { until } from '../../../kit/wait.ts';
import { increment, keyOf } from '../contract/store.ts';

async function fail(server: RedisServerProgram, fault: 'restart' | 'wipe' | 'freeze', forMs: number): Promise<void> {
  if (fault === 'freeze') server.freeze();
  else await server.kill();
  if (fault === 'wipe') server.loseFiles();
  await delay(forMs);
  return fault === 'freeze' ? server.thaw() : server.begin();
}

async function untilVoting(server: RedisServerProgram): Promise<void> {
  const admin = await server.connect();
  await until(async () => {
    const [run, synced] = await admin.hmGet('quorate:test', ['run', 'synced']);
    return Number(synced) > 0 && (await admin.info('server')).includes(`run_id:${run}`);
  }, `${server.url} to vote`);
}

test('two of five servers fail at a time, and the count is exact', { skip: skipWithoutRedis() }, async (t) => {
  const servers = await startServers(t, 5);
  const clients = ['redis', 'ioredis', 'redis'] as const;
  const instances = await Promise.all(clients.map((client) => openInstance(t, urlsOf(servers), { client })));
  const counts: number[] = [];
  let [unknown, isRunning] = [0, true];
  t.after(() => (isRunning = false));
  const writers = instances.map(async ({ backend }) => {
    while (isRunning) {
      try {
        counts.push(Number((await backend.change(keyOf('count'), increment)).current.bytes));
      } catch (error) {
        assert.ok(error instanceof StoreError);
        if (error.outcome === 'unknown') unknown += 1;
      }
    }
  });
  const random = new Random(1);
  for (let round = 0; round < 10; round++) {
    await Promise.all(servers.map(untilVoting));
    const before = counts.length;
    await until(() => counts.length > before + 20, 'further increments');
    const first = random.below(5);
    const victims = [first, (first + 1 + random.below(4)) % 5].map((i) => servers[i] as RedisServerProgram);
    const faults = ['restart', 'wipe', 'freeze'] as const;
    await Promise.all(victims.map((server) => fail(server, random.pick(faults), random.between(0, 4500))));
  }
  isRunning = false;
  await Promise.all(writers);
  assert.equal(new Set(counts).size, counts.length, 'no count is acknowledged twice');
  const total = Number((await instances[0]?.backend.read(keyOf('count')))?.bytes);
  assert.ok(total >= counts.length && total <= counts.length + unknown, `${total} of ${counts.length} + ${unknown}`);
});
