/** The contract of `Registers` on a real Postgres server, directly and through PgBouncer in transaction mode. */
import { randomUUID } from 'node:crypto';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { PostgresServer, skipWithoutPostgres } from '../../../kit/postgres.ts';
import { WHOLE_FILE } from '../../../kit/programs.ts';
import { isSoak } from '../../../kit/soak.ts';
import { describeContract, type WithStore } from '../contract.ts';
import { openClient, type TestClient } from './kit.ts';

function at(port: number): WithStore {
  return async (check) => {
    const namespace = randomUUID();
    const open = (): Promise<TestClient> => openClient(port, namespace);
    const all = [await open(), await open(), await open()] as const;
    let disruptions = 0;
    // Either requests or replies are held until their operation has timed out. Then they arrive, or are lost.
    const disrupt = async (): Promise<void> => {
      const { link } = all[disruptions++ % 3] as TestClient;
      link.set({ kind: 'silent', towards: disruptions % 2 === 0 ? 'there' : 'back' });
      await sleep(600);
      if (disruptions > 2) link.set({ kind: 'cut' });
      link.set({ kind: 'open' });
    };
    const clients = [all[0].backend, all[1].backend, all[2].backend] as const;
    await check({ clients, sleep, disrupt }).finally(() => Promise.all(all.map((client) => client.close())));
  };
}

const skip = skipWithoutPostgres();
if (skip === false) {
  const server = await PostgresServer.start(WHOLE_FILE);
  const pooler = await server.startPooler();
  if (isSoak) describeContract('Postgres', at(server.port));
  describeContract('Postgres through PgBouncer', at(pooler));
} else test('Postgres', { skip });
