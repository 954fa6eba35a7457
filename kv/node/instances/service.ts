/**
 * The cluster service of a node in Postgres or Redis mode. It owns the connections to the backend, and reports the
 * node's status as the membership service does in Paxos mode. These nodes have no votes, so they need no membership.
 *
 * Invariants:
 *
 * - Every operation on a key is one change of one register, and an expired key is erased before it is reported as
 *   missing (keys.ts).
 * - After the backend has lost data, the node ends all of its holds and takes no lease for `leaseMs`.
 * - After the server has changed, no lock is granted while a forgotten holder may still run (grants.ts).
 * - The node links only to instances that use the same live store (links.ts).
 */
import { Exit, isDown, isPid, type Atom } from '../../../runtime/index.ts';
import {
  innerOf,
  logChannel,
  LogLimit,
  logLine,
  nameAtom,
  onAbort,
  plainText,
  toPlainError,
  tuple2,
  type EventOf,
  type Scheduler,
} from '../../../runtime/internal.ts';
import {
  Next,
  type CallResult,
  type CastResult,
  type From,
  type InitResult,
  type RequestOf,
} from '../../../supervisors/index.ts';
import { replyTo } from '../../../supervisors/server/call.ts';
import type { Archive, Backend, BackendHost } from '../../backends/backend.ts';
import type { ServerChange } from '../../backends/postgres/exchange.ts';
import { connectToPostgres } from '../../backends/postgres/connection.ts';
import { PostgresBackend } from '../../backends/postgres/postgres.ts';
import { renderInsert } from '../../backends/postgres/insert.ts';
import { rangeOfBucket } from '../../backends/buckets/names.ts';
import { rangeOf, type Page } from '../../backends/registers.ts';
import { LEASES, leaseTimes } from '../../coordination/leases/lease.ts';
import type { KeyRange } from '../../order.ts';
import type { PostgresSettings } from '../../backends/postgres/settings.ts';
import { openRedis, type RedisBackend } from '../../backends/redis/backend.ts';
import { proposerStarts } from '../../bucket/external.ts';
import { OPERATION_MS } from '../../coordination/lock-server/client.ts';
import { LOCK_BUCKET, LOCK_SERVER } from '../../coordination/lock-server/messages.ts';
import { asStoreError } from '../../errors.ts';
import { isClusterCall, isClusterCast, type ClusterCall, type ClusterCast } from '../../membership/calls.ts';
import { refusal } from '../../membership/error-messages.ts';
import {
  CLUSTER_LOG,
  describeConditions,
  type ClusterLogEvent,
  type Condition,
} from '../../membership/log-messages.ts';
import type { ClusterRequest, RequestAnswer } from '../../membership/state.ts';
import type { ClusterStatus } from '../../membership/status.ts';
import { Subscribers } from '../../membership/subscribers.ts';
import { proposerName } from '../../bucket/names.ts';
import { within } from '../../waiting.ts';
import type { Shape } from '../../servers/shape.ts';
import { reportStartStep } from '../../servers/casts.ts';
import { StoreServer } from '../../servers/store-server.ts';
import { externalError } from '../../backends/buckets/error-messages.ts';
import { Grants } from './grants.ts';
import { Links, type LinkSettings } from './links.ts';
import { EXTERNAL_LOG, type ExternalLogFields } from './log-messages.ts';
import { ExternalProposerServer } from '../../backends/buckets/proposer-server.ts';
import { isRedisCall, type RedisCall } from './redis-servers.ts';
import { ExternalStore, externalStores } from './store.ts';

export type BackendSettings =
  | { readonly kind: 'postgres'; readonly settings: PostgresSettings }
  | { readonly kind: 'redis'; readonly urls: readonly string[] };

export interface ExternalOptions extends LinkSettings {
  readonly backend: BackendSettings;
  readonly namespace: string;
  /** See `BackendHost`. */
  readonly mustExist?: boolean;
}

export interface ExternalArgs {
  readonly external: ExternalOptions;
  readonly leaseMs: number;
  /** The buckets that are started together with the service. */
  readonly buckets: readonly string[];
}

type ServiceCall = ClusterCall | RedisCall;

const TICK: Atom = nameAtom('$tick');
const TICK_MS = 1000;
const DELETED_AT_ONCE = 500;

const isAnyDown = isDown();

export class ExternalService extends StoreServer<null, ServiceCall, ClusterCast, ExternalArgs> {
  protected override readonly callShape: Shape = (call) => isClusterCall(call) || isRedisCall(call);
  protected override readonly castShape: Shape = isClusterCast;
  #args!: ExternalArgs;
  #at!: Scheduler;
  #subscribers!: Subscribers;
  #logLimit!: LogLimit;
  #backend!: Backend;
  #archive!: Archive;
  #grants!: Grants;
  #links!: Links;
  /** Aborts when the backend reports a failure that retrying cannot overcome. */
  readonly #refused = new AbortController();
  /** Null until the backend has answered for the first time. */
  #store: ExternalStore | null = null;
  #isOutageLogged = false;

