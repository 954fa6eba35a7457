/**
 * Work that would hold up a thread's processes, on threads of its own: the BEAM's dirty schedulers. The pool is made at
 * the first call; a call that is aborted, or whose process ended, is taken out of the queue, or its thread is
 * terminated and replaced.
 */
import { availableParallelism } from 'node:os';
import { messageOf, runtimeError, type QuorateError } from '../errors.ts';
import { Fifo } from '../fifo.ts';
import { onAbort } from '../on-abort.ts';
import { createNoThreadsError, type OffloadWork } from '../process/outside.ts';
import type { ThreadHost } from '../thread/host.ts';
import type { OffloadAnswer } from '../thread/offload-answer.ts';
import type { Workers } from '../thread/pool.ts';
import { isRequired } from '../required.ts';
import type { OffloadTask } from './run-offloaded.ts';
import type { Threads } from './threads.ts';
import { loadWorkers } from './workers.ts';

export interface OffloadingOptions {
  /** Most threads; default: one less than the machine has cores, at least one. */
  readonly threads?: number;
  readonly resolveFrom: string;
  /** URL of the module that runs in each thread. */
  readonly entry: string;
}

/** An idle thread ends after this time. */
const IDLE_MS = 10_000;

export class Offloading {
  readonly #options: OffloadingOptions;
  #pool: Promise<Workers> | null = null;
  readonly #threads: number;
  /** Not in the pool's own queue, which gets no new thread when one is terminated. */
  readonly #waiting = new Fifo<() => boolean>();
  #running = 0;
  #isClosed = false;

  constructor(options: OffloadingOptions) {
    this.#options = options;
    this.#threads = options.threads ?? Math.max(1, availableParallelism() - 1);
  }

  /** @throws (rejects) `aborted`, `thread_ended` when the thread died of the work (out of memory, `process.exit`) */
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
      this.#pool = null; // the next call tries again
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

/** What the thread that started the node does for all threads. */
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
