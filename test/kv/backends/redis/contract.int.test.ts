/** The contract of `Registers` on three real Redis servers. */
import { test, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Registers } from '../../../../kv/backends/registers.ts';
import { registersAt } from '../../../../kv/coordination/registers.ts';
import { startQuorate } from '../../../../kv/index.ts';
import { openInstance, skipWithoutRedis, startServers, urlsOf } from '../../../kit/redis-servers.ts';
import { unlessSoak } from '../../../kit/soak.ts';
import { until } from '../../../kit/wait.ts';
import { CONTRACT } from '../contract.ts';
import { keyOf } from '../contract/store.ts';

type Connect = (t: TestContext, urls: string[], namespace: string, index: number) => Promise<Registers>;

function untilAvailable(client: Registers): Promise<void> {
  const canRead = (): Promise<boolean> => client.read(keyOf('unused')).then(Boolean, () => false);
  return until(canRead, 'a quorum');
}

async function checkContract(t: TestContext, connect: Connect): Promise<void> {
  const servers = await startServers(t);
  const admin = await servers[0]?.connect();
  for (const [i, [name, check]] of Object.entries(CONTRACT).entries()) {
    await t.test(name, async (t) => {
      const open = (index: number): Promise<Registers> => connect(t, urlsOf(servers), `check${i}`, index);
      const clients = [await open(0), await open(1), await open(2)] as const;
      const disrupt = async (): Promise<void> => {
        const paused = servers.slice(1);
        for (const server of paused) server.freeze();
        await sleep(600);
        await admin?.sendCommand(['CLIENT', 'KILL', 'TYPE', 'normal']);
        for (const server of paused) server.thaw();
        await Promise.all(clients.map(untilAvailable));
      };
      await Promise.all(clients.map(untilAvailable));
      await check({ clients, sleep, disrupt });
    });
  }
}

test('the Redis backend satisfies the contract through both client packages', { skip: skipWithoutRedis() }, (t) =>
  checkContract(t, async (t, urls, namespace, index) => {
    const { backend } = await openInstance(t, urls, { client: index === 1 ? 'ioredis' : 'redis', namespace });
    return backend;
  }),
);

test('the registers of a node in Redis mode satisfy the contract', { skip: unlessSoak || skipWithoutRedis() }, (t) =>
  checkContract(t, async (t, redis, namespace, index) => {
    // Equal options would return the same node. The first client is on another thread than its backend.
    const own = { longScheduleMs: 60_000 + index, threads: index === 0 ? 1 : 0 };
    const quorate = await startQuorate({ redis, namespace, logger: false, stopOnSignals: false, ...own });
    t.after(() => quorate.stop());
    return registersAt(quorate.node.scheduler);
  }),
);
