/**
 * The worker threads of a node, owned by piscina or by what stands in for it: one long-lived task per thread. Knows
 * which thread runs which task, ends threads, and says when one is gone and why; putting a new one in its place is the
 * node's decision.
 */
import type { TransferListItem } from 'node:worker_threads';
import { realEnv } from '../env.ts';
import { messageOf, runtimeError, type QuorateError } from '../errors.ts';
import { Exit, THREAD_EXIT } from '../term/exit-reason.ts';
import { tuple } from '../term/tuple.ts';
import { ENDED_IN_ORDER, type ThreadTask } from './control.ts';

/** Threads that run a function, as piscina has them. */
export interface Workers {
  run(task: unknown, options: { signal: AbortSignal; transferList?: TransferListItem[] }): Promise<unknown>;
  destroy(): Promise<void>;
}

export interface WorkersOptions {
  /** URL of the module whose default export runs in each. */
  readonly entry: string;
  /** Started at once. One that ends is not replaced before there is a task. */
  readonly firstThreads: number;
  readonly maxThreads: number;
  /** When a thread with nothing to do ends. */
  readonly idleMs: number;
  /** Most that the JavaScript heap of a thread may grow to, in megabytes. */
  readonly memoryLimitMb?: number | undefined;
}

export type OpenWorkers = (options: WorkersOptions) => Workers;

export interface ThreadPoolOptions {
  readonly open: OpenWorkers;
  /** The module that runs in each worker: a file URL. */
  readonly entry: string;
  /** Most that the JavaScript heap of a thread may grow to, in megabytes. */
  readonly memoryLimitMb?: number | undefined;
  /** A thread ended that nobody asked to stop. `reason` is the exit reason of its processes. */
  onLost(thread: number, reason: unknown, error: unknown): void;
}

/** How long Node has to say why a thread has ended. */
const WHY_MS = 3000;
const UNTOLD = new Error(
  'worker terminated by an exit or out of memory, and was held up by a file, an exit listener or the like',
);

interface Running {
  readonly abort: AbortController;
  /** Of calls under way. A race with the thread's end would keep every answer until then. */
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
      const cause: unknown = abort.signal.reason === UNTOLD ? UNTOLD : error.cause;
      this.#options.onLost(thread, running.killed ? Exit.killed : tuple(THREAD_EXIT, describeEnd(cause)), cause);
    });
  }

  /** With workers of its own: where one could not start, as without free file handles, piscina starts no more. */
  async #run(task: ThreadTask, signal: AbortSignal): Promise<void> {
    const { open, entry, memoryLimitMb } = this.#options;
    const workers = open({ entry, firstThreads: 1, maxThreads: 1, idleMs: Infinity, memoryLimitMb });
    this.#workers.add(workers);
    try {
      const transferList = [task.control, ...task.ports.map(([, port]) => port)];
      // piscina takes a null that nobody caught for no error
      if ((await workers.run(task, { signal, transferList }).catch(asError)) !== ENDED_IN_ORDER) asError(null);
    } finally {
      void this.#destroy(workers);
    }
  }

  async #destroy(workers: Workers): Promise<void> {
    // it rejects with the error of a thread that fails meanwhile
    if (this.#workers.delete(workers)) await workers.destroy().catch(() => undefined);
  }

  /** Settles as `call` does, or rejects with `thread_ended` when the thread ends first. */
  call<T>(thread: number, call: Promise<T>): Promise<T> {
    const running = this.#running.get(thread);
    if (running === undefined) return Promise.reject(createEndedError(thread));
    return new Promise((resolve, reject) => {
      running.rejects.add(reject);
      void call.then(resolve, reject).then(() => running.rejects.delete(reject));
    });
  }

  /** Terminates a thread, whatever it is doing. Its processes exit `killed`. */
  kill(thread: number): void {
    const running = this.#running.get(thread);
    if (running === undefined) return;
    running.killed = true;
    running.abort.abort();
  }

  /** It exits, or its ports have closed. Node may tell that only when the system has done all it was asked for. */
  onEnding(thread: number): void {
    const running = this.#running.get(thread);
    if (running !== undefined) realEnv.setTimer(WHY_MS, () => running.abort.abort(UNTOLD), true);
  }

  /** The end of this thread is asked for, not a loss. */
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
  throw thrown ?? new Error(`worker terminated by a throw of ${String(thrown)}`);
}

function createEndedError(thread: number, cause?: unknown): QuorateError {
  if (cause === undefined) return runtimeError('thread_ended', { thread });
  const why = describeEnd(cause);
  // This happens when a deployment removes the directory that the application was started from.
  return runtimeError(why.endsWith('uv_cwd') ? 'working_directory_deleted' : 'thread_failed', { thread, why }, cause);
}

/** Why a thread ended, in a word or a line: an error's code or message. */
function describeEnd(cause: unknown): string {
  if (cause === undefined) return 'its task returned';
  const code = cause instanceof Error && (cause as { code?: unknown }).code;
  return typeof code === 'string' ? `${code}: ${messageOf(cause)}` : messageOf(cause);
}
