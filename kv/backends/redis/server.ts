/**
 * The connections to one Redis server, and its last known status. They are closed and opened again after any error
 * but a lack of room.
 */
import { hasCode, type Env } from '../../../runtime/index.ts';
import { messageOf } from '../../../runtime/internal.ts';
import type { Inbox } from '../backend.ts';
import { Backoff } from '../backoff.ts';
import type { Client } from './clients.ts';
import { redisError } from './error-messages.ts';
import type { Progress } from './progress.ts';
import { SCRIPTS, type ScriptName } from './scripts.ts';
import { checkSettings, failureOf, lackOfRoom } from './settings.ts';
import { decodeStatus, type Status } from './status.ts';

/** A connection with commands in flight is closed after this time without any reply. */
export const SILENCE_MS = 3000;

export interface ServerContext {
  readonly env: Env;
  readonly namespace: string;
  readonly progress: Progress;
  createClient(address: string, onError: (error: unknown) => void): Client;
  /** A message on the namespace's channel. Null after subscribing, because earlier messages were missed. */
  onMessage(message: string | null): void;
  /** Receives the messages on the channel of this node. */
  readonly inbox: Inbox | undefined;
  /** Called when a server that was available has failed, or has begun to refuse writes. */
  onFailure(): void;
  /** Called when a server has continued from older data than it had, before it gets any further request. */
  onRollback(address: string): void;
}

export class RedisServer {
  readonly address: string;
  /** Null while the server is unavailable. */
  status: Status | null = null;
  /** The server's clock minus `env.now()`, as of the last status. */
  clockBaseMs = 0;
  /** Why the server is unavailable. */
  failure: Error;
  readonly #context: ServerContext;
  /** The name of the hash and of the channel. */
  readonly #name: string;
  /** One client for commands, and one for the subscription. Empty while disconnected. */
  #clients: readonly Client[] = [];
  /** The reject function of each command in flight. */
  readonly #inFlight: Set<(error: Error) => void> = new Set();
  readonly #backoff: Backoff;
  #progressAtMs = 0;
  #isPolling = false;

  constructor(address: string, context: ServerContext) {
    this.address = address;
    this.failure = redisError('redis_silent', { address });
    this.#context = context;
    this.#backoff = new Backoff(context.env);
    this.#name = `quorate:${context.namespace}`;
  }

  get commandsInFlight(): number {
    return this.#inFlight.size;
  }

  /** Why the server has recently refused a write or a connection, or null. */
  get refusal(): Error | null {
    return this.#backoff.reason;
  }

  /** Returns the error if the reply says that the server has no room, and otherwise null. */
  noteLackOfRoom(reply: string): Error | null {
    const error = lackOfRoom(this.address, reply);
    if (error === null) return null;
    const isNew = this.refusal === null;
    this.#backoff.onRefused(error);
    if (isNew) this.#context.onFailure();
    return error;
  }

  /** Connects if necessary and updates `status`. It never rejects, and returns at once if a poll is in flight. */
  async poll(): Promise<void> {
    const { env, progress } = this.#context;
    const { address } = this;
    if (this.#inFlight.size > 0 && env.now() - this.#progressAtMs >= SILENCE_MS)
      this.#fail(redisError('redis_silent', { address }));
    if (this.#isPolling || (this.#clients.length === 0 && this.#backoff.waitMs > 0)) return;
    this.#isPolling = true;
    try {
      const isNew = this.#clients.length === 0;
      if (isNew) await this.#connect();
      const random = Buffer.from(env.randomBytes(8)).toString('hex');
      const reply = await this.#evaluate('status', [random, isNew ? '1' : '', progress.expectedOf(address)]);
      if (reply === null) throw redisError('redis_newer_format', { address });
      const status = decodeStatus(reply as string[]);
      this.clockBaseMs = status.systemMs - env.now();
      if (progress.onStatus(address, status)) this.#context.onRollback(address);
      if (this.#clients.length > 0) this.status = status;
      this.noteLackOfRoom(status.refusal);
      if (isNew) this.#context.onMessage(null);
    } catch (error) {
      this.#fail(error);
    }
    this.#isPolling = false;
  }

  /** Resolves to null if the script refuses. A new connection is not used before the status has been checked. */
  run(script: ScriptName, args: readonly string[]): Promise<unknown> {
    return this.status === null ? Promise.reject(this.failure) : this.#evaluate(script, args);
  }

  #evaluate(script: ScriptName, args: readonly string[]): Promise<unknown> {
    const { sha, text } = SCRIPTS[script];
    const rest = ['3', this.#name, `${this.#name}:$index`, `${this.#name}:$snapshot`, ...args];
    return this.#track((client) =>
      client.send(['EVALSHA', sha, ...rest]).catch((error: unknown) => {
        if (!messageOf(error).includes('NOSCRIPT')) throw error;
        return client.send(['EVAL', text, ...rest]);
      }),
    );
  }

  /** Publishes to all instances, or to the inbox of one node. */
  publish(message: string, node?: string): void {
    this.#send(['PUBLISH', this.#channelOf(node), message]).catch(() => undefined);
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
    const { inbox } = this.#context;
    if (inbox !== undefined)
      await this.#track(() => subscriber.subscribe(this.#channelOf(inbox.node), (message) => inbox.receive(message)));
  }

  #channelOf(node: string | undefined): string {
    return node === undefined ? this.#name : `${this.#name}:$inbox:${node}`;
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
      start(client).then(onReply, (error: unknown) => {
        if (!this.#inFlight.has(reject)) return;
        const refusal = this.noteLackOfRoom(messageOf(error));
        if (refusal === null) return this.#fail(error);
        this.#inFlight.delete(reject);
        this.#progressAtMs = env.now();
        reject(refusal);
      });
    });
  }

  #fail(error: unknown): void {
    const { address, status } = this;
    const clients = this.#clients;
    this.failure = failureOf(address, error);
    if (clients.length > 0 && hasCode(this.failure, 'redis_settings')) this.#backoff.onRefused(this.failure);
    this.status = null;
    this.#clients = [];
    for (const client of clients) client.close();
    for (const reject of this.#inFlight) reject(this.failure);
    this.#inFlight.clear();
    if (status !== null) this.#context.onFailure();
  }
}
