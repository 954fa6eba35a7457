/** Starts Redis servers on the files of a fixture. */
import { cpSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { startServers, type RedisServerProgram } from '../kit/redis-servers.ts';

/** The servers store each other's addresses, so the recorded ports are replaced by free ones of the same length. */
export async function loadRedisFiles(t: TestContext, fixture: string): Promise<RedisServerProgram[]> {
  const servers = await startServers(t);
  const ports = readdirSync(join(fixture, 'data'));
  const relocate = (_: string, port: string): string => servers[ports.indexOf(port)]?.url ?? '';
  for (const [i, server] of servers.entries()) {
    await server.kill();
    server.loseFiles();
    cpSync(join(fixture, 'data', ports[i] as string), server.files, { recursive: true });
    for (const path of readdirSync(server.files).map((name) => join(server.files, name)))
      writeFileSync(path, readFileSync(path, 'latin1').replace(/redis:\/\/127\.0\.0\.1:(\d+)/g, relocate), 'latin1');
    await server.begin();
  }
  return servers;
}
