/** The connections to one Redis server, and its last known status. After any error they are closed and opened again. */
import { QuorateError, type Env } from '../../../runtime/index.ts';
import { messageOf, plainText } from '../../../runtime/internal.ts';
import type { Config } from '../../paxos/messages.ts';
import type { Client } from './clients.ts';
import { redisError } from './error-messages.ts';
import { SCRIPTS, type ScriptName } from './scripts.ts';

/** A connection with commands in flight is closed after this time without any reply. */
export const SILENCE_MS = 3000;

export interface Status {
  readonly run: string;
  readonly claim: string;
  /** Empty if the server is not a member of any configuration. */
  readonly id: string;
  readonly syncedEpoch: number;
  readonly config: Config | null;
  /** False after a restart, because the server may have started from a backup. */
  readonly isTrusted: boolean;
  /** Whether the server has accepted a successor of its configuration. */
  readonly hasProposal: boolean;
}

export interface ServerContext {
  readonly env: Env;
  readonly namespace: string;
  createClient(address: string, onError: (error: unknown) => void): Client;
  /** A message on the namespace's channel. Null after subscribing, because earlier messages were missed. */
  onMessage(message: string | null): void;
  /** Called when a server that was available has failed. */
  onFailure(): void;
}

export class RedisServer {
  readonly address: string;
  /** Null while the server is unavailable. */
  status: Status | null = null;
  /** Why the server is unavailable. */
  failure: Error;
  readonly #context: ServerContext;
  /** The name of the hash and of the channel. */
  readonly #name: string;
  /** One client for commands, and one for the subscription. Empty while disconnected. */
  #clients: readonly Client[] = [];
  /** The reject function of each command in flight. */
  readonly #inFlight: Set<(error: Error) => void> = new Set();
  #progressAtMs = 0;
  #isPolling = false;

  constructor(address: string, context: ServerContext) {
    this.address = address;
    this.failure = redisError('redis_silent', { address });
    this.#context = context;
    this.#name = `quorate:${context.namespace}`;
  }

  get commandsInFlight(): number {
    return this.#inFlight.size;
  }

  /** Connects if necessary and updates `status`. It never rejects, and returns at once if a poll is in flight. */
  async poll(): Promise<void> {
    const { env } = this.#context;
    if (this.#inFlight.size > 0 && env.now() - this.#progressAtMs >= SILENCE_MS)
      this.#fail(redisError('redis_silent', { address: this.address }));
    if (this.#isPolling) return;
    this.#isPolling = true;
    try {
      const isNew = this.#clients.length === 0;
      if (isNew) await this.#connect();
      const random = Buffer.from(env.randomBytes(8)).toString('hex');
      const status = decodeStatus((await this.run('status', [random, isNew ? '1' : ''])) as string[]);
      if (this.#clients.length > 0) this.status = status;
      if (isNew) this.#context.onMessage(null);
    } catch (error) {
      this.#fail(error);
    }
    this.#isPolling = false;
  }

  /** Resolves to null if the script refuses. */
  run(script: ScriptName, args: readonly string[]): Promise<unknown> {
    const { sha, text } = SCRIPTS[script];
    const rest = ['1', this.#name, ...args];
    return this.#track((client) =>
      client.send(['EVALSHA', sha, ...rest]).catch((error: unknown) => {
        if (!messageOf(error).includes('NOSCRIPT')) throw error;
        return client.send(['EVAL', text, ...rest]);
      }),
    );
  }

  publish(message: string): void {
    this.#send(['PUBLISH', this.#name, message]).catch(() => undefined);
  }

  /**
   * Reserves a task for this instance, or with `isRenewal` extends the reservation. Reservations only save work: it is
   * safe if two instances do the same task.
   */
  async reserve(task: string, forMs: number, isRenewal = false): Promise<boolean> {
    const condition = isRenewal ? 'XX' : 'NX';
    return (await this.#send(['SET', `${this.#name}:$${task}`, '', condition, 'PX', String(forMs)])) !== null;
  }

  close(): void {
    this.status = null;
    this.#fail(redisError('redis_silent', { address: this.address }));
  }

  async #connect(): Promise<void> {
    const create = (): Client => {
      const client = this.#context.createClient(this.address, (error) => {
        if (this.#clients.includes(client)) this.#fail(error);
      });
      return client;
    };
    const subscriber = create();
    this.#clients = [create(), subscriber];
    await this.#track((client) => Promise.all([client.connect(), subscriber.connect()]));
    await checkSettings(this.address, (command) => this.#send(command));
    await this.#track(() => subscriber.subscribe(this.#name, (message) => this.#context.onMessage(message)));
  }

  #send(command: readonly string[]): Promise<unknown> {
    return this.#track((client) => client.send(command));
  }

  #track(start: (client: Client) => Promise<unknown>): Promise<unknown> {
    const { env } = this.#context;
    const [client] = this.#clients;
    if (client === undefined) return Promise.reject(this.failure);
    if (this.#inFlight.size === 0) this.#progressAtMs = env.now();
    return new Promise((resolve, reject) => {
      this.#inFlight.add(reject);
      const onReply = (reply: unknown): void => {
        if (this.#inFlight.delete(reject)) this.#progressAtMs = env.now();
        resolve(reply);
      };
      start(client).then(onReply, (error: unknown) => this.#inFlight.has(reject) && this.#fail(error));
    });
  }

  #fail(error: unknown): void {
    const { address, status } = this;
    const clients = this.#clients;
    // A refused connection to several IP addresses has a code, but no message.
    const why = plainText(messageOf(error) || String((error as { readonly code?: string }).code));
    this.failure = error instanceof QuorateError ? error : redisError('redis_failed', { address, why });
    this.status = null;
    this.#clients = [];
    for (const client of clients) client.close();
    for (const reject of this.#inFlight) reject(this.failure);
    this.#inFlight.clear();
    if (status !== null) this.#context.onFailure();
  }
}

function decodeStatus([run = '', claim = '', id = '', synced, config, trusted, proposal]: readonly string[]): Status {
  return {
    run,
    claim,
    id,
    syncedEpoch: Number(synced),
    config: config ? (JSON.parse(config) as Config) : null,
    isTrusted: trusted === '1',
    hasProposal: proposal === '1',
  };
}

/** Without these settings, a server could lose a write that it has acknowledged. */
const REQUIRED_CONFIG = {
  appendonly: 'yes',
  appendfsync: 'always',
  'no-appendfsync-on-rewrite': 'no',
  'maxmemory-policy': 'noeviction',
};
const REQUIRED_INFO = { cluster_enabled: '0', role: 'master' };

/** Rejects with `redis_settings`. */
async function checkSettings(address: string, send: (command: string[]) => Promise<unknown>): Promise<void> {
  const check = (option: string, expected: string, received = 'unknown'): void => {
    if (received !== expected) throw redisError('redis_unsafe_setting', { address, option, received, expected });
  };
  const info = String(await send(['INFO']));
  for (const [option, expected] of Object.entries(REQUIRED_INFO))
    check(option, expected, new RegExp(`^${option}:(\\S*)`, 'm').exec(info)?.[1]);
  for (const [option, expected] of Object.entries(REQUIRED_CONFIG))
    check(option, expected, ((await send(['CONFIG', 'GET', option])) as string[])[1]);
}
