/** The `Backend` of Redis mode. Independent Redis or Valkey servers are the acceptors, and each instance proposes. */
import type { Env, Self } from '../../../runtime/index.ts';
import { renderError, sleep } from '../../../runtime/internal.ts';
import { sized } from '../../bucket/admission.ts';
import { StoreError } from '../../errors.ts';
import { TIMEOUT_MS_DEFAULT } from '../../bucket/operations/kv-options.ts';
import type { Done } from '../../bucket/operations/results.ts';
import {
  createChange,
  createCollect,
  createRead,
  type Operation,
  type OperationSettings,
} from '../../paxos/operation.ts';
import type { KeyRange } from '../../order.ts';
import type { Selector } from '../../selector.ts';
import type { Archive, Backend } from '../backend.ts';
import { changeOfCell, readPage, stateOfCell, type Applied } from '../cells.ts';
import {
  MISSING,
  swapAsChange,
  type BackendOptions,
  type HintListener,
  type Page,
  type PageOptions,
  type RegisterChange,
  type RegisterKey,
  type RegisterState,
  type Swapped,
} from '../registers.ts';
import { topicOf, type Topic } from '../subscriptions.ts';
import type { RedisAcceptor } from './acceptor.ts';
import { redisArchive } from './archive.ts';
import { pageQuorum, type KeyPage } from './key-index.ts';
import { loadClient, type CreateClient } from './clients.ts';
import { REDIS_ERRORS, redisError } from './error-messages.ts';
import { GarbageCollector } from './garbage.ts';
import { Hints } from './hints.ts';
import { Membership, type RedisHost } from './membership.ts';
import { Progress } from './progress.ts';
import { RedisProposer } from './proposer.ts';
import { ServerPool } from './server-pool.ts';
import { ServerUrls } from './urls.ts';

const RETRY_MS = 50;

/**
 * Resolves even if servers are down. Rejects with `badarg`, `module_not_found` and `redis_settings`. `self` is the
 * process that owns the backend, and exits if the proposer has an internal error.
 */
export async function openRedis(urls: readonly string[], host: RedisHost, self: Self): Promise<RedisBackend> {
  const backend = new RedisBackend(new ServerUrls(urls), await loadClient(host), host, self);
  try {
    await backend.start();
  } catch (error) {
    backend.close();
    throw error;
  }
  return backend;
}

export class RedisBackend implements Backend {
  readonly archive: Archive;
  readonly #env: Env;
  readonly #urls: ServerUrls;
  readonly #hints: Hints;
  readonly #proposer: RedisProposer;
  readonly #membership: Membership;
  readonly #garbage: GarbageCollector;
  #isClosed = false;

