/** Starts the servers of each deployment mode, and returns the options of its instances. */
import { join } from 'node:path';
import type { QuorateOptions } from '../../kv/index.ts';
import { createDirectory } from './directory.ts';
import { missingPostgres, startPostgres } from './postgres.ts';
import { DURABLE, freePort, missingRedis, startRedis } from './redis.ts';

export const MODES = ['local', 'peers', 'Postgres', 'Redis'] as const;
export type Mode = (typeof MODES)[number];

export const MISSING: Readonly<Record<Mode, () => string | null>> = {
  local: () => null,
  peers: () => null,
  Postgres: missingPostgres,
  Redis: missingRedis,
};

export async function optionsOf(mode: Mode, count: number): Promise<QuorateOptions[]> {
  const [directory, each] = [createDirectory(), Array.from({ length: count })];
  if (mode === 'peers') {
    const peers = await Promise.all(each.map(async () => `127.0.0.1:${await freePort()}`));
    return peers.map((_, i) => ({ peers, cookie: 'bench', dataDir: join(directory, `${i}`) }));
  }
  if (mode === 'local') return each.map(() => ({ local: true, dataDir: directory }));
  const servers = mode === 'Redis' ? await Promise.all([1, 2, 3].map(() => startRedis(DURABLE))) : [];
  for (const { client } of servers) client.disconnect();
  const redis = servers.map(({ port }) => `redis://127.0.0.1:${port}`);
  const options = mode === 'Redis' ? { redis } : { postgres: await startPostgres() };
  return each.map(() => options);
}
