/**
 * What a server must be set to, so that it forgets nothing that it has answered: looked at once for each of its runs.
 */
import { QuorateError } from '../../../runtime/index.ts';
import { plainText } from '../../../runtime/internal.ts';
import { malformed } from './texts.ts';

type Send = (command: string, ...args: string[]) => Promise<unknown>;

export function hasText(error: unknown, text: string): boolean {
  return error instanceof Error && error.message.includes(text);
}

/** A server whose settings would lose votes. `code` is `redis_settings`. */
export class RedisSettingsError extends QuorateError {
  constructor(setting: string, value: string, why: string) {
    super('redis_settings', `${setting} is ${plainText(value, 100)}: ${why}`);
    this.name = 'RedisSettingsError';
  }
}

function config(name: string, wanted: string, why: string): (send: Send) => Promise<void> {
  return async (send) => {
    const value = valueOf(await send('CONFIG', 'GET', name));
    if (value !== wanted)
      throw new RedisSettingsError(name, value === '' ? 'unknown' : value, `it must be ${wanted}, ${why}`);
  };
}

function info(section: string, name: string, wanted: string, why: string): (send: Send) => Promise<void> {
  return async (send) => {
    const value = new RegExp(`^${name}:(\\S*)`, 'm').exec(String(await send('INFO', section)))?.[1];
    if (value === undefined) throw malformed(`the answer of a Redis server to INFO ${section}, which lacks ${name},`);
    if (value !== wanted) throw new RedisSettingsError(name, value, `it must be ${wanted}, ${why}`);
  };
}

export const SETTINGS: readonly ((send: Send) => Promise<void>)[] = [
  config('appendonly', 'yes', 'or a restart loses what was decided'),
  config('appendfsync', 'always', 'or a loss of power loses what was decided last'),
  config('no-appendfsync-on-rewrite', 'no', 'or a loss of power loses what was decided last'),
  config('maxmemory-policy', 'noeviction', 'or what was decided is evicted when the memory is full'),
  info('cluster', 'cluster_enabled', '0', 'as agreement needs servers that know nothing of each other'),
  info('replication', 'role', 'master', 'as a replica has what its master had a moment ago'),
];

/** A list of name and value, or, with the newer protocol, a map or object. */
function valueOf(reply: unknown): string {
  if (typeof reply !== 'object' || reply === null) throw malformed('the answer of a Redis server to CONFIG GET');
  if (Array.isArray(reply)) return String(reply[1] ?? '');
  const values = reply instanceof Map ? [...reply.values()] : Object.values(reply);
  return String(values[0] ?? '');
}