  constructor(urls: ServerUrls, createClient: CreateClient, host: RedisHost, self: Self) {
    const { env, namespace, inbox } = host;
    this.#env = env;
    this.#urls = urls;
    this.#hints = new Hints(env, {
      cluster: () => this.#cluster,
      publish: (message) => this.#voters()[0]?.server.publish(message),
    });
    const pool = new ServerPool({
      env,
      namespace,
      progress: new Progress(),
      onRollback: (address) => this.#membership.onRollback([address]),
      createClient: (address, onError) => createClient(urls.withCredentials(address).href, onError),
      onMessage: (message) => this.#hints.receive(message),
      inbox: inbox && {
        node: inbox.node,
        receive: (message) => message.startsWith(this.#cluster) && inbox.receive(message.slice(this.#cluster.length)),
      },
      onFailure: () => {
        this.#membership.updateView();
        this.#membership.pollSoon();
      },
    });
    this.#proposer = new RedisProposer(env, self, pool, () => this.#membership.pollSoon());
    this.#membership = new Membership(host, pool, urls.addresses, this.#proposer);
    this.archive = redisArchive(env, this.#membership);
    this.#garbage = new GarbageCollector(env, {
      acceptors: () => (this.#membership.voters.length === this.servers.length ? this.#membership.voters : []),
      purge: (key) => this.#proposer.run(createCollect(key, { deadlineMs: env.now() + TIMEOUT_MS_DEFAULT })),
    });
  }

  get outage(): string | null {
    return this.#membership.outage ?? this.#membership.writeOutage;
  }

  get refusal(): Error | null {
    return this.#membership.refusal;
  }

  /** The addresses of the current servers. Empty until one of them has answered. */
  get servers(): string[] {
    return this.#membership.config?.members.map(({ name }) => name) ?? [];
  }

  /** All databases of a server share their channels, so each message begins with the id of its store. */
  get #cluster(): string {
    return this.#membership.config?.cluster ?? '';
  }

  /** The median of the voters' clocks, so that one wrong clock changes nothing. */
  systemTime(): number {
    const bases = this.#membership.voters.map(({ server }) => server.clockBaseMs).sort((a, b) => a - b);
    const median = bases[(bases.length - 1) >> 1];
    return median === undefined ? this.#env.systemTime() : median + this.#env.now();
  }

  start(): Promise<void> {
    return this.#membership.start();
  }

  close(): void {
    this.#isClosed = true;
    this.#garbage.close();
    this.#proposer.close();
    this.#membership.close();
  }

  async read(key: RegisterKey, options: BackendOptions = {}): Promise<RegisterState> {
    const done = await this.#run((settings) => createRead(key, settings), options);
    return done.kind === 'ok' ? stateOfCell(done.cell) : MISSING;
  }

  swap(key: RegisterKey, version: number, bytes: string | null, options?: BackendOptions): Promise<Swapped> {
    return this.change(key, swapAsChange(version, bytes), options);
  }

  async change(key: RegisterKey, change: RegisterChange, options: BackendOptions = {}): Promise<Swapped> {
    const done = await this.#run((settings) => createChange(key, changeOfCell(change), settings), options);
    const applied = done.result as Applied;
    if ('error' in applied) throw applied.error;
    this.#garbage.onChanged(key, !applied.isWritten && applied.current.bytes === null);
    // If the key was overwritten before the reply, the newer write has its own hint.
    if (applied.isWritten && done.kind === 'ok' && done.cell !== null) this.#hints.announce(key, done.cell);
    return applied;
  }

  skipVersions(count: number): void {
    this.#proposer.skipRounds(count);
  }

  async page(range: KeyRange, limit: number, options: PageOptions = {}): Promise<Page> {
    return readPage(this, await this.#listKeys(range, limit, options), range, options);
  }

  onChange(selector: Selector, listener: HintListener): () => void {
    return this.onTopic(topicOf(selector), listener);
  }

  onTopic(topic: Topic, listener: HintListener): () => void {
    return this.#hints.subscriptions.add(topic, listener);
  }

  post(node: string, datagram: string): void {
    this.#voters()[0]?.server.publish(this.#cluster + datagram, node);
  }

  /** Resolves when the server has the data and votes. Rejects with `badarg`, `redis_settings` and `timeout`. */
  async addServer(url: string, timeoutMs: number): Promise<void> {
    return this.#membership.resize({ kind: 'add', address: this.#urls.addressIn(url, true) }, timeoutMs);
  }

  /** Resolves when the server can be shut down. Rejects with `badarg` and `timeout`. */
  async removeServer(url: string, timeoutMs: number): Promise<void> {
    const [address, known] = [this.#urls.addressIn(url, false), this.servers];
    if (!known.includes(address)) throw redisError('redis_not_a_member', { address, known });
    return this.#membership.resize({ kind: 'remove', address }, timeoutMs);
  }

  /** Returns the voters with the least busy first, so that an unresponsive server comes last. */
  #voters(): RedisAcceptor[] {
    return this.#membership.voters.toSorted((a, b) => a.server.commandsInFlight - b.server.commandsInFlight);
  }

  /**
   * Runs an operation, and repeats it until its timeout, because the proposer refuses it at once while there is no
   * quorum.
   */
  async #run(create: (settings: OperationSettings) => Operation, options: BackendOptions): Promise<Done> {
    const { timeoutMs = TIMEOUT_MS_DEFAULT, isUrgent, bytes = 0 } = options;
    const deadlineMs = this.#env.now() + timeoutMs;
    this.#membership.use();
    for (;;) {
      const settled = await this.#proposer.run(sized(create({ deadlineMs, isUrgent }), bytes));
      if (settled.kind === 'ok' || settled.kind === 'applied') return settled;
      if (settled.kind === 'unknown' || settled.kind === 'lost') {
        const { code, message, details } = renderError(REDIS_ERRORS, 'redis_unknown_outcome', {
          detail: this.outage ?? '',
        });
        throw new StoreError(code, 'unknown', message.trim(), { details });
      }
      await this.#pause(deadlineMs);
    }
  }

  async #listKeys(range: KeyRange, limit: number, options: PageOptions): Promise<KeyPage> {
    const { timeoutMs = TIMEOUT_MS_DEFAULT } = options;
    this.#membership.use();
    for (const deadlineMs = this.#env.now() + timeoutMs; ; await this.#pause(deadlineMs)) {
      const { config, outage } = this.#membership;
      if (config === null || outage !== null) continue;
      const page = await pageQuorum(config, this.#voters(), range, limit, options.isReverse).catch(() => null);
      if (page !== null) return page;
    }
  }

  /** Waits before a retry. Rejects with `no_quorum` if no time is left. */
  async #pause(deadlineMs: number): Promise<void> {
    const isOver = (): boolean => this.#isClosed || this.#env.now() >= deadlineMs;
    if (!isOver()) await sleep(this.#env, Math.min(RETRY_MS, deadlineMs - this.#env.now()));
    if (!isOver()) return;
    const { code, message, details } = renderError(REDIS_ERRORS, 'redis_not_applied', { detail: this.outage ?? '' });
    throw new StoreError(code, 'not-applied', message.trim(), { details });
  }
}
