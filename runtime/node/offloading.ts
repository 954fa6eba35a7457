/**
 * Runs CPU-bound functions on a separate thread pool so that they block no process, like the BEAM's dirty schedulers.
 * An offloaded function is not a process and receives only its arguments.
 *
 * The pool is created on the first call. When a call is aborted or its process exits, the call is removed from the
 * queue, or its thread is terminated and replaced.
 */
import { availableParallelism } from 'node:os';
import { decodeOwn, encodeTerm } from '../codec/terms.ts';
import { messageOf, QuorateError, runtimeError, toPlainError } from '../errors.ts';
import { Fifo } from '../fifo.ts';
import { describeType, invalidArgument, invalidType } from '../invalid-argument.ts';
import { onAbort } from '../on-abort.ts';
import { assertKnown } from '../process/assert-options.ts';
import { createNoThreadsError, type OffloadWork } from '../process/remote-delivery.ts';
import type { Scheduler } from '../process/scheduler.ts';
import { loadFunction, type ModuleTable } from '../process/spawn/load-function.ts';
import { isRequired } from '../required.ts';
import type { ThreadHost } from '../thread/node-thread.ts';
import type { OffloadAnswer } from '../thread/offload-answer.ts';
import type { Workers } from '../thread/pool.ts';
import { createModuleLoader } from './load-module.ts';
import type { CopyChoice } from './own-copy.ts';
import type { Threads } from './threads.ts';
import { loadWorkers } from './workers.ts';

/** Options for `offload`. */
export interface OffloadOptions {
  /** Aborts the call, even in an infinite loop, by terminating its thread. The call rejects with `aborted`. */
  readonly signal?: AbortSignal;
}

/** @param ended aborted when the calling process exits, after which the result is not needed */
export async function offloadFrom(
  scheduler: Scheduler,
  ended: AbortSignal | undefined,
  module: string,
  exported: string,
  args: readonly unknown[],
  options: OffloadOptions,
): Promise<unknown> {
  if (typeof module !== 'string' || typeof exported !== 'string' || !Array.isArray(args)) {
    throw invalidArgument(
      'offload',
      'arguments',
      'a module, an export name and an array',
      [module, exported, args].map(describeType),
    );
  }
  assertKnown(options, { signal: true }, 'offload');
  const { signal } = options;
  if (signal !== undefined && !(signal instanceof AbortSignal)) {
    throw invalidType('offload', 'signal', 'an AbortSignal', signal);
  }
  const work = { module, exported, args: encodeTerm(args) };
  const own = new AbortController();
  const stops = [signal, ended].map((given) => {
    const abort = (): void => own.abort(given?.reason);
    if (given?.aborted === true) abort();
    return onAbort(given, abort);
  });
  try {
    return await scheduler.outside.offload(work, own.signal);
  } finally {
    for (const stop of stops) stop();
  }
}

interface OffloadingOptions {
  /** The maximum number of threads. Default: the number of cores minus one, but at least one. */
  readonly threads?: number;
  readonly resolveFrom: string;
  /** The URL of the module that each thread runs. */
  readonly entry: string;
}

/** How long an idle thread is kept. */
const IDLE_MS = 10_000;

export class Offloading {
  readonly #options: OffloadingOptions;
  #pool: Promise<Workers> | null = null;
  readonly #threads: number;
  /** Calls wait here, because the pool does not start a new thread for its own queue after one is terminated. */
  readonly #waiting = new Fifo<() => boolean>();
  #running = 0;
  #isClosed = false;

  constructor(options: OffloadingOptions) {
    this.#options = options;
    this.#threads = options.threads ?? Math.max(1, availableParallelism() - 1);
  }

  /** @throws (rejects) `aborted`, or `thread_ended` if the function ran out of memory or called `process.exit` */
  async run(work: OffloadWork, signal: AbortSignal): Promise<OffloadAnswer> {
    if (signal.aborted) throw createAbortedError(work, signal);
    const { resolveFrom, entry } = this.#options;
    const task: OffloadTask = { ...work, resolveFrom, entry, required: isRequired };
    if (this.#running < this.#threads) this.#running += 1;
    else await this.#turn(work, signal);
    try {
      if (this.#isClosed) throw new Error('the node has stopped');
      this.#pool ??= this.#open();
      return (await (await this.#pool).run(task, { signal })) as OffloadAnswer;
    } catch (error) {
      if (signal.aborted) throw createAbortedError(work, signal);
      const why = messageOf(error);
      throw runtimeError('offload_thread_ended', { module: work.module, exported: work.exported, why }, error);
    } finally {
      this.#passTurn();
    }
  }

  #turn(work: OffloadWork, signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      const unlisten = onAbort(signal, () => reject(createAbortedError(work, signal)));
      this.#waiting.push(() => {
        unlisten();
        resolve();
        return !signal.aborted;
      });
    });
  }

  #passTurn(): void {
    for (let takes; (takes = this.#waiting.shift()) !== undefined;) if (takes()) return;
    this.#running -= 1;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    const pool = await this.#pool?.catch(() => null);
    await pool?.destroy();
  }

  async #open(): Promise<Workers> {
    const open = await loadWorkers().catch((error: unknown) => {
      this.#pool = null; // The next call retries.
      throw error;
    });
    return open({
      entry: this.#options.entry,
      firstThreads: 0,
      maxThreads: this.#threads,
      idleMs: IDLE_MS,
    });
  }
}

function createAbortedError(work: OffloadWork, signal: AbortSignal): QuorateError {
  return runtimeError('offload_aborted', { module: work.module, exported: work.exported }, signal.reason);
}

/** Creates the operations that thread 0 performs on behalf of all threads. */
export function createHost(threads: Threads | null, offloading: Offloading): ThreadHost {
  return {
    isolate: async (memoryLimitMb) => {
      if (threads === null) throw createNoThreadsError('spawn with isolated: true');
      return threads.isolate(memoryLimitMb);
    },
    enforceKill: (...asked) => threads?.enforceKill(...asked),
    offload: (work, signal) => offloading.run(work, signal),
  };
}

export interface OffloadTask extends CopyChoice {
  readonly module: string;
  readonly exported: string;
  readonly args: Uint8Array;
  readonly resolveFrom: string;
}

export async function runOffloaded(task: OffloadTask, modules: ModuleTable): Promise<OffloadAnswer> {
  let fn: (...args: never[]) => unknown;
  try {
    fn = await loadFunction(modules, createModuleLoader(task.resolveFrom), task.module, task.exported, 'offload');
  } catch (error) {
    return { failed: toPlainError(error) };
  }
  let result: unknown;
  try {
    result = await fn(...(decodeOwn(task.args) as never[]));
  } catch (thrown) {
    return thrown instanceof QuorateError ? { failed: toPlainError(thrown) } : encoded('thrown', thrown);
  }
  return encoded('result', result);
}

function encoded(kind: 'result' | 'thrown', value: unknown): OffloadAnswer {
  try {
    const bytes = encodeTerm(value);
    return kind === 'result' ? { result: bytes } : { thrown: bytes };
  } catch (error) {
    return { failed: toPlainError(error) };
  }
}
