/** Checks the settings of a server, and recognizes the errors that only a change of settings can end. */
import { QuorateError } from '../../../runtime/index.ts';
import { messageOf, plainText } from '../../../runtime/internal.ts';
import { redisError } from './error-messages.ts';

/** Without these settings, a server could lose a write that it has acknowledged. */
const REQUIRED_CONFIG = {
  appendonly: 'yes',
  appendfsync: 'always',
  'no-appendfsync-on-rewrite': 'no',
  'maxmemory-policy': 'noeviction',
};
const REQUIRED_INFO = { cluster_enabled: '0', role: 'master' };

/** The errors of a server or of TLS that a retry cannot overcome, each with its remedy. The first match counts. */
const REFUSALS: readonly (readonly [pattern: RegExp, remedy: string])[] = [
  [
    /(unknown command|permissions to run the) ['`]config/i,
    'Allow CONFIG GET, which shows whether the server syncs every write. If it is a managed service that cannot, use another mode',
  ],
  [/NOPERM|ACL failure|user executing the script/, 'Give the user the ACL from the Redis page of the manual'],
  [/\bREADONLY /, 'Make it an independent server with REPLICAOF NO ONE'],
  [/\bNOREPLICAS /, 'Set min-replicas-to-write to 0'],
  [/^DENIED/, 'Give the server a password'],
  [/\b(WRONGPASS|NOAUTH|AUTH)\b/, 'Check the user and the password in the URL'],
  [/DB index is out of range/, 'Check the number of the database in the URL'],
  [/in cluster mode/, 'Use independent servers instead of Redis Cluster'],
  [/certificate|altnames/, 'Check the host name and the certificate. For a private CA, set NODE_EXTRA_CA_CERTS'],
];

/** Rejects with `redis_settings`. */
export async function checkSettings(address: string, send: (command: string[]) => Promise<unknown>): Promise<void> {
  const info = String(await send(['INFO']));
  if (!info.includes('server_time_usec:')) throw redisError('redis_too_old', { address });
  for (const [option, expected] of Object.entries(REQUIRED_INFO)) {
    const [, received = 'unknown'] = new RegExp(`^${option}:(\\S*)`, 'm').exec(info) ?? [];
    if (received !== expected) throw redisError('redis_not_independent', { address, option, received });
  }
  for (const [option, expected] of Object.entries(REQUIRED_CONFIG)) {
    const [, received = 'unknown'] = (await send(['CONFIG', 'GET', option])) as string[];
    if (received !== expected) throw redisError('redis_unsafe_setting', { address, option, received, expected });
  }
}

/** Returns null unless the server has refused a write for lack of room. It still answers reads then. */
export function lackOfRoom(address: string, reply: string): Error | null {
  if (/\bOOM /.test(reply)) return redisError('redis_full', { address });
  return /\bMISCONF /.test(reply) ? redisError('redis_cannot_save', { address }) : null;
}

/** Describes what a connection has failed with. The code is `redis_settings` if retrying cannot help. */
export function failureOf(address: string, error: unknown): Error {
  if (error instanceof QuorateError) return error;
  // A refused connection to several IP addresses has a code, but no message.
  const why = plainText(messageOf(error) || String((error as { readonly code?: string }).code));
  const [, detail] = REFUSALS.find(([pattern]) => pattern.test(why)) ?? [];
  if (detail === undefined) return lackOfRoom(address, why) ?? redisError('redis_failed', { address, why });
  return redisError('redis_refused', { address, why: why.replace(/[.\s]+$/, ''), detail });
}
