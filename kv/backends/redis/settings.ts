/** The settings without which a Redis server could lose a write that it has acknowledged. */
import { redisError } from './error-messages.ts';

const CONFIG = {
  appendonly: 'yes',
  appendfsync: 'always',
  'no-appendfsync-on-rewrite': 'no',
  'maxmemory-policy': 'noeviction',
};
const INFO = { cluster_enabled: '0', role: 'master' };

/** Rejects with `redis_settings`. */
export async function checkSettings(address: string, send: (command: string[]) => Promise<unknown>): Promise<void> {
  const check = (option: string, expected: string, received = 'unknown'): void => {
    if (received !== expected) throw redisError('redis_unsafe_setting', { address, option, received, expected });
  };
  const info = String(await send(['INFO']));
  for (const [option, expected] of Object.entries(INFO))
    check(option, expected, new RegExp(`^${option}:(\\S*)`, 'm').exec(info)?.[1]);
  for (const [option, expected] of Object.entries(CONFIG))
    check(option, expected, ((await send(['CONFIG', 'GET', option])) as string[])[1]);
}
