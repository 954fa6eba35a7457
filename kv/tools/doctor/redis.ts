/** Checks each Redis server as an instance would use it. It changes nothing. */
import { realEnv } from '../../../runtime/internal.ts';
import type { BackendHost } from '../../backends/backend.ts';
import { loadClient, type Client } from '../../backends/redis/clients.ts';
import { redisError } from '../../backends/redis/error-messages.ts';
import { checkSettings, failureOf } from '../../backends/redis/settings.ts';
import { ServerUrls } from '../../backends/redis/urls.ts';
import { within } from '../../waiting.ts';
import { checkClock, checkEncryption, error, ok, type Finding } from './finding.ts';

const ANSWER_MS = 5000;

export async function checkRedis(
  given: readonly string[],
  host: Pick<BackendHost, 'load' | 'namespace'>,
): Promise<Finding[]> {
  const [urls, createClient] = [new ServerUrls(given), await loadClient(host)];
  const runs = new Set<string>();
  const checks = urls.addresses.map(async (address) => {
    const client = createClient(urls.withCredentials(address).href, () => undefined);
    try {
      const findings = await within(checkServer(client, address, host.namespace, runs), realEnv, ANSWER_MS);
      if (findings === null) throw redisError('redis_silent', { address });
      return findings;
    } catch (cause) {
      const { code, message } = failureOf(address, cause) as NodeJS.ErrnoException;
      if (code === 'redis_settings') return error('persistence', message);
      return error('reachability', `${message} Check the server, its address and the firewall.`);
    } finally {
      client.close();
    }
  });
  return (await Promise.all(checks)).flat();
}

async function checkServer(client: Client, address: string, namespace: string, runs: Set<string>): Promise<Finding[]> {
  await client.connect();
  await checkSettings(address, (command) => client.send(command));
  const name = `quorate:${namespace}`;
  const script = "redis.call('HLEN', KEYS[1]) redis.call('ZCARD', KEYS[2]) return redis.call('INFO', 'server')";
  const info = String(await client.send(['EVAL', script, '2', name, `${name}:$index`]));
  const clock = checkClock(address, Number(/server_time_usec:(\d+)/.exec(info)?.[1]) / 1000 - realEnv.systemTime());
  await client.subscribe(name, () => undefined);
  const run = /run_id:(\w+)/.exec(info)?.[1] ?? address;
  if (runs.has(run)) throw redisError('redis_duplicate', { address });
  runs.add(run);
  const { hostname, protocol } = new URL(address);
  return [
    ok('persistence', `${address} syncs every write, and evicts nothing.`),
    ok('rights', `The user may run scripts and subscribe on ${address}.`),
    checkEncryption(address, hostname, protocol === 'rediss:', 'use a rediss:// URL'),
    clock,
  ];
}
