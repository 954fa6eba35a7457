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
  moved,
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
  /** The module that runs in each worker thread. */
  readonly entry: string;
  /** Most that the heap of each may grow to. */
  readonly memoryLimitMb: number | undefined;
  /** A thread that does not get to its event loop for so long is reported. */
  readonly longScheduleMs: number;
  readonly control: NodeControl;
  onLost(thread: number, reason: unknown, error: unknown): void;
  /** The thread is there again, with none of its former processes. */
  onReplaced(thread: number): Promise<void>;
  onLongSchedule(found: LongSchedule, pid: Pid | undefined): void;
}

/**
 * How long the other threads have to tell their processes of a loss, or to learn of a new thread, before things go on
 * all the same.
 */
const PATIENCE_MS = 2000;
/** A thread may have a million processes to list. */
const LIST_MS = 15_000;
/** Nothing ends a thread for which the system has not finished a call, as on a disk that hangs. */
const END_MS = 10_000;
/** How long a process that was sent `kill` has to end by itself, before its thread is terminated. */
const KILL_GRACE_MS = 50;
/**
 * How long a thread whose process was killed has to get to its event loop, before it counts as stuck in what is left of
 * it.
 */
const KILLED_STUCK_MS = 500;
/** Before a thread that could not be started is tried again. */
const AGAIN_MS = 1000;
/** Threads beat this often within the time after which they count as stuck. */
const BEATS_PER_THRESHOLD = 2;
/** Whatever is to be reported: probes and stops go by the beats too. */
const BEAT_MS_MAX = 250;

/** For threads that were told to end. Gives up on them after a while, and the log of that node says so. */
export async function awaitThreadEnd(node: string, ended: Promise<unknown>): Promise<void> {
  if (await isDoneWithin(realEnv, ended, END_MS)) return;
  reportOnNode(node, { code: 'thread_stuck', timeoutMs: END_MS });
}

export class Threads {
  readonly #options: ThreadsOptions;
  readonly #tables: SharedArrayBuffer[];
  readonly #names: SharedArrayBuffer = createSharedNames();
  readonly #vitals: SharedArrayBuffer = createVitals(THREADS_MAX);
  readonly #unheard = new Int32Array(new SharedArrayBuffer(4));
  readonly #pool: ThreadPool;
  /** Of isolated processes, each with one thread. */
  readonly #pools = new Map<number, ThreadPool>();
  readonly #freeNumbers: number[] = [];
  readonly #controls = new Map<number, Remote<ThreadControl>>();
  readonly #controlPorts = new Map<number, MessagePort>();
  readonly #ioAccess = new Map<number, IoAccess>();
  readonly #beatMs: number;
  #watcher: ThreadWatcher | null = null;
  #own: NodeThread | null = null;
  /** Those that were to replace a lost one, and are not ready. */
  readonly #unready = new Set<number>();
  #stopping = false;

