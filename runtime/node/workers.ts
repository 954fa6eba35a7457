/**
 * Creates worker threads. Normally piscina manages them, and it is imported when the first node starts. Piscina starts
 * threads from its own files, which a bundled application lacks. There, each task gets a new thread that runs inlined
 * code.
 */
import { once } from 'node:events';
import {
  MessageChannel,
  Worker,
  workerData,
  type MessagePort,
  type TransferListItem,
  type WorkerOptions,
} from 'node:worker_threads';
import { runtimeError } from '../errors.ts';
import { importPiscina } from '../imports.ts';
import type { OpenWorkers, Workers, WorkersOptions } from '../thread/pool.ts';
import { bundled } from './bundled.ts';
import { assertFreeDescriptors } from './file-descriptors.ts';

/** The `workerData` that marks a thread as started by a node. Every copy of the library can read it. */
const NODE_THREAD_MARKER = { isOfQuorate: true } as const;

/** @throws `badarg` in a node's worker thread, where an application module would otherwise start a second node */
export function assertOwnThread(): void {
  if ((workerData as Partial<typeof NODE_THREAD_MARKER> | null)?.isOfQuorate !== true) return;
  throw runtimeError('start_in_worker', {});
}

export async function loadWorkers(): Promise<OpenWorkers> {
  assertFreeDescriptors('Cannot start a thread');
  if (bundled !== null) {
    const code = await bundled.loadThreadCode();
    return (options) => new BundledWorkers(code.default, options);
  }
  // Modules have `quorate:` URLs when the package is bundled (see scripts/bundle.ts).
  if (import.meta.url.startsWith('quorate:')) {
    throw runtimeError('bundled_without_threads', {});
  }
  const { Piscina } = await importPiscina();
  return ({ entry, firstThreads, maxThreads, idleMs, memoryLimitMb }) => {
    const piscina = new Piscina({
      filename: entry,
      minThreads: firstThreads,
      maxThreads,
      concurrentTasksPerWorker: 1,
      idleTimeout: idleMs,
      // The default lets an idle worker sleep in Atomics.wait, where its timers and ports stop.
      atomics: 'disabled',
      recordTiming: false,
      workerData: NODE_THREAD_MARKER,
      ...limitHeap(memoryLimitMb),
    });
    // Otherwise piscina replaces a thread that ends, even during `destroy`, and the replacement would never be stopped.
    piscina.options.minThreads = 0;
    const waiting = new Set<(error: unknown) => void>();
    // A thread that fails to start has no task to reject, so the queued tasks would wait forever.
    piscina.on('error', (error: unknown) => {
      if (piscina.threads.length > 0) return;
      for (const reject of waiting) reject(error);
      void piscina.destroy();
    });
    return {
      run: (task, options) =>
        new Promise((resolve, reject) => {
          waiting.add(reject);
          void (piscina as Workers)
            .run(task, options)
            .then(resolve, reject)
            .then(() => waiting.delete(reject));
        }),
      destroy: () => piscina.destroy(),
    };
  };
}

/** The `workerData` of bundled-entry.ts. */
export interface BundledTask {
  readonly entry: string;
  readonly task: unknown;
  /** The port for the result. */
  readonly answer: MessagePort;
}

class BundledWorkers implements Workers {
  readonly #code: string;
  readonly #options: WorkersOptions;
  readonly #running = new Map<Worker, Promise<unknown>>();

  constructor(code: string, options: WorkersOptions) {
    this.#code = code;
    this.#options = options;
  }

  async run(task: unknown, { signal, transferList = [] }: Parameters<Workers['run']>[1]): Promise<unknown> {
    const { maxThreads } = this.#options;
    const aborted = new Promise<never>((_, reject) => {
      signal.addEventListener('abort', () => reject(signal.reason as Error), { once: true });
    });
    while (this.#running.size >= maxThreads) await Promise.race([aborted, ...this.#running.values()]);
    const { port1, port2: answer } = new MessageChannel();
    const worker = this.#start({ task, answer }, [...transferList, answer]);
    const ended = new Promise<never>((_, reject) => {
      worker.once('error', reject);
      worker.once('exit', (code) => reject(new Error(`worker exited with code: ${code}`)));
    });
    try {
      const [result] = await Promise.race([once(port1, 'message') as Promise<[unknown]>, ended, aborted]);
      return result;
    } finally {
      port1.close();
      void worker.terminate();
    }
  }

  async destroy(): Promise<void> {
    await Promise.all([...this.#running.keys()].map((worker) => worker.terminate()));
  }

  #start(work: Pick<BundledTask, 'task' | 'answer'>, transferList: TransferListItem[]): Worker {
    const { entry, memoryLimitMb } = this.#options;
    const given: BundledTask = { ...NODE_THREAD_MARKER, entry, ...work };
    const limits = limitHeap(memoryLimitMb);
    const worker = new Worker(this.#code, { eval: true, workerData: given, transferList, ...limits });
    const ended = once(worker, 'exit').catch(() => undefined);
    this.#running.set(worker, ended);
    void ended.then(() => this.#running.delete(worker));
    return worker;
  }
}

const limitHeap = (megabytes: number | undefined): Pick<WorkerOptions, 'resourceLimits'> =>
  megabytes === undefined ? {} : { resourceLimits: { maxOldGenerationSizeMb: megabytes } };
