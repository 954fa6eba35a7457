/** `storage: redis([...])`: the members of a bucket are Redis or Valkey servers, and nodes are their clients. */
import { BadArgumentError } from '../../../runtime/internal.ts';
import type { CallingClient, RedisClient } from './client.ts';

export class RedisStorage {
  /** Private: options are compared by how they look, and of a client something changes all the time. */
  readonly #clients: readonly RedisClient[];

  constructor(clients: readonly RedisClient[]) {
    this.#clients = clients;
  }

  get clients(): readonly RedisClient[] {
    return this.#clients;
  }
}

const SERVERS_MAX = 9;

/**
 * Keeps a bucket in independent Redis or Valkey servers, of which more than half must be there. Each is given by a
 * client of the application: one of `redis`, or one of `ioredis` with `autoResendUnfulfilledCommands: false`. All nodes
 * name the same servers, in any order.
 *
 * ```ts
 * await Bucket.startLink({ bucket: 'Orders', storage: redis(clients) });
 * ```
 *
 * The servers must keep what they answer: `appendonly yes`, `appendfsync always`, `maxmemory-policy noeviction`,
 * neither replicas nor a Redis Cluster. The start rejects with `redis_settings` when one does not. Only `until` can
 * end a key by itself there.
 *
 * @throws `badarg`
 */
export function redis(clients: readonly RedisClient[]): RedisStorage {
  if (!Array.isArray(clients) || clients.length % 2 === 0 || clients.length > SERVERS_MAX) {
    throw new BadArgumentError(`redis: it takes a list of 3, 5, 7 or ${SERVERS_MAX} clients, one of each server`);
  }
  for (const [i, client] of clients.entries()) checkClient(client as unknown, `client ${i + 1}`);
  return new RedisStorage([...clients]);
}

type Options = { readonly autoResendUnfulfilledCommands?: boolean; readonly keyPrefix?: unknown };

function checkClient(client: unknown, which: string): void {
  const { call, sendCommand, options } = (client ?? {}) as Partial<CallingClient> & {
    readonly sendCommand?: unknown;
    readonly options?: Options;
  };
  if (typeof call !== 'function' && typeof sendCommand !== 'function') {
    throw new BadArgumentError(`redis: ${which} is no client of redis or ioredis: it has neither sendCommand nor call`);
  }
  // installations that are to be apart would share their buckets
  if (typeof call !== 'function' && options?.keyPrefix) {
    throw new BadArgumentError(
      `redis: ${which} has a keyPrefix, which does not apply to what is sent here: take a client without, and put the prefix into the name of the bucket`,
    );
  }
  // a vote that is cast again after it was forgotten would count for something else
  if (typeof call === 'function' && options?.autoResendUnfulfilledCommands !== false) {
    throw new BadArgumentError(`redis: ${which} needs the option autoResendUnfulfilledCommands: false`);
  }
}
