/**
 * The cluster service of a node in Postgres or Redis mode. It owns the connections to the backend, and reports the
 * node's status as the membership service does in Paxos mode. These nodes have no votes, so they need no membership.
 *
 * Invariants:
 *
 * - Every operation on a key is one change of one register, and an expired key is erased before it is reported as
 *   missing (keys.ts).
 * - After the backend has lost data, the node ends all of its holds and takes no lease for `leaseMs`.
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
import type { Backend, BackendHost, Page } from '../../backends/backend.ts';
import { openPostgres } from '../../backends/postgres/postgres.ts';
import { openRedis, type RedisBackend } from '../../backends/redis/backend.ts';
import { KEEP, registerKey } from '../../backends/registers.ts';
import { proposerStarts } from '../../bucket/external.ts';
import { LOCK_SERVER } from '../../coordination/lock-server/messages.ts';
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
import { randomId } from '../../random-id.ts';
import type { Shape } from '../../servers/shape.ts';
import { reportStartStep } from '../../servers/casts.ts';
import { StoreServer } from '../../servers/store-server.ts';
import { externalError } from '../../backends/buckets/error-messages.ts';
import { ExternalProposerServer } from '../../backends/buckets/proposer-server.ts';
import { isRedisCall, type RedisCall } from './redis-servers.ts';
import { ExternalStore, externalStores } from './store.ts';
import { bucketPrefix } from '../../backends/buckets/stored-cell.ts';

export type BackendSettings =
  { readonly kind: 'postgres'; readonly url: string } | { readonly kind: 'redis'; readonly urls: readonly string[] };

export interface ExternalOptions {
  readonly backend: BackendSettings;
  readonly namespace: string;
  /** The application has chosen a cookie, so the one in the backend is not used. */
  readonly hasCookie: boolean;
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
/** A database that is started together with the application gets this long to come up. */
const START_MS = 10_000;
const COOKIE_KEY = registerKey('cookie', '$node', 'cookie', 'default');

const isAnyDown = isDown();

export class ExternalService extends StoreServer<null, ServiceCall, ClusterCast, ExternalArgs> {
  protected override readonly callShape: Shape = (call) => isClusterCall(call) || isRedisCall(call);
  protected override readonly castShape: Shape = isClusterCast;
  #args!: ExternalArgs;
  #at!: Scheduler;
  #subscribers!: Subscribers;
  #logLimit!: LogLimit;
  #backend!: Backend;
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
      await this.#adoptCookie(START_MS);
    } catch (error) {
      return Next.fail(tuple2(Exit.shutdown, error));
    }
    const store = (this.#store = new ExternalStore(self, this.#backend));
    externalStores.set(at, store);
    proposerStarts.set(at, (shared, supervisor) =>
      ExternalProposerServer.startLink({ shared, store }, { self: supervisor, name: proposerName(shared.bucket) }),
    );
    onAbort(self.signal, () => externalStores.delete(at) && proposerStarts.delete(at));
    self.sendAfter(TICK_MS, self.pid, TICK);
    return Next.ok(null);
  }

  protected override onCall(call: RequestOf<ServiceCall>, from: From): CallResult<null, ServiceCall['reply']> {
    const { self } = this;
    if (call.kind === 'transfer') return Next.reply(null, null);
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
    this.#publish();
    this.self.sendAfter(TICK_MS, this.self.pid, TICK);
    return Next.noreply(null);
  }

  #open(): Promise<Backend> {
    const { backend, namespace } = this.#args.external;
    const host: BackendHost = {
      env: this.#at.env,
      namespace,
      load: (name, exported = 'default') => this.#at.spawner.loadExport(name, exported, 'startQuorate'),
      onOutageChange: () => this.#onOutageChange(),
      onDataLost: () => this.#onDataLost(),
      warn: (detail) => this.#log({ code: 'backend_degraded', detail }),
    };
    switch (backend.kind) {
      case 'postgres':
        return openPostgres(backend.url, host);
      case 'redis':
        return openRedis(backend.urls, host, this.self);
    }
  }

  /**
   * Sets the node's cookie to the one in the backend, which the first instance of a namespace chooses. Until then, the
   * node has a random cookie.
   */
  async #adoptCookie(timeoutMs: number): Promise<void> {
    const { env, outside, nodeName } = this.#at;
    const { backend, hasCookie } = this.#args.external;
    const fresh = randomId(env, 32);
    const { current } = await this.#backend
      .change(COOKIE_KEY, (found) => (found === null && !hasCookie ? fresh : KEEP), { timeoutMs })
      .catch((cause: unknown) => {
        const why = this.#backend.outage ?? asStoreError(cause).message;
        throw externalError('backend_unreachable', { backend: backend.kind, timeoutMs, why }, cause);
      });
    if (!hasCookie) await outside.setCookie(nodeName, String(current?.value));
  }

  #onOutageChange(): void {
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
    // This fails only if the backend loses data again, in which case this method is called again.
    this.#adoptCookie(Infinity).catch(() => undefined);
  }

  async #serve(request: ClusterRequest): Promise<RequestAnswer> {
    if (request.kind === 'leave') return null;
    if (request.kind !== 'destroyBucket') return refusal('no_voters', { backend: this.#args.external.backend.kind });
    const { bucket } = request;
    if (this.#store?.buckets.has(bucket) === true)
      return refusal('bucket_running', { bucket, nodes: [this.self.node] });
    for (let cursor: string | null = ''; cursor !== null;) {
      const page: Page = await this.#backend.page(bucketPrefix(bucket), cursor);
      await Promise.all(page.registers.map(({ key }) => this.#backend.change(key, () => null)));
      cursor = page.cursor;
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
    const nodes = this.#store?.instances.nodes() ?? [node];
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

  #log(event: ClusterLogEvent): void {
    const { node, pid } = this.self;
    logChannel.publish({ creation: pid.creation, line: logLine(CLUSTER_LOG, node, event) });
  }
}
