/**
 * `startQuorate`, which starts a node together with its cluster service, buckets and lock server. They form one
 * supervision tree on the node's system thread (cluster-tree.ts). modes/ turns the options into a deployment.
 *
 * Invariants:
 *
 * - A start that fails stops everything that it has started.
 * - A graceful shutdown releases the locks, hands over the vote and unlocks the data directory, in that order.
 * - Liveness never depends on the quorum (health.ts).
 */
import type { Server } from 'node:http';
import { EventEmitter } from 'eventemitter3';
import { hasCode, LocalNode, type Env, type QuorateError } from '../../runtime/index.ts';
import {
  assertKnown,
  assertNodeOptions,
  assertOptions,
  assertTimeout,
  asSystemLimit,
  knownEvent,
  logChannel,
  logLine,
  realEnv,
  reserveNames,
  runProcess,
  subscribeToLog,
  notifyListeners,
  writeLog,
} from '../../runtime/internal.ts';
import { holdErrors } from '../../supervisors/application/shutdown.ts';
import { leaveWaiting } from '../coordination/locks/acquire.ts';
import { LOCK_BUCKET } from '../coordination/lock-server/messages.ts';
import type { ClusterStatus } from '../membership/status.ts';
import { DashboardService } from '../tools/dashboard/service.ts';
import type { DashboardOptions, Dashboard } from '../tools/dashboard/server.ts';
import { ANCHOR, runAnchor } from '../bucket/operations/lifetime.ts';
import type { WaitOptions } from '../bucket/operations/kv-options.ts';
import { asListener } from '../servers/processes.ts';
import { hasLocks, type TreeOptions } from './cluster-tree.ts';
import { CLUSTER_EVENTS, followCluster, type ClusterEvents } from './cluster.ts';
import { GLOBAL_NAMES_ENTRY, startNames } from './coordination.ts';
import { runDiscovery, type Finder } from './discovery.ts';
import { nodeError } from './error-messages.ts';
import { serveHealth } from './health-server.ts';
import { explainRestarting, servingUntil, STARTING, type Health } from './health.ts';
import { healthReason, NODE_LOG, type HealthReason, type Log, type NodeLogEvent } from './log-messages.ts';
import { metricsText } from './metric-families.ts';
import type { Deployment } from './modes/deployment.ts';
import { planDeployment } from './modes/select.ts';
import { Meter, type Metrics, type Reader } from './metrics.ts';
import {
  assertQuorateOptions,
  bucketsByStorage,
  loggerOf,
  nodeBuckets,
  nodeOptionsOf,
  type QuorateOptions,
} from './quorate-options.ts';
import { whenReady, type Ready } from './ready.ts';
import { explainCookie, explainUnknownVariables, withEnvironment } from './settings.ts';
import { exitOnSignals, unregister, unregisterAfter, onExit, stopOnExit } from './signals.ts';
import { startOnce } from './start-once.ts';
import { Stopping } from './stopping.ts';
import { StoreManager } from './store-manager.ts';

const PORT_ATTEMPTS = 3;

/**
 * A running node, as `startQuorate` returns it. Functions such as `kv.set`, `withLock` and `cron` find the node by
 * themselves, so you need this object only to wait for the node, monitor it and stop it.
 */
export interface Quorate {
  /** The underlying node of the actor runtime. */
  readonly node: LocalNode;
  /** The cluster as this node currently sees it. Null until the cluster service has first reported. */
  readonly status: ClusterStatus | null;
  /**
   * Adds a listener for one of the `ClusterEvents`.
   *
   * @throws `badarg` for an unknown event
   */
  on<E extends keyof ClusterEvents>(event: E, listener: (...args: ClusterEvents[E]) => void): this;
  /** Removes a listener that was added with `on`. */
  off<E extends keyof ClusterEvents>(event: E, listener: (...args: ClusterEvents[E]) => void): this;
  /**
   * Resolves when each of this node's buckets answers, `{ global }` names work, and no membership change is in
   * progress. If a vote is available for this node, the node has taken it by then. The next node of a rolling restart
   * may be stopped afterwards, unless a member is missing or its disk has failed (see `status`).
   *
   * Rejects with `timeout`, which says what the node is waiting for, `aborted`, `stopped` and `invalid_value`. Without
   * `timeoutMs` it waits indefinitely.
   */
  ready(options?: WaitOptions): Promise<Ready>;
  /**
   * Resolves when a quorum of members is connected. The store may not answer yet, so wait for `ready` to use it.
   *
   * Rejects with `timeout`, which says what the node is waiting for, `stopped` and `badarg`. Without `timeoutMs` it
   * waits indefinitely.
   */
  waitForQuorum(options?: { readonly timeoutMs?: number }): Promise<ClusterStatus>;
  /**
   * Returns the state for an orchestrator's probes: whether the application should be restarted, and whether it can
   * take requests. It does no I/O.
   */
  health(): Health;
  /** Measures this node's cluster status, buckets, threads and connections. It needs no quorum. */
  metrics(): Promise<Metrics>;
  /** Resolves to the metrics in the Prometheus text format. */
  metricsText(): Promise<string>;
  /**
   * Serves a live, read-only dashboard of the whole cluster until the node stops. By default it is reachable only from
   * this machine, and only with its `url`.
   *
   * ```ts
   * console.log((await quorate.observe()).url);
   * ```
   *
   * Rejects with `badarg`, `port_in_use`, `stopped` and `aborted`.
   */
  observe(options?: DashboardOptions): Promise<Dashboard>;
  /**
   * Shuts down gracefully: hands off actors, stops the node and unlocks the data directory. Functions that hold locks
   * get 5 s to finish, and singletons and actors get 20 s. Further calls wait for the same shutdown.
   *
   * An uncaught error during the shutdown is thrown afterwards.
   */
  stop(): Promise<void>;
}

