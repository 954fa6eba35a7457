/**
 * Connections through the application's `redis` or `ioredis` package. They never reconnect or resend: a vote that is
 * delivered twice could apply a change that was reported as refused.
 */
import { hasCode } from '../../../runtime/index.ts';
import type { BackendHost } from '../backend.ts';
import { redisError } from './error-messages.ts';

export interface Client {
  connect(): Promise<unknown>;
  send(command: readonly string[]): Promise<unknown>;
  subscribe(channel: string, listener: (message: string) => void): Promise<unknown>;
  close(): void;
}

/** `onError` is called when the connection fails. */
export type CreateClient = (url: string, onError: (error: unknown) => void) => Client;

type CreateNodeRedis = (options: object) => Pick<Client, 'connect' | 'subscribe'> & {
  readonly isOpen: boolean;
  on(event: string, listener: (error: unknown) => void): unknown;
  sendCommand(command: readonly string[]): Promise<unknown>;
  disconnect(): Promise<void>;
};

type IoRedis = new (
  url: string,
  options: object,
) => Pick<Client, 'connect'> & {
  on(event: string, listener: (first: unknown, second: string) => void): unknown;
  call(...command: readonly string[]): Promise<unknown>;
  subscribe(channel: string): Promise<unknown>;
  disconnect(): void;
};

/** Rejects with `module_not_found`. */
export async function loadClient(host: Pick<BackendHost, 'load'>): Promise<CreateClient> {
  const load = (name: string, exported: string): Promise<unknown> =>
    host
      .load(name, exported)
      .catch((error: unknown) => (hasCode(error, 'module_not_found') ? null : Promise.reject(error)));
  const redis = await load('redis', 'createClient');
  if (redis !== null) return (url, onError) => createNodeRedis(redis as CreateNodeRedis, url, onError);
  const ioredis = await load('ioredis', 'default');
  if (ioredis !== null) return (url, onError) => createIoRedis(ioredis as IoRedis, url, onError);
  throw redisError('redis_client_missing', {});
}

function createNodeRedis(createClient: CreateNodeRedis, url: string, onError: (error: unknown) => void): Client {
  // `disconnect` does not reach a socket that is still connecting, but the signal does.
  const closing = new AbortController();
  const socket = { reconnectStrategy: false, signal: closing.signal };
  const client = createClient({ url, RESP: 2, disableOfflineQueue: true, socket });
  client.on('error', onError);
  return {
    connect: () => client.connect(),
    send: (command) => client.sendCommand(command),
    subscribe: (channel, listener) => client.subscribe(channel, listener),
    close() {
      if (client.isOpen) client.disconnect().catch(() => undefined);
      closing.abort();
    },
  };
}

function createIoRedis(Redis: IoRedis, url: string, onError: (error: unknown) => void): Client {
  const options = { protocol: 2, lazyConnect: true, enableOfflineQueue: false, retryStrategy: null };
  const client = new Redis(url, { ...options, family: 0, disconnectTimeout: 0 });
  client.on('error', onError);
  client.on('end', () => onError('the connection was closed'));
  return {
    connect: () => client.connect(),
    send: (command) => client.call(...command),
    subscribe(channel, listener) {
      client.on('message', (from, message) => from === channel && listener(message));
      return client.subscribe(channel);
    },
    close: () => client.disconnect(),
  };
}
