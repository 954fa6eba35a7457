/**
 * Runs a node's worker threads, each as one long-lived task of piscina or its substitute. The pool terminates threads
 * on request and reports when and why a thread has ended. The node decides whether to replace it.
 */
import type { TransferListItem } from 'node:worker_threads';
import { realEnv } from '../env.ts';
import { messageOf, runtimeError, type QuorateError } from '../errors.ts';
import { Exit, THREAD_EXIT } from '../term/exit-reason.ts';
import { tuple } from '../term/tuple.ts';
import { ENDED_NORMALLY, type ThreadTask } from './control.ts';

/** The subset of piscina's interface that the node uses. */
export interface Workers {
  run(task: unknown, options: { signal: AbortSignal; transferList?: TransferListItem[] }): Promise<unknown>;
  destroy(): Promise<void>;
}

export interface WorkersOptions {
  /** The URL of the module whose default export each thread runs. */
  readonly entry: string;
  /** The number of threads to start immediately. A thread that ends is replaced only when there is a task for it. */
  readonly firstThreads: number;
  readonly maxThreads: number;
  /** How long an idle thread is kept. */
  readonly idleMs: number;
  /** The heap limit of each thread, in megabytes. */
  readonly memoryLimitMb?: number | undefined;
}

export type OpenWorkers = (options: WorkersOptions) => Workers;

export interface ThreadPoolOptions {
  readonly open: OpenWorkers;
  /** The file URL of the module that each thread runs. */
  readonly entry: string;
  /** The heap limit of each thread, in megabytes. */
  readonly memoryLimitMb?: number | undefined;
  /** Called when a thread ends unexpectedly. `reason` is the exit reason of its processes. */
  onLost(thread: number, reason: unknown, error: unknown): void;
}

/** How long to wait for Node.js to report why a thread has ended. */
const EXIT_REPORT_TIMEOUT_MS = 3000;
const UNREPORTED_EXIT = new Error(
  'worker terminated (it exited or ran out of memory), but pending I/O or an exit listener blocked its shutdown',
);

interface Running {
  readonly abort: AbortController;
  /** Rejects the calls in flight. `Promise.race` with the thread's end would retain every result until that end. */
  readonly rejects: Set<(error: Error) => void>;
  killed: boolean;
  stopping: boolean;
}

export class ThreadPool {
  readonly #workers = new Set<Workers>();
  readonly #options: ThreadPoolOptions;
  readonly #running = new Map<number, Running>();

  constructor(options: ThreadPoolOptions) {
    this.#options = options;
  }

  start(task: ThreadTask): void {
    const { thread } = task;
    const abort = new AbortController();
    const ended = this.#run(task, abort.signal).then(
      () => Promise.reject(createEndedError(thread)),
      (error: unknown) => Promise.reject(createEndedError(thread, error)),
    );
    const running: Running = { abort, rejects: new Set(), killed: false, stopping: false };
    this.#running.set(thread, running);
    ended.catch((error: QuorateError) => {
      if (this.#running.get(thread) === running) this.#running.delete(thread);
      for (const reject of running.rejects) reject(error);
      if (running.stopping) return;
      const cause: unknown = abort.signal.reason === UNREPORTED_EXIT ? UNREPORTED_EXIT : error.cause;
      this.#options.onLost(thread, running.killed ? Exit.killed : tuple(THREAD_EXIT, describeEnd(cause)), cause);
    });
  }

  /** Uses a new pool for each thread, because piscina starts no more threads after one has failed to start. */
  async #run(task: ThreadTask, signal: AbortSignal): Promise<void> {
    const { open, entry, memoryLimitMb } = this.#options;
    const workers = open({ entry, firstThreads: 1, maxThreads: 1, idleMs: Infinity, memoryLimitMb });
    this.#workers.add(workers);
    try {
      const transferList = [task.control, ...task.ports.map(([, port]) => port)];
      // Piscina treats an uncaught `null` as success.
      if ((await workers.run(task, { signal, transferList }).catch(asError)) !== ENDED_NORMALLY) asError(null);
    } finally {
      void this.#destroy(workers);
    }
  }

  async #destroy(workers: Workers): Promise<void> {
    // `destroy` rejects if a thread fails in the meantime.
    if (this.#workers.delete(workers)) await workers.destroy().catch(() => undefined);
  }

  /** Settles like `call`, but rejects with `thread_ended` if the thread ends first. */
  call<T>(thread: number, call: Promise<T>): Promise<T> {
    const running = this.#running.get(thread);
    if (running === undefined) return Promise.reject(createEndedError(thread));
    return new Promise((resolve, reject) => {
      running.rejects.add(reject);
      void call.then(resolve, reject).then(() => running.rejects.delete(reject));
    });
  }

  /** Terminates a thread even if it is blocked. Its processes exit with `killed`. */
  kill(thread: number): void {
    const running = this.#running.get(thread);
    if (running === undefined) return;
    running.killed = true;
    running.abort.abort();
  }

  /**
   * Called when a thread is exiting or its ports have closed. Node.js may not report the exit until the thread's
   * pending system calls finish, so the wait is limited.
   */
  onEnding(thread: number): void {
    const running = this.#running.get(thread);
    if (running !== undefined)
      realEnv.setTimer(EXIT_REPORT_TIMEOUT_MS, () => running.abort.abort(UNREPORTED_EXIT), true);
  }

  /** Marks the end of a thread as intended, so that it is not reported as a loss. */
  expectEnd(thread: number): void {
    const running = this.#running.get(thread);
    if (running !== undefined) running.stopping = true;
  }

  async destroy(): Promise<void> {
    for (const thread of this.#running.keys()) this.expectEnd(thread);
    await Promise.all(Array.from(this.#workers, (workers) => this.#destroy(workers)));
  }
}

function asError(thrown: unknown): never {
  throw thrown ?? new Error(`worker terminated by an uncaught ${String(thrown)}`);
}

function createEndedError(thread: number, cause?: unknown): QuorateError {
  if (cause === undefined) return runtimeError('thread_ended', { thread });
  const why = describeEnd(cause);
  // This happens when a deployment removes the directory that the application was started from.
  return runtimeError(why.endsWith('uv_cwd') ? 'working_directory_deleted' : 'thread_failed', { thread, why }, cause);
}

/** Describes why a thread ended, using the error's code and message. */
function describeEnd(cause: unknown): string {
  if (cause === undefined) return 'its task returned';
  const code = cause instanceof Error && (cause as { code?: unknown }).code;
  return typeof code === 'string' ? `${code}: ${messageOf(cause)}` : messageOf(cause);
}