/**
 * Starts a node, which makes `kv`, `withLock`, `cron`, `actors` and the rest of the API available in this OS process.
 * It resolves when the node is running, which may be before there is a quorum. Await `ready()` for that.
 *
 * ```ts
 * const quorate = await startQuorate();
 * await quorate.ready();
 * await kv.set('apples', 3);
 * await quorate.stop();
 * ```
 *
 * Without options, the instances of the application on this machine coordinate through the directory `.quorate`
 * (docs/operations/one-machine.md). For several machines, pass `postgres`, `redis` or `peers`. A second call with the
 * same options returns the running node, so modules that are evaluated again (Next.js in development) keep their node.
 *
 * Rejects with:
 *
 * - `badarg` for an invalid option or environment variable.
 * - `name_taken`, `port_in_use` and the other errors of `LocalNode.start`.
 * - `state_in_use`, `state_damaged`, `state_foreign` or `state_unusable` if the data directory cannot be used.
 * - `backend_unavailable` if Postgres or Redis cannot be used within 10 s.
 * - `timeout` if the start makes no progress for 60 s.
 */
export async function startQuorate(options: QuorateOptions = {}): Promise<Quorate> {
  assertOptions(options, 'startQuorate');
  const settings: QuorateOptions = withEnvironment(options, process.env);
  assertQuorateOptions(settings);
  return startOnce(settings, () => deploy(settings));
}

async function deploy(options: QuorateOptions): Promise<RunningQuorate> {
  const { buckets = [], locks = true } = options;
  const own = nodeBuckets(locks ? [LOCK_BUCKET, ...buckets] : buckets);
  let deployment = await planDeployment(options, process.env);
  for (let attempt = 1; ; attempt++) {
    try {
      return await startNode(options, deployment, own);
    } catch (error) {
      const isTaken = hasCode(error, 'port_in_use')
        ? (error as QuorateError).details['port'] !== options.health?.port
        : hasCode(error, 'name_taken');
      const mayRetry = deployment.ifTaken !== undefined || (deployment.hasRandomPort && attempt < PORT_ATTEMPTS);
      if (!isTaken || !mayRetry) throw error;
      deployment = await (deployment.ifTaken?.() ?? planDeployment(options, process.env));
    }
  }
}

