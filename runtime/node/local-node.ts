/**
 * A node: the application's processes, their threads, and the connections to other nodes.
 *
 * Invariants:
 *
 * - Thread 0 is the thread that started the node. It starts, watches and replaces all other threads.
 * - Only the system thread owns connections. If it is lost, all connections close, and its replacement reconnects under
 *   the same node name and creation.
 */
import { EventEmitter } from 'eventemitter3';
import { recordAuthenticated } from '../admission.ts';
import { longScheduleChannel, type LongScheduleReport } from '../channels.ts';
import { describeCopies } from '../copies.ts';
import { assertNodeName } from '../dist/node-name.ts';
import { realEnv, type Env } from '../env.ts';
import { fromPlainError, hasCode, type QuorateError } from '../errors.ts';
import { invalidArgument, invalidType } from '../invalid-argument.ts';
import { knownEvent, notifyListeners } from '../listeners.ts';
import { stderrLogger } from '../log.ts';
import { runProcess } from '../process/run.ts';
import type { Scheduler } from '../process/scheduler.ts';
import type {
  Destination,
  PlacedSpawnOptions,
  ProcessFunction,
  ProcessInfo,
  Self,
  SpawnOptions,
} from '../process/self.ts';
import { toName } from '../process/targets.ts';
import { nameAtom, NONODE, type Atom } from '../term/atom.ts';
import { Exit } from '../term/exit-reason.ts';
import { makePid, type Pid } from '../term/pid.ts';
import type { NodeControl, ThreadStats } from '../thread/control.ts';
import { NodeThread } from '../thread/node-thread.ts';
import type { OpenWorkers } from '../thread/pool.ts';
import { publishReport } from '../thread/reports.ts';
import { offerDefaultScheduler, releaseDefaultScheduler } from './default-scheduler.ts';
import { asSystemLimit } from './file-descriptors.ts';
import { createModuleLoader, defaultResolveFrom } from './load-module.ts';
import { logReports } from './logger.ts';
import { Networking } from './networking.ts';
import { createHost, offloadFrom, Offloading, type OffloadOptions } from './offloading.ts';
import { assertNodeOptions, type NodeOptions } from './options.ts';
import { startRex, withRpc } from './rpc.ts';
import { processList, statsOf } from './thread-stats.ts';
import { awaitThreadEnd, Threads } from './threads.ts';
import { assertOwnThread, loadWorkers } from './workers.ts';

/**
 * The events of a `LocalNode` and their arguments. They are meant for logging and are not ordered with messages. Use
 * `monitorNode` if the order matters.
 */
export interface NodeEvents {
  /** A node has connected. `hidden` is true if the connection is hidden in Erlang's sense. */
  nodeup: [node: string, hidden: boolean];
  /** The connection to a node has closed. */
  nodedown: [node: string, reason: string];
  /** A connection attempt failed. All messages that were queued for the node are lost. */
  unreachable: [node: string, reason: string];
  /**
   * A connection was refused or closed, for example because of a wrong cookie, a malformed frame or an invalid
   * certificate. The error identifies the cause and the peer.
   */
  refused: [error: QuorateError];
  /** A worker thread was lost or has been replaced. For `lost`, `reason` is the exit reason of its processes. */
  thread: [thread: number, what: 'lost' | 'replaced', reason: unknown];
  /**
   * The event loop of a thread is blocked (`ended` is false) or has resumed (`ended` is true). The same report is
   * published on the diagnostics channel `quorate:long-schedule`.
   */
  longSchedule: [report: LongScheduleReport];
}

const NODE_EVENTS: Record<keyof NodeEvents, true> = {
  nodeup: true,
  nodedown: true,
  unreachable: true,
  refused: true,
  thread: true,
  longSchedule: true,
};

const LONG_SCHEDULE_MS = 500;