  constructor(options: ThreadsOptions) {
    this.#options = options;
    this.#beatMs = Math.max(1, Math.min(BEAT_MS_MAX, Math.ceil(options.longScheduleMs / BEATS_PER_THRESHOLD)));
    this.#tables = Array.from({ length: options.count + 1 }, createSharedTable);
    this.#pool = new ThreadPool({
      open: options.open,
      entry: options.entry,
      memoryLimitMb: options.memoryLimitMb,
      onLost: (thread, reason, error) => void this.#onLost(thread, reason, error),
    });
  }

  /** What the calling thread shares with the others. */
  get shared(): { tables: readonly SharedArrayBuffer[]; names: SharedArrayBuffer; vitals: SharedArrayBuffer } {
    return { tables: this.#tables, names: this.#names, vitals: this.#vitals };
  }

  /** Starts all threads; `own` is the calling thread's part of the node. */
  async start(own: NodeThread): Promise<void> {
    this.#own = own;
    this.#watcher = new ThreadWatcher({
      env: own.scheduler.env,
      vitals: this.#vitals,
      thread: own.scheduler.thread,
      everyMs: this.#beatMs,
      thresholdMs: this.#options.longScheduleMs,
      onLongSchedule: (found) => this.#options.onLongSchedule(found, this.#runningOn(found)),
    });
    const threads = Array.from({ length: this.#options.count }, (_, index) => index + 1);
    await Promise.all(threads.map((thread) => this.#launchWorker(thread)));
  }

  /** A call to a worker thread. Rejects with `thread_ended` when the thread ends first. */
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
    const others = await this.#askAll((control) => control.stats(), PATIENCE_MS);
    return [...own, ...others].sort((a, b) => a.thread - b.thread);
  }

  async processes(): Promise<ProcessInfo[]> {
    const own = this.#own === null ? [] : processList(this.#own.scheduler);
    const others = await this.#askAll((control) => control.processes(), LIST_MS);
    return [...own, ...others.flatMap((bytes) => decodeOwn(bytes) as ProcessInfo[])];
  }

  /** One that ends meanwhile, or is stuck, has nothing to say. */
  async #askAll<T>(ask: (control: Remote<ThreadControl>) => Promise<T>, patienceMs: number): Promise<T[]> {
    const going = [...this.#controls.keys()].filter((thread) => !this.#isStuck(thread));
    const told = going.map((): T[] => []);
    const asked = going.map(async (thread, i) => told[i]?.push(await this.call(thread, ask)));
    await this.#withPatience(Promise.allSettled(asked), patienceMs);
    return told.flat();
  }

  silentMs(thread: number): number {
    return this.#watcher?.silentMs(thread) ?? 0;
  }

  #isStuck(thread: number): boolean {
    return this.silentMs(thread) >= PATIENCE_MS;
  }

  async stop(): Promise<void> {
    this.#stopping = true;
    this.#watcher?.stop();
    const threads = [...this.#controls.keys()];
    for (const thread of threads) this.#poolOf(thread).expectEnd(thread);
    const stopped = threads.map((thread) => this.call(thread, (control) => control.stop()));
    // One that is stuck does not answer; destroying the pools ends it.
    await this.#withPatience(Promise.allSettled(stopped));
    this.#own?.mesh.close();
    const destroyed = [this.#pool, ...this.#pools.values()].map((pool) => pool.destroy());
    await awaitThreadEnd(this.#options.nodeName.name, Promise.all(destroyed));
    for (const port of this.#controlPorts.values()) port.close();
    for (const access of this.#ioAccess.values()) access.revoke();
  }

  // Isolated processes

  /** A thread for one process; resolves to its number when all others can reach it. */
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
      // A message that came with the kill may have set its code going: then the thread says nothing any more, not even
      // that it ended.
      const stuck = env.setTimer(stuckMs, kill, true);
      void own.processInfo(pid).then(() => stuck.cancel());
    });
  }

  async #onIsolatedEnd(thread: number, pool: ThreadPool, reason: unknown, error: unknown): Promise<void> {
    if (this.#stopping) return;
    const orderly = error === undefined;
    const told = this.#tellLoss(thread, orderly ? Exit.noproc : reason);
    await this.#withPatience(told);
    this.#pools.delete(thread);
    await pool.destroy();
    // A thread that has not heard of the loss may still take the number for the former thread's.
    void told.then(() => this.#freeNumbers.push(thread));
    if (!orderly) this.#report(thread, reason, error);
  }

  /** Its processes cannot say what has ended them, and nobody else may watch them. */
  #report(thread: number, reason: unknown, error: unknown): void {
    if (isTagged(reason, THREAD_EXIT, 2)) {
      // of an exit, and of a full heap, the stack is that of who was told
      const isThrown = error instanceof Error && !/^worker (exited|terminated)/i.test(messageOf(error));
      const detail = isThrown && typeof error.stack === 'string' ? error.stack : String(reason[1]);
      reportOnNode(this.#options.nodeName.name, { code: 'thread_ended', thread, detail });
    }
    this.#options.onLost(thread, reason, error);
  }

  #poolOf(thread: number): ThreadPool {
    return this.#pools.get(thread) ?? this.#pool;
  }

  /** Which process keeps a thread from its event loop, as far as can be told. */
  #runningOn({ thread, ended }: LongSchedule): Pid | undefined {
    const table = this.#tables[thread];
    const count = table === undefined || ended ? undefined : findRunning(table);
    return count === undefined ? undefined : makePid(this.#options.nodeName, this.#options.creation, thread, count);
  }

  // Starting and losing threads

  #launchWorker(thread: number): Promise<void> {
    return readyInTime(thread, this.#launch(thread, this.#pool), this.#options, () => this.kill(thread));
  }

  /** Resolves when the thread takes part and all others know it. */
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
      beatMs: this.#beatMs,
      tables: this.#tables,
      names: this.#names,
      ...(atomsMax === undefined ? {} : { atomsMax }),
      control,
      unheard: this.#unheard,
      ports,
    });
    const joined = joins.flatMap(([other, port]) => {
      const attached = this.call(other, (remote) => remote.attach(thread, moved(port), table)).catch(() => undefined);
      return this.#isStuck(other) ? [] : attached;
    });
    const ready = this.call(thread, (remote) => remote.ready());
    const [unloaded, allTold] = await Promise.all([ready, this.#withPatience(Promise.all(joined))]);
    if (unloaded !== null) throw fromPlainError(unloaded);
    if (!allTold || joined.length < joins.length) Atomics.add(this.#unheard, 0, 1);
    this.#watcher?.add(thread);
  }

  /** Resolves when every link and monitor to the thread's processes has fired. */
  #tellLoss(thread: number, reason: unknown): Promise<unknown> {
    this.#ioAccess.get(thread)?.revoke();
    this.#watcher?.remove(thread);
    this.#controls.delete(thread);
    this.#controlPorts.get(thread)?.close();
    clearSharedTable(this.#tables[thread] as SharedArrayBuffer);
    const bytes = encodeTerm(reason);
    const told = [...this.#controls.keys()].map((other) =>
      this.call(other, (control) => control.threadLost(thread, bytes)),
    );
    return Promise.allSettled([...told, this.#own?.threadLost(thread, reason)]);
  }

  /** True when it settled in time. */
  #withPatience(work: Promise<unknown>, patienceMs: number = PATIENCE_MS): Promise<boolean> {
    return isDoneWithin(this.#own?.scheduler.env ?? realEnv, work, patienceMs);
  }

  async #onLost(thread: number, reason: unknown, error: unknown): Promise<void> {
    if (this.#stopping) return;
    await this.#withPatience(this.#tellLoss(thread, reason));
    if (this.#unready.has(thread)) await sleep(realEnv, AGAIN_MS);
    else this.#report(thread, reason, error);
    if (this.#stopping) return;
    this.#unready.add(thread);
    try {
      await this.#launchWorker(thread);
    } catch (failed) {
      const node = this.#options.nodeName.name;
      if (!this.#stopping) reportOnNode(node, { code: 'thread_restart_failed', thread, detail: String(failed) });
      return this.kill(thread); // its loss leads here again
    }
    this.#unready.delete(thread);
    await this.#options.onReplaced(thread);
  }
}

/** How long a thread has to get ready. It has its modules to load, on a busy machine. */
const START_MS = 30_000;
/** When a thread that is not ready yet is warned of. */
const SLOW_START_MS = 10_000;

interface Loaded {
  readonly nodeName: Atom;
  readonly entry: string;
  readonly preload: readonly string[];
}

/** Ends a thread that does not get ready: whoever waits for it hears why. */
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
  const timer = realEnv.setTimer(START_MS, () => {
    isLate = true;
    kill();
  });
  try {
    await launched;
  } catch (error) {
    if (!isLate) throw error;
    throw runtimeError('thread_start_timeout', { thread, timeoutMs: START_MS, modules });
  } finally {
    slow.cancel();
    timer.cancel();
  }
}
