/**
 * A running node, as `startQuorate` returns it.
 *
 * Invariants:
 *
 * - A graceful shutdown releases the locks, hands over the vote and unlocks the data directory, in that order.
 * - Liveness never depends on the quorum (health.ts).
 */
import type { Server } from 'node:http';
import { EventEmitter } from 'eventemitter3';
import type { Env, LocalNode } from '../../runtime/index.ts';
import {
  assertKnown,
  assertTimeout,
  knownEvent,
  logChannel,
  logLine,
  realEnv,
  runProcess,
  subscribeToLog,
  notifyListeners,
} from '../../runtime/internal.ts';
import { holdErrors } from '../../supervisors/application/shutdown.ts';
import { leaveWaiting } from '../coordination/locks/acquire.ts';
import type { ClusterStatus } from '../membership/status.ts';
import { ANCHOR, runAnchor } from '../bucket/operations/lifetime.ts';
import type { WaitOptions } from '../bucket/operations/kv-options.ts';
import { asListener } from '../servers/processes.ts';
import { hasLocks, type TreeOptions } from './cluster-tree.ts';
import { CLUSTER_EVENTS, followCluster, type ClusterEvents } from './cluster.ts';
import { startNames } from './coordination.ts';
import { runDiscovery, type Finder } from './discovery.ts';
import { nodeError } from './error-messages.ts';
import { explainWaitingActors, explainRestarting, servingUntil, STARTING, type Health } from './health.ts';
import { healthReason, NODE_LOG, type HealthReason, type Log } from './log-messages.ts';
import { metricsText } from './metric-families.ts';
import { Meter, type Metrics, type Reader } from './metrics.ts';
import type { CreateObserver, Dashboard, DashboardOptions, Observer } from './observer.ts';
import type { QuorateOptions } from './quorate-options.ts';
import { whenReady, type Ready } from './ready.ts';
import { unregister, unregisterAfter, onExit } from './signals.ts';
import { Stopping } from './stopping.ts';
import { StoreManager } from './store-manager.ts';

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
   * Shuts down gracefully: hands off actors, stops the node and unlocks the data directory. It waits 5 s for functions
   * that hold locks, and 20 s for singletons and actors. Further calls wait for the same shutdown.
   *
   * A function that takes longer keeps its lock. The call then logs `locks_in_use` and resolves, and the node finishes
   * stopping when the function has ended. It is safe to exit the OS process before that.
   *
   * An uncaught error during the shutdown is thrown afterwards.
   */
  stop(): Promise<void>;
}

export class RunningQuorate implements Quorate {
  readonly node: LocalNode;
  status: ClusterStatus | null = null;
  readonly #tree: TreeOptions;
  readonly #events = new EventEmitter<ClusterEvents>();
  readonly #env: Env | undefined;
  readonly #finder: Finder | null;
  readonly #observer: Observer;
  readonly #meter: Meter;
  readonly #store: StoreManager;
  #wasReady = false;
  #servingUntilMs = -Infinity;
  #stopped: Promise<void> | null = null;
  /** Settles when the node has stopped, which is later than `stop` if locks are in use. */
  ended: Promise<void> = Promise.resolve();
  readonly #stopping: Stopping;
  readonly #log: Log = (event) =>
    logChannel.publish({ creation: this.node.creation, line: logLine(NODE_LOG, this.node.name, event) });

  constructor(
    node: LocalNode,
    tree: TreeOptions,
    options: QuorateOptions,
    probes: Server | null,
    finder: Finder | null,
    createObserver: CreateObserver,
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
      this.#observer.onStatus(status);
      this.#noteReady();
    });
    this.#meter = new Meter(node);
    this.#observer = createObserver({
      node,
      measure: () => this.#measure('page'),
      threads: () => this.#meter.threads(),
      reasons: () => this.health().waits,
    });
    const unsubscribe = subscribeToLog(node.name, node.creation, (line) => {
      this.#observer.onLog(line);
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
    await this.#observer.start();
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
      waits: [...waits, ...this.#explainBuckets(), ...explainWaitingActors(this.node)],
      ...(this.status?.links && { links: this.status.links }),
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
    return this.#stopping.unlessStopped('observe', () => this.#observer.serve(options));
  }

  get isStopping(): boolean {
    return this.#stopped !== null || this.node.isStopping;
  }

  stop({ endsProgram = false }: { readonly endsProgram?: boolean } = {}): Promise<void> {
    this.#stopping.begin(endsProgram);
    if (endsProgram) leaveWaiting(this.node.scheduler);
    if (this.#stopped !== null) return this.#stopped;
    const settled = new Promise<void>((resolve, reject) => {
      const onOnlyLocksLeft = (): void => (this.#stopping.onHandedOff(), resolve());
      this.ended = unregisterAfter(this, this.#stop(onOnlyLocksLeft));
      this.ended.then(resolve, reject);
    });
    // An uncaught error must not cut the shutdown short.
    return (this.#stopped = this.#env === undefined ? settled.finally(holdErrors()) : settled);
  }

  async #stop(onOnlyLocksLeft: () => void): Promise<void> {
    await this.#observer.stop();
    await this.#store.stop(onOnlyLocksLeft);
    await this.node.stop();
    this.#events.removeAllListeners();
  }
}