/**
 * A node in Erlang's sense: a set of processes, the threads that run them, and the connections to other nodes. Create
 * one with `LocalNode.start`.
 *
 * An application usually has one node. The first node of a thread is the one that functions such as `spawn` use outside
 * a process. With `threads: 0`, several nodes can share a thread, which is useful in tests.
 */
export class LocalNode {
  /** The node name, or `nonode@nohost` if the node is not distributed. */
  readonly name: string;
  /** The node name as an atom, like Erlang's `node/0`. */
  readonly nodeAtom: Atom;
  /** A random number that distinguishes this incarnation of the node from others with the same name, as in OTP. */
  readonly creation: number;
  /** The number of the thread that owns the connections: 1, or 0 with `threads: 0`. */
  readonly systemThread: number;
  readonly #options: NodeOptions;
  readonly #events = new EventEmitter<NodeEvents>();
  readonly #thread: NodeThread;
  readonly #threads: Threads | null;
  readonly #resolveFrom: string;
  /** The URL of the module that each worker thread runs. */
  readonly #entry: string;
  readonly #offloading: Offloading;
  /** The connected nodes. They are reconnected if the system thread is lost. */
  readonly #peers = new Set<string>();
  readonly #formerPeers = new Set<string>();
  readonly #afterStopCallbacks: (() => unknown)[] = [];
  readonly #control: NodeControl = {
    nodeUp: (node, hidden, isOurKind) => {
      recordAuthenticated(this.#network.admission, node, isOurKind);
      this.#thread.mesh.catchUp(this.systemThread, () => this.nodes().includes(node));
      this.#peers.add(node);
      this.#emit('nodeup', node, hidden);
    },
    nodeDown: (node, reason) => {
      this.#thread.mesh.catchUp(this.systemThread, () => !this.nodes().includes(node));
      this.#peers.delete(node);
      this.#emit('nodedown', node, reason);
    },
    reserved: (names) => void (this.#network.admission.declared = new Set(names)),
    unreachable: (node, reason) => this.#emit('unreachable', node, reason),
    refused: (error) => this.#emit('refused', fromPlainError(error)),
    report: publishReport,
  };
  readonly #network: Networking;
  #stopped: Promise<void> | null = null;
  readonly #stopLogging: () => void;

  private constructor(options: NodeOptions, name: Atom, open: OpenWorkers | null) {
    const { threads = 1, implicitSelf = true, env = realEnv, placement = 'caller', resolveFrom } = options;
    this.#options = options;
    this.name = name.name;
    this.nodeAtom = name;
    this.creation = createCreation(env);
    this.systemThread = threads > 0 ? 1 : 0;
    const { creation, systemThread } = this;
    this.#resolveFrom = resolveFrom === undefined ? defaultResolveFrom() : new URL(resolveFrom).href;
    this.#entry = new URL(options.threadEntry ?? new URL('./pool-entry.js', import.meta.url)).href;
    this.#offloading = new Offloading({
      entry: this.#entry,
      resolveFrom: this.#resolveFrom,
      ...(options.offloadThreads === undefined ? {} : { threads: options.offloadThreads }),
    });
    const logger = options.logger ?? stderrLogger(env);
    this.#stopLogging = logger === false ? () => undefined : logReports(name, creation, logger, () => env.now());
    env.atEnd?.(this.#stopLogging);
    this.#threads = open === null ? null : this.#createThreads(threads, implicitSelf, open);
    this.#thread = new NodeThread({
      nodeName: name,
      creation,
      thread: 0,
      systemThread,
      env,
      implicitSelf,
      ...(options.limits?.atomsMax === undefined ? {} : { atomsMax: options.limits.atomsMax }),
      modules: withRpc(options.modules ?? {}),
      load: createModuleLoader(this.#resolveFrom),
      workers: threads,
      placement,
      host: createHost(this.#threads, this.#offloading),
      ...this.#threads?.shared,
    });
    this.#network = new Networking({
      options,
      thread: this.#thread,
      threads: this.#threads,
      systemThread,
      control: this.#control,
    });
  }

  /**
   * Starts a node and resolves when its threads are ready. A node with a `name` also listens for other nodes, like
   * Erlang's `net_kernel:start/2`.
   *
   * ```ts
   * const node = await LocalNode.start({ name: 'app@127.0.0.1', cookie: 'secret' });
   * ```
   *
   * The promise rejects with one of these codes:
   *
   * - `badarg`: an option is invalid.
   * - `name_taken`: EPMD already has a running node with this name.
   * - `port_in_use`, `port_forbidden`, `bad_address`, `listen_failed`: the node cannot listen on its address.
   * - `epmd_unreachable`: no EPMD answers.
   * - `bad_certificate`: the TLS files cannot be read or used.
   * - `module_failed`: a `preload` module failed to load.
   * - `thread_ended`: a worker thread failed, or was not ready within 30 seconds.
   * - `system_limit`: too few file descriptors are free.
   */
  static async start(options: NodeOptions = {}): Promise<LocalNode> {
    assertOwnThread();
    assertNodeOptions(options);
    if (options.name !== undefined) assertNodeName(options.name);
    const open = options.threads === 0 ? null : await loadWorkers();
    const node = new LocalNode(options, options.name === undefined ? NONODE : nameAtom(options.name), open);
    // A node with its own `Env` runs on simulated time, so it must not become the default for code on real time.
    if (options.env === undefined) offerDefaultScheduler(node.scheduler);
    try {
      await node.#threads?.start(node.#thread);
      if (options.name !== undefined) {
        startRex(node.scheduler, options.modules ?? {});
        await node.#network.start();
      }
    } catch (error) {
      await node.stop();
      const isTaken = hasCode(error, 'name_taken') || hasCode(error, 'port_in_use');
      if (isTaken) (error as Error).message += describeCopies();
      throw asSystemLimit(error);
    }
    return node;
  }

  /** The scheduler of the thread that started the node. @internal */
  get scheduler(): Scheduler {
    return this.#thread.scheduler;
  }

  /** The port that the node listens on, or 0 if the node is not distributed. */
  get port(): number {
    return this.#network.port;
  }

  /** The number of worker threads, excluding threads for `isolated` processes and `offload`. */
  get threads(): number {
    return this.#options.threads ?? 1;
  }

  /** Starts `fn` as a process on the thread that started this node. See the function `spawn`. */
  spawn(fn: ProcessFunction, options?: SpawnOptions): Pid;
  /** Starts an exported function as a process on any thread or node. See the function `spawn` for its errors. */
  spawn(module: string, exported: string, args?: readonly unknown[], options?: PlacedSpawnOptions): Promise<Pid>;
  spawn(
    what: ProcessFunction | string,
    second?: SpawnOptions | string,
    args: readonly unknown[] = [],
    placed: PlacedSpawnOptions = {},
  ): Pid | Promise<Pid> {
    if (typeof what === 'function') return this.scheduler.spawn(what, second as SpawnOptions | undefined);
    return this.run((self) => self.spawn(what, second as string, args, placed));
  }

  /**
   * Runs `fn` in a new process of this node and resolves to its result. See the function `run`.
   *
   * @throws (rejects) the error that `fn` throws, or `exited` if the process exits before `fn` returns
   */
  run<T>(fn: (self: Self) => T | Promise<T>, options?: SpawnOptions): Promise<T> {
    return runProcess(this.scheduler, fn, options);
  }

  /**
   * Calls an exported function on this node's pool for CPU-bound work. See the function `offload`.
   *
   * @throws (rejects) the error that the function throws; `aborted`, `thread_ended`, `module_not_found`,
   * `module_failed`, `undef`, `not_sendable` or `badarg`
   */
  offload(
    module: string,
    exported: string,
    args: readonly unknown[] = [],
    options: OffloadOptions = {},
  ): Promise<unknown> {
    return offloadFrom(this.scheduler, undefined, module, exported, args, options);
  }

  /** Sends a message from outside any process, without backpressure. See the function `send`. */
  send(to: Destination, message: unknown): void {
    this.scheduler.send(makePid(this.nodeAtom, this.creation, 0, 0), to, message);
  }

  /** Returns the process that is registered under `name` on this node, or undefined. */
  whereis(name: string | Atom): Pid | undefined {
    return this.scheduler.whereis(name);
  }

  /** Registers a process under a name on this node. See the function `register` for its errors. */
  register(name: string | Atom, pid: Pid | Self): void {
    this.scheduler.register(name, pid);
  }

  /** Resolves to a snapshot of a process of this node, or to undefined. See the function `processInfo`. */
  processInfo(pid: Pid | Self): Promise<ProcessInfo | undefined> {
    return this.scheduler.processInfo(pid);
  }

  /**
   * Resolves to snapshots of all processes, without their messages. It is similar to Erlang's `processes/0`. Threads
   * that have been blocked for 2 seconds, or that do not reply within 15 seconds, are omitted.
   */
  processes(): Promise<readonly ProcessInfo[]> {
    return this.#threads?.processes() ?? Promise.resolve(processList(this.scheduler));
  }

  /** Returns whether a process of this node is alive. It throws `badarg` for a process of another node. */
  isAlive(pid: Pid | Self): boolean {
    return this.scheduler.isAlive(pid);
  }

  /**
   * Connects to a node, like Erlang's `net_kernel:connect_node/1`. This is optional, because the first signal to a node
   * also connects. Resolves to false on failure. The `unreachable` event gives the reason, and may be emitted later.
   */
  async connect(node: string | Atom): Promise<boolean> {
    return this.#thread.connect(toName(node, 'connect'));
  }

  /**
   * Closes the connection to a node, like Erlang's `disconnect_node/1`. Links and monitors to its processes fire with
   * `noconnection`. Resolves to false if the node was not connected.
   */
  async disconnect(node: string | Atom): Promise<boolean> {
    return this.#thread.disconnect(toName(node, 'disconnect'));
  }

  /**
   * Sets the cookie for new connections to and from a node, as `erlang:set_cookie/2` does. With this node's own name it
   * sets the default for all other nodes. Null undoes the setting. Existing connections are not affected.
   */
  async setCookie(node: string | Atom, cookie: string | null): Promise<void> {
    if (cookie === '' || (cookie !== null && typeof cookie !== 'string')) {
      throw invalidType('setCookie', 'cookie', "a non-empty string, or null for the node's own cookie", cookie);
    }
    return this.#network.setCookie(toName(node, 'setCookie'), cookie);
  }

  /** Resolves to the names of the nodes with an incoming or outgoing connection attempt in progress. */
  async connecting(): Promise<readonly string[]> {
    return (await this.#thread.connecting()).map((node) => node.name);
  }

  /** Returns the names of all connected nodes, including hidden nodes, like Erlang's `nodes(connected)`. */
  nodes(): readonly string[] {
    return this.#thread.nodes().map((node) => node.name);
  }

  /** Resolves to the statistics of each thread. Threads that do not reply within 2 seconds are omitted. */
  stats(): Promise<readonly ThreadStats[]> {
    return this.#threads?.stats() ?? Promise.resolve([statsOf(this.#thread)]);
  }

  /**
   * Terminates a worker thread even if it is blocked. Its processes exit with `killed`. The thread is then replaced,
   * unless it belonged to an isolated process.
   *
   * @throws `badarg` if `thread` is not a positive integer or the node has no worker threads
   */
  killThread(thread: number): void {
    if (!Number.isInteger(thread) || thread < 1 || this.#threads === null) {
      throw invalidArgument('killThread', 'thread', 'the number of a worker thread', thread);
    }
    this.#threads.kill(thread);
  }

  /**
   * Adds a listener for one of the `NodeEvents`.
   *
   * @throws `badarg` for an unknown event
   */
  on<E extends keyof NodeEvents>(event: E, listener: (...args: NodeEvents[E]) => void): this {
    this.#events.on(knownEvent(event, NODE_EVENTS), listener as never);
    return this;
  }

  /** Removes a listener that `on` added. */
  off<E extends keyof NodeEvents>(event: E, listener: (...args: NodeEvents[E]) => void): this {
    this.#events.off(event, listener as never);
    return this;
  }

  /** Whether `stop` has been called. */
  get isStopping(): boolean {
    return this.#stopped !== null;
  }

  /**
   * Stops the node. It closes the connections, ends all processes with the reason `shutdown`, and stops the threads.
   * Processes cannot trap this exit, so stop supervision trees first. Repeated calls return the same promise.
   */
  stop(): Promise<void> {
    this.#stopped ??= this.#stop();
    return this.#stopped;
  }

  /** Registers a callback that `stop` runs after all processes and threads have ended. @internal */
  afterStop(work: () => unknown): void {
    this.#afterStopCallbacks.push(work);
  }

  /** How long the event loop of a worker thread has been blocked, in milliseconds. @internal */
  silentMs(thread: number): number {
    return this.#threads?.silentMs(thread) ?? 0;
  }

  async #stop(): Promise<void> {
    await this.#network.stop();
    this.scheduler.stop(Exit.shutdown);
    await this.#threads?.stop();
    await awaitThreadEnd(this.name, this.#offloading.close());
    for (const work of this.#afterStopCallbacks) await work();
    releaseDefaultScheduler(this.scheduler);
    this.#events.removeAllListeners();
    this.#stopLogging();
  }

  #createThreads(count: number, implicitSelf: boolean, open: OpenWorkers): Threads {
    return new Threads({
      open,
      count,
      nodeName: this.nodeAtom,
      creation: this.creation,
      systemThread: this.systemThread,
      implicitSelf,
      ...(this.#options.limits?.atomsMax === undefined ? {} : { atomsMax: this.#options.limits.atomsMax }),
      placement: this.#options.placement ?? 'caller',
      resolveFrom: this.#resolveFrom,
      preload: (this.#options.preload ?? []).map((url) => new URL(url).href),
      entry: this.#entry,
      memoryLimitMb: this.#options.threadMemoryLimitMb,
      longScheduleMs: this.#options.longScheduleMs ?? LONG_SCHEDULE_MS,
      control: this.#control,
      onLost: (thread, reason) => {
        if (thread === this.systemThread) void this.#network.stop();
        this.#emit('thread', thread, 'lost', reason);
      },
      onReplaced: async (thread) => {
        if (thread === this.systemThread && this.#options.name !== undefined && !(await this.#restartNetwork())) return;
        this.#emit('thread', thread, 'replaced', undefined);
      },
      onLongSchedule: (found, pid) => {
        const report: LongScheduleReport = { node: this.name, ...found, pid };
        this.#emit('longSchedule', report);
        longScheduleChannel.publish(report);
      },
    });
  }

  /** Restarts networking after the system thread was lost. False if its replacement is lost or the node is stopping. */
  async #restartNetwork(): Promise<boolean> {
    for (const peer of this.#peers) {
      this.#formerPeers.add(peer);
      this.#control.nodeDown(peer, 'system_thread_lost');
    }
    const dial = (): Promise<unknown> =>
      Promise.allSettled(Array.from(this.#formerPeers, (peer) => this.connect(peer)));
    if (this.isStopping || !(await this.#network.restart(dial))) return false;
    this.#formerPeers.clear();
    return true;
  }

  #emit<E extends keyof NodeEvents>(event: E, ...args: NodeEvents[E]): void {
    notifyListeners(this.#events, event, ...(args as never));
  }
}

/** Picks the creation number, which distinguishes incarnations of a node. Like OTP, it avoids the values 0 to 3. */
function createCreation(env: Env): number {
  return 4 + (new DataView(env.randomBytes(4).buffer).getUint32(0) % (2 ** 32 - 4));
}