  protected override async begin(args: ExternalArgs): Promise<InitResult<null>> {
    const { self } = this;
    const at = (this.#at = innerOf(self).scheduler);
    this.#args = args;
    this.#subscribers = new Subscribers(self);
    this.#logLimit = new LogLimit(() => at.env.now());
    reportStartStep(at, args.external.backend.kind);
    try {
      const backend = (this.#backend = await this.#open());
      if (self.signal.aborted) backend.close();
      else onAbort(self.signal, () => backend.close());
      this.#grants = new Grants(backend, at.env, args.leaseMs, self.signal);
      this.#links = new Links(self, backend, args.external);
      await this.#join();
    } catch (error) {
      return Next.fail(tuple2(Exit.shutdown, error));
    }
    const store = (this.#store = new ExternalStore(self, this.#grants.backend, this.#archive, this.#links));
    externalStores.set(at, store);
    proposerStarts.set(at, (shared, supervisor) =>
      ExternalProposerServer.startLink(
        { shared, store, holdsRegisters: shared.bucket === LOCK_BUCKET },
        { self: supervisor, name: proposerName(shared.bucket) },
      ),
    );
    onAbort(self.signal, () => externalStores.delete(at) && proposerStarts.delete(at));
    self.sendAfter(TICK_MS, self.pid, TICK);
    return Next.ok(null);
  }

  protected override onCall(call: RequestOf<ServiceCall>, from: From): CallResult<null, ServiceCall['reply']> {
    const { self } = this;
    if (call.kind === 'transfer' || call.kind === 'snapshot') return Next.reply(null, null);
    if (call.kind === 'request' || 'url' in call) {
      const answer = call.kind === 'request' ? this.#serve(call.request) : this.#changeRedisServers(call);
      void answer.catch(toPlainError).then((reply) => self.signal.aborted || replyTo(self, from, reply));
      return Next.noreply(null);
    }
    const status = this.#status();
    if (call.kind === 'watchCluster') this.#subscribers.add(call.pid, null, status);
    return Next.reply(status, null);
  }

  protected override onCast(cast: ClusterCast): CastResult<null> {
    if (cast.kind === 'trouble' && this.#logLimit.admits(cast.text))
      this.#log({ code: cast.code, detail: plainText(cast.text) });
    return Next.noreply(null);
  }

  override handleInfo(message: unknown): CastResult<null> {
    if (isAnyDown(message) && isPid(message.object)) this.#subscribers.onDown(message.object);
    if (message !== TICK) return Next.noreply(null);
    this.#store?.instances.forgetSilent();
    this.#publish();
    this.self.sendAfter(TICK_MS, this.self.pid, TICK);
    return Next.noreply(null);
  }

  async #open(): Promise<Backend> {
    const { backend, namespace, mustExist } = this.#args.external;
    const host: BackendHost = {
      env: this.#at.env,
      namespace,
      mustExist,
      inbox: { node: this.self.node, receive: (datagram) => this.#store && this.#links.relay?.receive(datagram) },
      load: (name, exported = 'default') => this.#at.spawner.loadExport(name, exported, 'startQuorate'),
      onOutageChange: () => this.#onOutageChange(),
      onDataLost: () => this.#onDataLost(),
      warn: (detail) => this.#log({ code: 'backend_degraded', detail }),
    };
    const onProgress = (): void => reportStartStep(this.#at, backend.kind);
    switch (backend.kind) {
      case 'postgres': {
        let insertStatement = '';
        const onSchema = (schema: string, archive: Archive): void => {
          this.#archive = archive;
          insertStatement = renderInsert(schema, namespace);
          this.#logExternal({ code: 'postgres_schema', schema });
        };
        const connect = await connectToPostgres(backend.settings, {
          ...host,
          signal: this.self.signal,
          onSchema,
          onProgress,
        });
        const renewals = { range: rangeOf(LEASES), everyMs: leaseTimes(this.#args.leaseMs).renewMs };
        return new PostgresBackend(connect, {
          ...host,
          renewals,
          insertStatement,
          onServerChange: (change) => this.#onServerChange(change),
        });
      }
      case 'redis': {
        const onRecovery = (ms: number): void =>
          this.#onServerChange({ epoch: 0, sinceChangeMs: ms, sinceRecoveryMs: ms });
        const redis = await openRedis(backend.urls, { ...host, onRecovery, onStartProgress: onProgress }, this.self);
        this.#archive = redis.archive;
        return redis;
      }
    }
  }

  async #join(): Promise<void> {
    try {
      await within(this.#links.join(), this.#at.env, Infinity, this.#refused.signal);
    } catch (cause) {
      const { refusal: error, outage } = this.#backend;
      const fields = { backend: this.#args.external.backend.kind, timeoutMs: OPERATION_MS };
      const why = outage ?? asStoreError(cause).message;
      throw error ?? externalError('backend_unreachable', { ...fields, why: why.replace(/\.$/, '') }, cause);
    }
  }

  #onServerChange(change: ServerChange): void {
    this.#grants.delay(change);
    if (this.#store !== null) this.#links.answer();
    const waitMs = Math.round(this.#args.leaseMs - change.sinceRecoveryMs);
    if (waitMs > 0) this.#logExternal({ code: 'backend_recovered', waitMs });
  }

  #onOutageChange(): void {
    if (this.#store === null && this.#backend.refusal) return this.#refused.abort();
    const [condition] = this.#conditions();
    if (condition === undefined && this.#isOutageLogged)
      this.#log({ code: 'backend_available', backend: this.#args.external.backend.kind });
    if (condition !== undefined && !this.#isOutageLogged) this.#log(condition);
    this.#isOutageLogged = condition !== undefined;
    this.#publish();
  }

  /**
   * Restarts the lock server, which ends all holds and drops its cached state. The backend may have lost a lock whose
   * holder has not noticed yet, so the next server waits until that holder's lease would have expired.
   */
  #onDataLost(): void {
    const { self } = this;
    const { external, leaseMs } = this.#args;
    if (self.signal.aborted || this.#store === null) return;
    this.#store.leasesFromMs = this.#at.env.now() + leaseMs;
    const server = self.whereis(LOCK_SERVER);
    if (server !== undefined) self.exit(server, Exit.shutdown);
    this.#log({ code: 'backend_data_lost', backend: external.backend.kind, leaseMs });
    for (const bucket of this.#store.buckets) this.#subscribers.publish({ kind: 'dataLost', bucket });
    void this.#rejoin();
  }

  /** The data may now be a copy of another store. */
  async #rejoin(): Promise<void> {
    while (!this.self.signal.aborted && (await this.#links.join().catch(asStoreError)) !== undefined);
  }

  async #serve(request: ClusterRequest): Promise<RequestAnswer> {
    if (request.kind === 'leave') return null;
    if (request.kind !== 'destroyBucket') return refusal('no_voters', { backend: this.#args.external.backend.kind });
    const { bucket } = request;
    if (this.#store?.buckets.has(bucket) === true)
      return refusal('bucket_running', { bucket, nodes: [this.self.node] });
    for (let rest: KeyRange | null = rangeOfBucket(bucket); rest !== null;) {
      const page: Page = await this.#backend.page(rest, DELETED_AT_ONCE, { valueBytes: 0 });
      await Promise.all(page.registers.map(({ key, version }) => this.#backend.swap(key, version, null)));
      rest = page.rest;
    }
    return null;
  }

  async #changeRedisServers({ kind, url, timeoutMs }: RequestOf<RedisCall>): Promise<string[]> {
    // The caller has checked the mode.
    const backend = this.#backend as RedisBackend;
    await (kind === 'addRedisServer' ? backend.addServer(url, timeoutMs) : backend.removeServer(url, timeoutMs));
    return backend.servers;
  }

  #conditions(): Condition[] {
    const detail = this.#backend.outage;
    return detail === null ? [] : [{ code: 'backend_unavailable', backend: this.#args.external.backend.kind, detail }];
  }

  #status(): ClusterStatus {
    const { node } = this.self;
    const { external, buckets } = this.#args;
    const conditions = this.#conditions();
    const hasQuorum = conditions.length === 0;
    const nodes = this.#store?.instances.ofApplication() ?? [node];
    const linked = nodes.flatMap((name) => {
      const kind = name === node ? undefined : this.#links.kindOf(name);
      return kind === undefined ? [] : [[name, kind] as const];
    });
    return {
      node,
      cluster: external.namespace,
      backend: external.backend.kind,
      clusterSize: 0,
      connected: nodes.length,
      hasQuorum,
      isSettled: true,
      members: [],
      nonVoters: nodes,
      links: Object.fromEntries(linked),
      configuration: null,
      buckets: [...new Set([...buckets, ...(this.#store?.buckets ?? [])])]
        .sort()
        .map((bucket) => ({ bucket, nodes: [node], hasQuorum, isRequired: buckets.includes(bucket) })),
      conditions,
      waits: describeConditions(conditions),
      warnings: [],
    };
  }

  #publish(): void {
    if (!this.self.signal.aborted) this.#subscribers.update(this.#status(), null);
  }

  #logExternal(event: EventOf<ExternalLogFields>): void {
    const { node, pid } = this.self;
    logChannel.publish({ creation: pid.creation, line: logLine(EXTERNAL_LOG, node, event) });
  }

  #log(event: ClusterLogEvent): void {
    const { node, pid } = this.self;
    logChannel.publish({ creation: pid.creation, line: logLine(CLUSTER_LOG, node, event) });
  }
}
