/** Checks each Redis server as an instance would use it. It changes nothing. */
import { realEnv } from '../../../runtime/internal.ts';
import type { BackendHost } from '../../backends/backend.ts';
import { loadClient, type Client } from '../../backends/redis/clients.ts';
import { redisError } from '../../backends/redis/error-messages.ts';
import { checkSettings, failureOf } from '../../backends/redis/settings.ts';
import { ServerUrls } from '../../backends/redis/urls.ts';
import { within } from '../../waiting.ts';
import { checkClock, checkEncryption, error, ok, warning, type Finding } from './finding.ts';

const ANSWER_MS = 5000;
const MEMORY_SHARE_MAX = 0.9;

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
  const script = "redis.call('HLEN', KEYS[1]) redis.call('ZCARD', KEYS[2]) return redis.call('INFO')";
  const info = String(await client.send(['EVAL', script, '2', name, `${name}:$index`]));
  const clock = checkClock(address, Number(/server_time_usec:(\d+)/.exec(info)?.[1]) / 1000 - realEnv.systemTime());
  await client.subscribe(name, () => undefined);
  const run = /run_id:(\w+)/.exec(info)?.[1] ?? address;
  if (runs.has(run)) throw redisError('redis_duplicate', { address });
  runs.add(run);
  const { hostname, protocol } = new URL(address);
  return [
    /^(?:rdb_last_bgsave|aof_last_write)_status:err/m.test(info)
      ? error('persistence', redisError('redis_cannot_save', { address }).message)
      : ok('persistence', `${address} syncs every write, and evicts nothing.`),
    checkMemory(address, info),
    ok('rights', `The user may run scripts and subscribe on ${address}.`),
    checkEncryption(address, hostname, protocol === 'rediss:', 'use a rediss:// URL'),
    clock,
  ];
}

function checkMemory(address: string, info: string): Finding {
  const bytesOf = (field: string): number => Number(new RegExp(`^${field}:(\\d+)`, 'm').exec(info)?.[1] ?? 0);
  const limit = bytesOf('maxmemory');
  if (limit === 0) return ok('memory', `${address} has no memory limit.`);
  const share = (bytesOf('used_memory') - bytesOf('mem_not_counted_for_evict')) / limit;
  if (share >= 1) return error('memory', redisError('redis_full', { address }).message);
  const usage = `${address} uses ${Math.floor(100 * share)}% of maxmemory`;
  if (share < MEMORY_SHARE_MAX) return ok('memory', `${usage}.`);
  return warning('memory', `${usage}, and refuses writes at the limit. Delete keys, or raise maxmemory.`);
}
