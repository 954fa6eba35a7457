/**
 * Manages a node's worker threads from the thread that started the node. It starts the threads and connects them in a
 * mesh. It replaces a lost thread after all links and monitors to the thread's processes have fired.
 *
 * An isolated process gets an additional thread, which ends with the process and is not replaced.
 */
import { MessageChannel, type MessagePort } from 'node:worker_threads';
import { reportOnNode } from '../channels.ts';
import { decodeOwn, encodeTerm } from '../codec/terms.ts';
import { isDoneWithin, realEnv, sleep } from '../env.ts';
import { fromPlainError, messageOf, runtimeError } from '../errors.ts';
import { IoAccess } from '../io/io-thread.ts';
import { warnOrLose } from '../log.ts';
import type { Placement, ProcessInfo } from '../process/self.ts';
import { clearSharedTable, createSharedTable, findRunning } from '../process/table.ts';
import { isRequired } from '../required.ts';
import type { Atom } from '../term/atom.ts';
import { Exit, THREAD_EXIT } from '../term/exit-reason.ts';
import { makePid, pidThread, THREADS_MAX, type Pid } from '../term/pid.ts';
import { isTagged } from '../term/tuple.ts';
import {
  exposeControl,
  transferred,
  wrapControl,
  type NodeControl,
  type Remote,
  type ThreadControl,
  type ThreadStats,
  type WorkerControl,
} from '../thread/control.ts';
import type { NodeThread } from '../thread/node-thread.ts';
import { ThreadPool, type OpenWorkers } from '../thread/pool.ts';
import { createSharedNames } from '../thread/shared-names.ts';
import { createVitals, ThreadWatcher, type LongSchedule } from '../thread/watchdog.ts';
import { processList, statsOf } from './thread-stats.ts';

interface ThreadsOptions {
  readonly open: OpenWorkers;
  readonly count: number;
  readonly nodeName: Atom;
  readonly creation: number;
  readonly systemThread: number;
  readonly implicitSelf: boolean;
  readonly atomsMax?: number;
  readonly placement: Placement;
  readonly resolveFrom: string;
  readonly preload: readonly string[];
  /** The URL of the module that each worker thread runs. */
  readonly entry: string;
  /** The heap limit of each worker thread. */
  readonly memoryLimitMb: number | undefined;
  /** How long a thread may block its event loop before it is reported. */
  readonly longScheduleMs: number;
  readonly control: NodeControl;
  onLost(thread: number, reason: unknown, error: unknown): void;
  /** Called when the replacement of a lost thread is ready. The former processes are not restarted. */
  onReplaced(thread: number): Promise<void>;
  onLongSchedule(found: LongSchedule, pid: Pid | undefined): void;
}

/** How long to wait for other threads to acknowledge a control call, such as a lost or new thread. */
const CONTROL_TIMEOUT_MS = 2000;
/** Listing processes has a longer timeout, because a thread may have a million of them. */
const LIST_TIMEOUT_MS = 15_000;
/** How long to wait for threads to end. A thread that is blocked in a system call cannot be terminated. */
const END_TIMEOUT_MS = 10_000;
/** How long an isolated process has to act on `kill` before its thread is terminated. */
const KILL_GRACE_MS = 50;
/** How long the leftover code of a killed process may block its thread before the thread is terminated. */
const KILLED_STUCK_MS = 500;
/** The delay before a failed thread start is retried. */
const RETRY_MS = 1000;
/** The number of heartbeats that a thread sends within `longScheduleMs`. */
const HEARTBEATS_PER_THRESHOLD = 2;
/** The longest heartbeat interval. Health probes and shutdown use heartbeats too, whatever `longScheduleMs` is. */
const HEARTBEAT_MS_MAX = 250;

/** Waits for threads that were asked to end. On timeout, it logs `thread_stuck` and returns. */
export async function awaitThreadEnd(node: string, ended: Promise<unknown>): Promise<void> {
  if (await isDoneWithin(realEnv, ended, END_TIMEOUT_MS)) return;
  reportOnNode(node, { code: 'thread_stuck', timeoutMs: END_TIMEOUT_MS });
}

export class Threads {
  readonly #options: ThreadsOptions;
  readonly #tables: SharedArrayBuffer[];
  readonly #names: SharedArrayBuffer = createSharedNames();
  readonly #vitals: SharedArrayBuffer = createVitals(THREADS_MAX);
  readonly #unannouncedJoins = new Int32Array(new SharedArrayBuffer(4));
  readonly #pool: ThreadPool;
  /** The pools of isolated processes. Each has one thread. */
  readonly #pools = new Map<number, ThreadPool>();
  readonly #freeNumbers: number[] = [];
  readonly #controls = new Map<number, Remote<ThreadControl>>();
  readonly #controlPorts = new Map<number, MessagePort>();
  readonly #ioAccess = new Map<number, IoAccess>();
  readonly #heartbeatMs: number;
  #watcher: ThreadWatcher | null = null;
  #own: NodeThread | null = null;
  /** The replacement threads that are not ready yet. */
  readonly #unready = new Set<number>();
  #stopping = false;

