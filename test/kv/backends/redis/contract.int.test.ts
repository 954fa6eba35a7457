/** The contract of `Registers` on three real Redis servers, through both client packages. */
import { test } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { openInstance, skipWithoutRedis, startServers, urlsOf } from '../../../kit/redis-servers.ts';
import { until } from '../../../kit/wait.ts';
import { CONTRACT } from '../contract.ts';

test('Redis mode satisfies the contract of Registers', { skip: skipWithoutRedis() }, async (t) => {
  const servers = await startServers(t);
  for (const [namespace, check] of Object.entries(CONTRACT)) {
    await t.test(namespace, async (t) => {
      const open = async (client: 'redis' | 'ioredis') =>
        (await openInstance(t, urlsOf(servers), { client, namespace })).backend;
      const clients = [await open('redis'), await open('ioredis'), await open('redis')] as const;
      const untilAvailable = (): Promise<void> => until(() => clients.every(({ outage }) => outage === null));
      const disrupt = async (): Promise<void> => {
        const paused = servers.slice(1);
        for (const server of paused) server.freeze();
        await delay(600);
        const admin = await servers[0]?.connect();
        await admin?.sendCommand(['CLIENT', 'KILL', 'TYPE', 'normal']);
        for (const server of paused) server.thaw();
        await untilAvailable();
      };
      await untilAvailable();
      await check({ clients, sleep: delay, disrupt });
    });
  }
});
