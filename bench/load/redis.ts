/** A single Redis server with the `ioredis` client. It keeps its data in memory unless it is started with `DURABLE`. */
import { spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import { Redis as RedisClient } from 'ioredis';
import { createDirectory } from './directory.ts';

const READY_TIMEOUT_MS = 10_000;

/** Returns why Redis cannot be measured, or null if it can. */
export function missingRedis(): string | null {
  return spawnSync('redis-server', ['--version']).status === 0 ? null : 'redis-server is not installed';
}

export interface Redis {
  readonly client: RedisClient;
  readonly port: number;
  /** Kills the server and leaves the client open. */
  kill(): void;
  stop(): void;
}

/** The settings that make Redis sync every write before it replies. */
export const DURABLE: readonly string[] = ['--appendonly', 'yes', '--appendfsync', 'always'];

export async function startRedis(settings: readonly string[] = []): Promise<Redis> {
  const port = await freePort();
  const directory = createDirectory();
  const options = ['--port', String(port), '--bind', '127.0.0.1', '--save', '', '--dir', directory, ...settings];
  const server = spawn('redis-server', options, { stdio: ['ignore', 'pipe', 'ignore'] });
  process.prependOnceListener('exit', () => server.kill('SIGKILL'));
  await untilReady(server);
  const client = new RedisClient({ host: '127.0.0.1', port, autoResendUnfulfilledCommands: false });
  client.on('error', () => undefined); // Some cases kill the server.
  return {
    client,
    port,
    kill: () => void server.kill('SIGKILL'),
    stop() {
      client.disconnect();
      server.kill('SIGKILL');
    },
  };
}

async function untilReady(server: ChildProcess): Promise<void> {
  const timer = setTimeout(() => server.kill('SIGKILL'), READY_TIMEOUT_MS);
  let output = '';
  for await (const chunk of server.stdout ?? []) {
    output += String(chunk);
    if (output.includes('Ready to accept connections')) break;
  }
  clearTimeout(timer);
  if (server.exitCode !== null || server.killed) throw new Error(`redis-server did not start:\n${output}`);
}

export async function freePort(): Promise<number> {
  const server = createServer();
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  server.close();
  await once(server, 'close');
  return port;
}
