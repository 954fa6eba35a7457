/**
 * A node: the application's processes, their threads, and the connections to other nodes. An application usually has
 * one node. With `threads: 0`, several nodes can share a thread, which tests and simulations rely on.
 */
import { EventEmitter } from 'eventemitter3';
import { noteProved } from '../admission.ts';
import { longScheduleChannel, type LongScheduleReport } from '../channels.ts';
import { describeCopies } from '../copies.ts';
import { assertNodeName } from '../dist/node-name.ts';
import { realEnv, type Env } from '../env.ts';
import { fromPlainError, hasCode, type QuorateError } from '../errors.ts';
import { invalidArgument, invalidType } from '../invalid-argument.ts';
import { knownEvent, tellListeners } from '../listeners.ts';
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
import { offerDefaultScheduler, releaseDefaultScheduler } from './default.ts';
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
 * Events of a node. They are for people and logs; what must be ordered with messages is a signal (`self.monitorNode`).
 */
export interface NodeEvents {
  nodeup: [node: string, hidden: boolean];
  nodedown: [node: string, reason: string];
  /** A node could not be reached; everything sent to it meanwhile is lost. */
  unreachable: [node: string, reason: string];
  /**
   * A connection was refused or ended for what came over it: a wrong cookie, a bad frame, a bad certificate. The error
   * says which and from where.
   */
  refused: [error: QuorateError];
  /** A worker thread was lost (with the exit reason of its processes) or is there again. */
  thread: [thread: number, what: 'lost' | 'replaced', reason: unknown];
  /**
   * A thread does not get to its event loop (`ended` false), or does so again. A log is better served by the channel
   * `quorate:long-schedule`.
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

export class LocalNode {
  readonly name: string;
  /** The same as terms have it. */
  readonly nodeAtom: Atom;
  readonly creation: number;
  /** The thread that holds the connections; 0 is the one that started the node. */
  readonly systemThread: number;
  readonly #options: NodeOptions;
  readonly #events = new EventEmitter<NodeEvents>();
  readonly #thread: NodeThread;
  readonly #threads: Threads | null;
  readonly #resolveFrom: string;
  /** URL of the module that runs in each thread. */
  readonly #entry: string;
  readonly #offloading: Offloading;
  /** Connected now, for the day the system thread is lost. */
  readonly #peers = new Set<string>();
  readonly #formerPeers = new Set<string>();
  readonly #lastWorks: (() => unknown)[] = [];
  readonly #control: NodeControl = {
    nodeUp: (node, hidden, isOurKind) => {
      noteProved(this.#network.admission, node, isOurKind);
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
   * Starts a node. Rejects with `badarg` (what is wrong with an option), `name_taken`, `port_in_use`,
   * `epmd_unreachable`, `system_limit` (no file handles).
   *
   * ```ts
   * const node = await LocalNode.start({ name: 'app@127.0.0.1', cookie: 'secret' });
   * ```
   */
  static async start(options: NodeOptions = {}): Promise<LocalNode> {
    assertOwnThread();
    assertNodeOptions(options);
    if (options.name !== undefined) assertNodeName(options.name);
    const open = options.threads === 0 ? null : await loadWorkers();
    const node = new LocalNode(options, options.name === undefined ? NONODE : nameAtom(options.name), open);
    // who is not on a simulated node is not in its time either: what he waited for would never come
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

  /** The scheduler of the thread that started the node. */
  get scheduler(): Scheduler {
    return this.#thread.scheduler;
  }

  /** The port that other nodes connect to; 0 when the node is not distributed. */
  get port(): number {
    return this.#network.port;
  }

  /** How many worker threads the node has. */
  get threads(): number {
    return this.#options.threads ?? 1;
  }

  spawn(fn: ProcessFunction, options?: SpawnOptions): Pid;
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
   * Runs `fn` in a process of its own and resolves to what it returns. Rejects with what it throws, or with `exited`
   * (and the reason) when the process is ended by others first.
   */
  run<T>(fn: (self: Self) => T | Promise<T>, options?: SpawnOptions): Promise<T> {
    return runProcess(this.scheduler, fn, options);
  }

  /**
   * Calls an exported function on a thread for CPU-bound work and resolves to its result, as the function `offload`.
   *
   * @throws (rejects) what the function threw; `aborted`, `thread_ended`, `module_not_found`, `module_failed`, `undef`,
   * `not_sendable`, `badarg`
   */
  offload(
    module: string,
    exported: string,
    args: readonly unknown[] = [],
    options: OffloadOptions = {},
  ): Promise<unknown> {
    return offloadFrom(this.scheduler, undefined, module, exported, args, options);
  }

  /** Sends a message in the name of nobody. */
  send(to: Destination, message: unknown): void {
    this.scheduler.send(makePid(this.nodeAtom, this.creation, 0, 0), to, message);
  }

  whereis(name: string | Atom): Pid | undefined {
    return this.scheduler.whereis(name);
  }

  register(name: string | Atom, pid: Pid | Self): void {
    this.scheduler.register(name, pid);
  }

  processInfo(pid: Pid | Self): Promise<ProcessInfo | undefined> {
    return this.scheduler.processInfo(pid);
  }

  /** The processes of all threads, without their messages. Not of one that has been held up for two seconds. */
  processes(): Promise<readonly ProcessInfo[]> {
    return this.#threads?.processes() ?? Promise.resolve(processList(this.scheduler));
  }

  isAlive(pid: Pid | Self): boolean {
    return this.scheduler.isAlive(pid);
  }

  /** Connects to a node, and resolves to false if that fails. The `unreachable` event says why, and may come later. */
  async connect(node: string | Atom): Promise<boolean> {
    return this.#thread.connect(toName(node, 'connect'));
  }

  /** Ends the connection to a node; false when there was none. */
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

  /** The nodes to which or from which a connection is being made. */
  async connecting(): Promise<readonly string[]> {
    return (await this.#thread.connecting()).map((node) => node.name);
  }

  /** The nodes that this one is connected to, hidden ones too. */
  nodes(): readonly string[] {
    return this.#thread.nodes().map((node) => node.name);
  }

  stats(): Promise<readonly ThreadStats[]> {
    return this.#threads?.stats() ?? Promise.resolve([statsOf(this.#thread)]);
  }

  /** Terminates a worker thread, whatever it does. Its processes exit `killed`; a new thread takes its place. */
  killThread(thread: number): void {
    if (!Number.isInteger(thread) || thread < 1 || this.#threads === null) {
      throw invalidArgument('killThread', 'thread', 'the number of a worker thread', thread);
    }
    this.#threads.kill(thread);
  }

  /** @throws `badarg` for an unknown event */
  on<E extends keyof NodeEvents>(event: E, listener: (...args: NodeEvents[E]) => void): this {
    this.#events.on(knownEvent(event, NODE_EVENTS), listener as never);
    return this;
  }

  off<E extends keyof NodeEvents>(event: E, listener: (...args: NodeEvents[E]) => void): this {
    this.#events.off(event, listener as never);
    return this;
  }

  /** Whether `stop` was called. */
  get isStopping(): boolean {
    return this.#stopped !== null;
  }

  /** Ends the node: its connections, its processes (`shutdown`), its threads. */
  stop(): Promise<void> {
    this.#stopped ??= this.#stop();
    return this.#stopped;
  }

  /** What `stop` does last, when no process and no thread is left. @internal */
  afterStop(work: () => unknown): void {
    this.#lastWorks.push(work);
  }

  /** For how long that worker thread has not got to its event loop. @internal */
  silentMs(thread: number): number {
    return this.#threads?.silentMs(thread) ?? 0;
  }

  async #stop(): Promise<void> {
    await this.#network.stop();
    this.scheduler.stop(Exit.shutdown);
    await this.#threads?.stop();
    await awaitThreadEnd(this.name, this.#offloading.close());
    for (const work of this.#lastWorks) await work();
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
        if (thread === this.systemThread && this.#options.name !== undefined && !(await this.#joinAgain())) return;
        this.#emit('thread', thread, 'replaced', undefined);
      },
      onLongSchedule: (found, pid) => {
        const report: LongScheduleReport = { node: this.name, ...found, pid };
        this.#emit('longSchedule', report);
        longScheduleChannel.publish(report);
      },
    });
  }

  /** The system thread was lost with all connections. False: the new one is lost too, or the node stops. */
  async #joinAgain(): Promise<boolean> {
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
    tellListeners(this.#events, event, ...(args as never));
  }
}

/** Tells lives of a node apart; EPMD's 0 to 3 are avoided, as OTP does. */
function createCreation(env: Env): number {
  return 4 + (new DataView(env.randomBytes(4).buffer).getUint32(0) % (2 ** 32 - 4));
}