async function startNode(
  options: QuorateOptions,
  deployment: Deployment,
  own: TreeOptions['buckets'],
): Promise<RunningQuorate> {
  const { locks = true, health, stopOnSignals: isStoppedBySignals = true } = options;
  const { finder, store } = deployment;
  const nodeOptions = { ...nodeOptionsOf(options), ...deployment.node };
  const tree = { ...store, buckets: own };
  assertNodeOptions(nodeOptions, 'startQuorate');
  const warnings = [...explainUnknownVariables(process.env), ...explainCookie(options.cookie), ...deployment.warnings];
  for (const event of warnings) writeLog(loggerOf(options), logLine(NODE_LOG, nodeOptions.name, event));
  for (const { bucket } of tree.buckets) reserveNames(bucket);
  let running: RunningQuorate | null = null;
  const probed = {
    health: () => running?.health() ?? STARTING,
    metricsText: () => running?.metricsText() ?? Promise.reject(new Error(STARTING.waits[0]?.message)),
  };
  let probes: Server | null = null;
  // The signals of this OS process do not concern simulated nodes.
  const takesSignals = isStoppedBySignals && options.env === undefined;
  const onStarted = takesSignals ? exitOnSignals() : null;
  try {
    if (health !== undefined) probes = await serveHealth(health, probed);
    // A thread never reloads a module that failed to load. A failed preload replaces the thread instead.
    const preload = [...(locks ? [GLOBAL_NAMES_ENTRY] : []), ...(nodeOptions.preload ?? [])];
    const node = await LocalNode.start({ ...nodeOptions, preload });
    running = new RunningQuorate(node, tree, options, probes, finder);
    await running.start();
    writeLog(loggerOf(options), logLine(NODE_LOG, node.name, startedEvent(node.name, tree)));
    onStarted?.();
    if (options.env === undefined) stopOnExit(running, takesSignals);
  } catch (error) {
    await running?.stop();
    probes?.close();
    onStarted?.();
    throw asSystemLimit(error);
  }
  return running;
}

function startedEvent(node: string, tree: TreeOptions): NodeLogEvent {
  if ('external' in tree) {
    const { backend, namespace } = tree.external;
    return { code: 'node_started', node, memory: [], disk: [], backend: backend.kind, namespace };
  }
  const { isLocal, dataDir } = tree.options;
  const stored = bucketsByStorage(tree.buckets, tree.storage);
  return { code: 'node_started', node, ...stored, ...(isLocal && dataDir ? { dataDir } : {}) };
}

class RunningQuorate implements Quorate {
  readonly node: LocalNode;
  status: ClusterStatus | null = null;
  readonly #tree: TreeOptions;
  readonly #events = new EventEmitter<ClusterEvents>();
  readonly #env: Env | undefined;
  readonly #finder: Finder | null;
  readonly #observatory: DashboardService;
  readonly #meter: Meter;
  readonly #store: StoreManager;
  #wasReady = false;
  #servingUntilMs = -Infinity;
  #stopped: Promise<void> | null = null;
  readonly #stopping: Stopping;
  readonly #log: Log = (event) =>
    logChannel.publish({ creation: this.node.creation, line: logLine(NODE_LOG, this.node.name, event) });