  constructor(options: ThreadsOptions) {
    this.#options = options;
    this.#heartbeatMs = Math.max(
      1,
      Math.min(HEARTBEAT_MS_MAX, Math.ceil(options.longScheduleMs / HEARTBEATS_PER_THRESHOLD)),
    );
    this.#tables = Array.from({ length: options.count + 1 }, createSharedTable);
    this.#pool = new ThreadPool({
      open: options.open,
      entry: options.entry,
      memoryLimitMb: options.memoryLimitMb,
      onLost: (thread, reason, error) => void this.#onLost(thread, reason, error),
    });
  }

  /** The shared memory of the node's threads. */
  get shared(): { tables: readonly SharedArrayBuffer[]; names: SharedArrayBuffer; vitals: SharedArrayBuffer } {
    return { tables: this.#tables, names: this.#names, vitals: this.#vitals };
  }

  /** Starts all worker threads. `own` is the `NodeThread` of the calling thread. */
  async start(own: NodeThread): Promise<void> {
    this.#own = own;
    this.#watcher = new ThreadWatcher({
      env: own.scheduler.env,
      vitals: this.#vitals,
      thread: own.scheduler.thread,
      everyMs: this.#heartbeatMs,
      thresholdMs: this.#options.longScheduleMs,
      onLongSchedule: (found) => this.#options.onLongSchedule(found, this.#runningOn(found)),
    });
    const threads = Array.from({ length: this.#options.count }, (_, index) => index + 1);
    await Promise.all(threads.map((thread) => this.#launchWorker(thread)));
  }

  /** Calls a worker thread. Rejects with `thread_ended` if the thread ends first. */
  call<T>(thread: number, call: (control: Remote<ThreadControl>) => Promise<T>): Promise<T> {
    const control = this.#controls.get(thread);
    const pool = this.#poolOf(thread);
    return pool.call(thread, control === undefined ? new Promise<never>(() => undefined) : call(control));
  }

  kill(thread: number): void {
    this.#poolOf(thread).kill(thread);
  }

  async stats(): Promise<readonly ThreadStats[]> {
    const own = this.#own === null ? [] : [statsOf(this.#own)];
    const others = await this.#askAll((control) => control.stats(), CONTROL_TIMEOUT_MS);
    return [...own, ...others].sort((a, b) => a.thread - b.thread);
  }

  async processes(): Promise<ProcessInfo[]> {
    const own = this.#own === null ? [] : processList(this.#own.scheduler);
    const others = await this.#askAll((control) => control.processes(), LIST_TIMEOUT_MS);
    return [...own, ...others.flatMap((bytes) => decodeOwn(bytes) as ProcessInfo[])];
  }

  /** Calls all worker threads. Threads that are blocked, end or time out are omitted from the result. */
  async #askAll<T>(ask: (control: Remote<ThreadControl>) => Promise<T>, timeoutMs: number): Promise<T[]> {
    const responsive = [...this.#controls.keys()].filter((thread) => !this.#isStuck(thread));
    const replies = responsive.map((): T[] => []);
    const asked = responsive.map(async (thread, i) => replies[i]?.push(await this.call(thread, ask)));
    await this.#withTimeout(Promise.allSettled(asked), timeoutMs);
    return replies.flat();
  }

  silentMs(thread: number): number {
    return this.#watcher?.silentMs(thread) ?? 0;
  }

  #isStuck(thread: number): boolean {
    return this.silentMs(thread) >= CONTROL_TIMEOUT_MS;
  }

  async stop(): Promise<void> {
    this.#stopping = true;
    this.#watcher?.stop();
    const threads = [...this.#controls.keys()];
    for (const thread of threads) this.#poolOf(thread).expectEnd(thread);
    const stopped = threads.map((thread) => this.call(thread, (control) => control.stop()));
    // A blocked thread does not reply. Destroying the pools terminates it.
    await this.#withTimeout(Promise.allSettled(stopped));
    this.#own?.mesh.close();
    const destroyed = [this.#pool, ...this.#pools.values()].map((pool) => pool.destroy());
    await awaitThreadEnd(this.#options.nodeName.name, Promise.all(destroyed));
    for (const port of this.#controlPorts.values()) port.close();
    for (const access of this.#ioAccess.values()) access.revoke();
  }

  // Isolated processes

  /** Starts a thread for an isolated process, and resolves to its number once the other threads can reach it. */
  async isolate(memoryLimitMb: number | undefined): Promise<number> {
    if (this.#stopping) throw runtimeError('node_stopping', {});
    const thread = this.#freeNumbers.pop() ?? this.#tables.length;
    if (thread >= THREADS_MAX) {
      throw runtimeError('too_many_threads', { limit: THREADS_MAX });
    }
    this.#tables[thread] ??= createSharedTable();
    const pool = new ThreadPool({
      open: this.#options.open,
      entry: this.#options.entry,
      memoryLimitMb,
      onLost: (_, reason, error) => void this.#onIsolatedEnd(thread, pool, reason, error),
    });
    this.#pools.set(thread, pool);
    await this.#launch(thread, pool, true);
    return thread;
  }

  enforceKill(pid: Pid, withinMs: number = Infinity, stuckMs: number = KILLED_STUCK_MS): void {
    const own = this.#own;
    const thread = pidThread(pid);
    const pool = this.#pools.get(thread);
    if (own === null || pool === undefined) return;
    const { env } = own.scheduler;
    const kill = (): void => {
      if (this.#pools.get(thread) === pool) pool.kill(thread);
    };
    env.setTimer(Math.min(withinMs, KILL_GRACE_MS), () => {
      if (own.isAlive(pid)) return kill();
      // A message that arrived just before the kill may have resumed the process's code. If that code blocks the
      // thread, the thread cannot even report the exit.
      const stuck = env.setTimer(stuckMs, kill, true);
      void own.processInfo(pid).then(() => stuck.cancel());
    });
  }

  async #onIsolatedEnd(thread: number, pool: ThreadPool, reason: unknown, error: unknown): Promise<void> {
    if (this.#stopping) return;
    const isNormal = error === undefined;
    const replies = this.#notifyLoss(thread, isNormal ? Exit.noproc : reason);
    await this.#withTimeout(replies);
    this.#pools.delete(thread);
    await pool.destroy();
    // Reuse the number only after every thread knows of the loss. Otherwise one could mistake the new thread for the
    // old.
    void replies.then(() => this.#freeNumbers.push(thread));
    if (!isNormal) this.#report(thread, reason, error);
  }

  /** Logs the loss of a thread, because its processes cannot report it and may have no links or monitors. */
  #report(thread: number, reason: unknown, error: unknown): void {
    if (isTagged(reason, THREAD_EXIT, 2)) {
      // After an exit or a full heap, the error is created on this thread, so its stack is useless.
      const isThrown = error instanceof Error && !/^worker (exited|terminated)/i.test(messageOf(error));
      const detail = isThrown && typeof error.stack === 'string' ? error.stack : String(reason[1]);
      reportOnNode(this.#options.nodeName.name, { code: 'thread_ended', thread, detail });
    }
    this.#options.onLost(thread, reason, error);
  }

  #poolOf(thread: number): ThreadPool {
    return this.#pools.get(thread) ?? this.#pool;
  }

  /** Returns the process that blocks a thread, if it can be determined. */
  #runningOn({ thread, ended }: LongSchedule): Pid | undefined {
    const table = this.#tables[thread];
    const count = table === undefined || ended ? undefined : findRunning(table);
    return count === undefined ? undefined : makePid(this.#options.nodeName, this.#options.creation, thread, count);
  }

  // Starting and losing threads

  #launchWorker(thread: number): Promise<void> {
    return readyInTime(thread, this.#launch(thread, this.#pool), this.#options, () => this.kill(thread));
  }

  /** Resolves when the thread is ready and the other threads have attached it or timed out. */
  async #launch(thread: number, pool: ThreadPool, isolated = false): Promise<void> {
    const { nodeName, creation, systemThread, implicitSelf, count, placement, resolveFrom, preload, atomsMax } =
      this.#options;
    const table = this.#tables[thread] as SharedArrayBuffer;
    const { port1: nearPort, port2: control } = new MessageChannel();
    const own = new MessageChannel();
    const ports: [number, MessagePort][] = [[0, own.port2]];
    const joins: [number, MessagePort][] = [];
    for (const other of this.#controls.keys()) {
      if (other === thread) continue;
      const { port1, port2 } = new MessageChannel();
      ports.push([other, port1]);
      joins.push([other, port2]);
    }
    const exits = (): void => void (this.#controlPorts.get(thread) === nearPort && pool.onEnding(thread));
    const ioAccess = new IoAccess();
    const connectIo = (port: MessagePort): void => ioAccess.connect(port);
    exposeControl({ ...this.#options.control, exits, connectIo } satisfies WorkerControl, nearPort);
    this.#ioAccess.set(thread, ioAccess);
    this.#controls.set(thread, wrapControl<ThreadControl>(nearPort));
    this.#controlPorts.set(thread, nearPort);
    nearPort.once('close', exits);
    this.#own?.attach(thread, own.port1, table);
    pool.start({
      entry: this.#options.entry,
      required: isRequired,
      nodeName: nodeName.name,
      creation,
      thread,
      systemThread,
      implicitSelf,
      workers: count,
      placement,
      isolated,
      resolveFrom,
      preload,
      vitals: this.#vitals,
      heartbeatMs: this.#heartbeatMs,
      tables: this.#tables,
      names: this.#names,
      ...(atomsMax === undefined ? {} : { atomsMax }),
      control,
      unannouncedJoins: this.#unannouncedJoins,
      ports,
    });
    const joined = joins.flatMap(([other, port]) => {
      const attached = this.call(other, (remote) => remote.attach(thread, transferred(port), table)).catch(
        () => undefined,
      );
      return this.#isStuck(other) ? [] : attached;
    });
    const ready = this.call(thread, (remote) => remote.ready());
    const [preloadError, allAttached] = await Promise.all([ready, this.#withTimeout(Promise.all(joined))]);
    if (preloadError !== null) throw fromPlainError(preloadError);
    if (!allAttached || joined.length < joins.length) Atomics.add(this.#unannouncedJoins, 0, 1);
    this.#watcher?.add(thread);
  }

  /** Notifies all threads of a lost thread. Resolves when every link and monitor to its processes has fired. */
  #notifyLoss(thread: number, reason: unknown): Promise<unknown> {
    this.#ioAccess.get(thread)?.revoke();
    this.#watcher?.remove(thread);
    this.#controls.delete(thread);
    this.#controlPorts.get(thread)?.close();
    clearSharedTable(this.#tables[thread] as SharedArrayBuffer);
    const bytes = encodeTerm(reason);
    const replies = [...this.#controls.keys()].map((other) =>
      this.call(other, (control) => control.threadLost(thread, bytes)),
    );
    return Promise.allSettled([...replies, this.#own?.threadLost(thread, reason)]);
  }

  /** Resolves to true if `work` settles within the timeout. */
  #withTimeout(work: Promise<unknown>, timeoutMs: number = CONTROL_TIMEOUT_MS): Promise<boolean> {
    return isDoneWithin(this.#own?.scheduler.env ?? realEnv, work, timeoutMs);
  }

  async #onLost(thread: number, reason: unknown, error: unknown): Promise<void> {
    if (this.#stopping) return;
    await this.#withTimeout(this.#notifyLoss(thread, reason));
    if (this.#unready.has(thread)) await sleep(realEnv, RETRY_MS);
    else this.#report(thread, reason, error);
    if (this.#stopping) return;
    this.#unready.add(thread);
    try {
      await this.#launchWorker(thread);
    } catch (failed) {
      const node = this.#options.nodeName.name;
      if (!this.#stopping) reportOnNode(node, { code: 'thread_restart_failed', thread, detail: String(failed) });
      return this.kill(thread); // The loss of the thread calls this method again.
    }
    this.#unready.delete(thread);
    await this.#options.onReplaced(thread);
  }
}

/** The start timeout of a thread. It allows for loading modules on a busy machine. */
const START_TIMEOUT_MS = 30_000;
/** The time after which a slow start is logged. */
const SLOW_START_MS = 10_000;

interface Loaded {
  readonly nodeName: Atom;
  readonly entry: string;
  readonly preload: readonly string[];
}

/** Terminates a thread that is not ready in time, and rejects with an error that lists the modules it had to load. */
async function readyInTime(
  thread: number,
  launched: Promise<void>,
  { nodeName, entry, preload }: Loaded,
  kill: () => void,
): Promise<void> {
  const modules = [entry, ...preload].join(', ');
  const slow = realEnv.setTimer(SLOW_START_MS, () =>
    warnOrLose({
      code: 'slow_start',
      node: nodeName.name,
      thread,
      elapsedMs: SLOW_START_MS,
      modules: [entry, ...preload],
    }),
  );
  let isLate = false;
  const timer = realEnv.setTimer(START_TIMEOUT_MS, () => {
    isLate = true;
    kill();
  });
  try {
    await launched;
  } catch (error) {
    if (!isLate) throw error;
    throw runtimeError('thread_start_timeout', { thread, timeoutMs: START_TIMEOUT_MS, modules });
  } finally {
    slow.cancel();
    timer.cancel();
  }
}