  constructor(
    node: LocalNode,
    tree: TreeOptions,
    options: QuorateOptions,
    probes: Server | null,
    finder: Finder | null,
  ) {
    const { env } = options;
    this.node = node;
    this.#stopping = new Stopping(node);
    this.#tree = tree;
    this.#env = env;
    this.#store = new StoreManager(node, tree, this.#log);
    this.#finder = finder;
    node.afterStop(() => probes?.close());
    node.afterStop(() => unregister(this));
    if (env === undefined) node.afterStop(onExit((signalled) => this.#stopping.reportExit(this.#log, signalled)));
    // The application may stop only the node. This is not awaited, because `stop` itself waits for the node.
    node.afterStop(() => void this.stop().catch(() => undefined));
    this.#events.on('status', (status) => {
      this.status = status;
      this.#servingUntilMs = servingUntil(status, tree.buckets, this.#servingUntilMs, node.scheduler.env.now());
      this.#store.onStatus(status);
      this.#noteReady();
    });
    this.#meter = new Meter(node);
    this.#observatory = new DashboardService(
      node,
      () => this.#measure('page'),
      () => this.health().waits,
    );
    const unsubscribe = subscribeToLog(node.name, node.creation, (line) => {
      this.#observatory.onLog(line);
      asListener(() => notifyListeners(this.#events, 'log', ...line));
    });
    node.afterStop(unsubscribe);
    // A simulated node that crashes while it starts is never stopped.
    env?.atEnd?.(unsubscribe);
  }

  async start(): Promise<void> {
    const follower = this.node.spawn((self) => followCluster(self, this.#events));
    this.node.spawn(runAnchor, { name: ANCHOR });
    if (this.#finder !== null) this.#startDiscovery(this.#finder);
    await this.#store.start();
    // Wakes the follower before its next poll.
    this.node.send(follower, null);
    if (hasLocks(this.#tree)) await startNames(this.node.scheduler);
    await this.#observatory.start(() => this.#meter.threads());
  }

  on<E extends keyof ClusterEvents>(event: E, listener: (...args: ClusterEvents[E]) => void): this {
    this.#events.on(knownEvent(event, CLUSTER_EVENTS), listener as never);
    return this;
  }

  off<E extends keyof ClusterEvents>(event: E, listener: (...args: ClusterEvents[E]) => void): this {
    this.#events.off(event, listener as never);
    return this;
  }

  async waitForQuorum(options: { readonly timeoutMs?: number } = {}): Promise<ClusterStatus> {
    assertKnown(options, { timeoutMs: true }, 'waitForQuorum');
    assertTimeout(options, 'waitForQuorum');
    return this.#stopping.unlessStopped('waitForQuorum', () => this.#quorum(options));
  }

  async #quorum(options: { readonly timeoutMs?: number }): Promise<ClusterStatus> {
    if (this.status?.hasQuorum === true) return this.status;
    return new Promise((resolve, reject) => {
      const env = this.#env ?? realEnv;
      const timer = options.timeoutMs === undefined ? null : env.setTimer(options.timeoutMs, () => onEnd(null), true);
      const onStatus = (status: ClusterStatus): void => {
        if (status.hasQuorum) onEnd(status);
      };
      const onEnd = (status: ClusterStatus | null): void => {
        timer?.cancel();
        this.#events.off('status', onStatus);
        if (status !== null) return resolve(status);
        const reasons = this.health().waits.map(({ message }) => message);
        reject(nodeError('quorum_timeout', { why: reasons.join('; ') || 'the cluster service has not answered' }));
      };
      this.#events.on('status', onStatus);
    });
  }

  ready(options: WaitOptions = {}): Promise<Ready> {
    const buckets = this.#tree.buckets.map(({ bucket }) => bucket);
    const ask = (): Promise<Ready> => runProcess(this.node.scheduler, (self) => whenReady(self, buckets, options));
    return this.#stopping.unlessStopped('ready', ask).finally(() => this.#noteReady());
  }

  #startDiscovery(find: Finder): void {
    this.node.spawn((self) => runDiscovery(self, this.#env ?? realEnv, find, this.#log));
  }

  #isServing(): boolean {
    const isAnswered = this.node.scheduler.env.now() < this.#servingUntilMs;
    return this.#store.failure === null && isAnswered && this.#explainBuckets().length === 0;
  }

  /** Returns the health reasons for restarting buckets, which the cluster status does not contain. */
  #explainBuckets(): HealthReason[] {
    return this.#failure === null ? explainRestarting(this.node, this.#tree.buckets) : [];
  }

  #noteReady(): void {
    if (this.status === null || this.#servingUntilMs < Infinity) return;
    this.#wasReady ||= this.#isServing() && this.status.isSettled;
  }

  get #failure(): HealthReason | null {
    return this.isStopping ? healthReason({ code: 'node_stopping' }) : this.#store.failure;
  }

  health(): Health {
    this.#noteReady();
    const ofCluster = this.status?.conditions.map(healthReason);
    const waits = this.#failure === null ? (ofCluster ?? STARTING.waits) : [this.#failure];
    return {
      live: this.#store.isLive,
      started: this.#wasReady,
      ready: this.#stopped === null && this.#wasReady && this.#isServing(),
      waits: [...waits, ...this.#explainBuckets()],
    };
  }

  metrics(): Promise<Metrics> {
    return this.#measure('scraper');
  }

  async #measure(reader: Reader): Promise<Metrics> {
    const buckets = this.#store.failure === null ? [...this.#tree.buckets, ...(this.status?.buckets ?? [])] : [];
    const measured = await this.#meter.measure(
      reader,
      buckets.map(({ bucket }) => bucket),
    );
    // A store that is down cannot update the status.
    const overrides = this.#failure === null ? {} : { hasQuorum: false, waits: [this.#failure.message] };
    return { cluster: this.status && { ...this.status, ...overrides }, ...measured };
  }

  async metricsText(): Promise<string> {
    return metricsText(await this.metrics());
  }

  observe(options: DashboardOptions = {}): Promise<Dashboard> {
    return this.#stopping.unlessStopped('observe', () => this.#observatory.serve(options));
  }

  get isStopping(): boolean {
    return this.#stopped !== null || this.node.isStopping;
  }

  stop({ endsProgram = false } = {}): Promise<void> {
    this.#stopping.begin(endsProgram);
    if (endsProgram) leaveWaiting(this.node.scheduler);
    if (this.#stopped !== null) return this.#stopped;
    // An uncaught error must not cut the shutdown short.
    const stopped = this.#env === undefined ? this.#stop().finally(holdErrors()) : this.#stop();
    return (this.#stopped = unregisterAfter(this, stopped));
  }

  async #stop(): Promise<void> {
    await this.#observatory.stop();
    await this.#store.stop();
    await this.node.stop();
    this.#events.removeAllListeners();
  }
}
