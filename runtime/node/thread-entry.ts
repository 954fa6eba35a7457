/** The entry point of a node's worker threads. It joins the node and runs until the thread is asked to stop. */
import { once } from 'node:events';
import { decodeOwn, encodeTerm } from '../codec/terms.ts';
import { realEnv } from '../env.ts';
import { runtimeError, stringOf, toPlainError, type PlainError } from '../errors.ts';
import { shareIoThread } from '../io/io-thread.ts';
import { RUNTIME_LOG } from '../log-messages.ts';
import { logLine, stderrLogger, writeLog } from '../log.ts';
import type { Scheduler } from '../process/scheduler.ts';
import type { ModuleTable } from '../process/spawn/load-function.ts';
import { nameAtom } from '../term/atom.ts';
import { describeValue } from '../term/describe-value.ts';
import { Exit } from '../term/exit-reason.ts';
import {
  createCatchUp,
  ENDED_NORMALLY,
  exposeControl,
  transferred,
  wrapControl,
  type NodeControl,
  type ThreadControl,
  type ThreadTask,
  type WorkerControl,
} from '../thread/control.ts';
import { NodeThread } from '../thread/node-thread.ts';
import { forwardReports } from '../thread/reports.ts';
import { startHeartbeat } from '../thread/watchdog.ts';
import { tcpTransport } from '../transport/tcp.ts';
import { setDefaultScheduler } from './default-scheduler.ts';
import { createModuleLoader, loadUrl } from './load-module.ts';
import { runOffloaded, type OffloadTask } from './offloading.ts';
import { createDirectory } from './open-directory.ts';
import { inApplicationCopy } from './own-copy.ts';
import { startNetwork, type StartedNetwork } from './start-network.ts';
import { processList, statsOf } from './thread-stats.ts';
import { registerTsx } from './tsx.ts';

/** Options for `createThreadEntry`. */
export interface ThreadEntryOptions {
  /** The functions that `spawn` and `offload` can find by module name on worker threads. Default: none. */
  readonly modules?: ModuleTable;
}

/** The task of a worker thread: to join the node, or to run one offloaded call. */
export type EntryTask = ThreadTask | OffloadTask;

/**
 * Creates the default export of a custom entry module for worker threads. A bundled application needs it to run its own
 * code on other threads, because its modules cannot be imported by URL.
 *
 * ```ts
 * export default createThreadEntry({ modules: { jobs: { render: () => 'done' } } });
 * ```
 *
 * Pass the URL of that module as the node's `threadEntry` option. It can be a separate bundle entry, or the
 * application's main file if the code for the main thread is guarded by `isMainThread`.
 */
export function createThreadEntry({ modules = {} }: ThreadEntryOptions = {}): (task: EntryTask) => Promise<unknown> {
  return inApplicationCopy<EntryTask, unknown>((task) => {
    flattenUncaught();
    guardExit();
    return 'exported' in task ? runOffloaded(task, modules) : runThread(task, modules);
  });
}

async function runThread(task: ThreadTask, modules: ModuleTable): Promise<typeof ENDED_NORMALLY> {
  const nodeControl = wrapControl<WorkerControl>(task.control);
  shareIoThread((port) => nodeControl.connectIo(transferred(port)));
  const { creation, systemThread, implicitSelf, tables, names, workers, placement, vitals, heartbeatMs, isolated } =
    task;
  const thread = new NodeThread({
    nodeName: nameAtom(task.nodeName),
    creation,
    thread: task.thread,
    systemThread,
    env: realEnv,
    implicitSelf,
    tables,
    names,
    workers,
    placement,
    vitals,
    modules,
    catchUp: createCatchUp(task),
    load: createModuleLoader(task.resolveFrom),
    ...(task.atomsMax === undefined ? {} : { atomsMax: task.atomsMax }),
  });
  const { scheduler } = thread;
  setDefaultScheduler(scheduler);
  aroundExit(thread.mesh.flush);
  // Announce the exit, because this thread's ports close only after the workers that it started have ended.
  aroundExit(() => void nodeControl.exits().catch(() => undefined));
  // Messages are accepted only after the preload. The control API is exposed at once, because comlink drops calls that
  // arrive earlier.
  const preloadError = preload(task.preload).then((failed) => {
    for (const [other, port] of task.ports) thread.mesh.attach(other, port);
    return failed;
  });
  const stopForwarding = forwardReports((kind, report) => void nodeControl.report(kind, report).catch(() => undefined));
  const stopped = new AbortController();
  if (isolated) endWithProcesses(scheduler, stopped);
  const stopHeartbeat = startHeartbeat(realEnv, vitals, task.thread, heartbeatMs, () => scheduler.processCount);
  exposeControl(createControl(thread, nodeControl, stopped, preloadError), task.control);
  await once(stopped.signal, 'abort');
  stopHeartbeat();
  stopForwarding();
  thread.mesh.close();
  task.control.close();
  return ENDED_NORMALLY;
}

/** Loads the modules in order. Resolves to the first error, or to null. */
async function preload(urls: readonly string[]): Promise<PlainError | null> {
  for (const url of urls) {
    try {
      await registerTsx();
      await loadUrl(url);
    } catch (cause) {
      return toPlainError(
        runtimeError('module_failed', { operation: 'preload', module: url, why: stringOf(cause) }, cause),
      );
    }
  }
  return null;
}

/** How long an isolated thread waits for its first process. */
const UNUSED_MS = 30_000;
/**
 * How long leftover code of the last process, such as a `finally` block, may run. It equals the default shutdown
 * timeout of a supervised worker.
 */
const AFTER_END_MS = 5000;

function endWithProcesses(scheduler: Scheduler, stopped: AbortController): void {
  const isEmpty = (): boolean => {
    for (const { duty } of scheduler.processes()) if (duty !== 'service') return false;
    return true;
  };
  const isIdle = (): boolean => scheduler.spawner.isIdle && isEmpty();
  const unused = realEnv.setTimer(UNUSED_MS, () => isIdle() && stopped.abort(), true);
  scheduler.onLessWork = (last) => {
    if (!scheduler.spawner.hasReceivedRequest || !isEmpty()) return;
    // A message that arrived just before the exit may have resumed the process's code, which no `kill` can reach now.
    if (last?.isInterrupted === true) scheduler.outside.enforceKill(last.pid, Infinity, AFTER_END_MS);
    unused.cancel();
    // Yield first, so that the exit signals of the last process are sent.
    realEnv.yieldTurn(() => isIdle() && stopped.abort());
  };
}

function createControl(
  thread: NodeThread,
  node: ReturnType<typeof wrapControl<NodeControl>>,
  stopped: AbortController,
  preloadError: Promise<PlainError | null>,
): ThreadControl {
  const { scheduler } = thread;
  let network: StartedNetwork | null = null;
  let isLoaded = false;
  void preloadError.then(() => (isLoaded = true));
  const whenLoaded = async (work: () => void | Promise<void>): Promise<void> =>
    isLoaded ? work() : preloadError.then(work);
  return {
    ready: () => preloadError,
    // Attach after the initial ports, some of which may belong to threads that have since been replaced.
    attach: (other, port, table) => whenLoaded(() => thread.attach(other, port, table)),
    threadLost: (other, reason) => whenLoaded(() => thread.threadLost(other, decodeOwn(reason))),
    processes: () => encodeTerm(processList(scheduler)),
    stats: () => statsOf(thread),
    async startNetwork(options, resolver) {
      const directory = createDirectory(options, resolver);
      try {
        network = await startNetwork(thread, options, { directory, env: realEnv, transport: tcpTransport }, node);
        return { port: network.port, error: null };
      } catch (error) {
        return { port: 0, error: toPlainError(error) };
      }
    },
    async stop() {
      await network?.stop();
      scheduler.stop(Exit.shutdown);
      realEnv.defer(() => stopped.abort());
    },
  };
}

// A worker thread must exit regardless of the application's exit listeners and their order.

type Emit = (event: string, ...args: unknown[]) => boolean;

const exitHooks: (() => void)[] = [];
const guards: WeakSet<Emit> = new WeakSet();

/** Catches errors from this thread's exit listeners. Such an error would leave the thread with timers but no I/O. */
function guardExit(): void {
  let { emit } = process as { emit: Emit };
  if (guards.has(emit)) return;
  emit = guarded(emit);
  // signal-exit replaces `process.emit` with a wrapper around the version that it saw when it was loaded.
  Object.defineProperty(process, 'emit', {
    configurable: true,
    get: () => emit,
    set(other: Emit) {
      emit = guards.has(other) ? other : guarded(other);
    },
  });
}

function guarded(emit: Emit): Emit {
  const guard: Emit = (event, ...args) => {
    if (event !== 'exit') return emit.call(process, event, ...args);
    for (const duty of exitHooks) duty();
    try {
      return emit.call(process, event, ...args);
    } catch (error) {
      writeLog(
        stderrLogger(),
        logLine(RUNTIME_LOG, '', { code: 'exit_listener_failed', detail: describeValue(error) }),
      );
      return true; // The exit, not this error, is why the thread ends.
    } finally {
      for (const duty of exitHooks) duty();
    }
  };
  guards.add(guard);
  return guard;
}

/** Runs a hook before the exit listeners, which may hang, and again after them, as they may have sent messages. */
function aroundExit(duty: () => void): void {
  exitHooks.push(duty);
}

// Converts uncaught errors to strings before they leave a worker thread. Node.js would copy everything attached to the
// error, and the OS process exits if the main thread cannot read the copy (deep nesting, circular causes).

const FIELDS = ['name', 'message', 'stack', 'code', 'cause', 'errors'] as const;
/** The maximum number of nested errors that are kept from `cause` and `errors`. */
const NESTED_ERRORS_MAX = 16;

/** Installs the conversion for this thread. The application's handlers still receive the original error. */
function flattenUncaught(): void {
  process.off('uncaughtExceptionMonitor', onUncaught).on('uncaughtExceptionMonitor', onUncaught);
}

/** Wraps the `emit` call that Node.js makes next, because only there can a handler that rethrows be detected. */
function onUncaught(): void {
  if (process.hasUncaughtExceptionCaptureCallback()) return;
  const emitter = process as { emit: (event: string, ...args: unknown[]) => boolean };
  const { emit } = emitter;
  emitter.emit = (event, ...args) => {
    if (event !== 'uncaughtException') return emit.call(process, event, ...args);
    emitter.emit = emit;
    let [thrown] = args;
    try {
      if (emit.call(process, event, ...args)) return true;
    } catch (again) {
      thrown = again;
    }
    return endWith(thrown);
  };
}

function endWith(thrown: unknown): never {
  // Call each exit listener only once, even if one of them calls `process.exit`.
  process.prependListener('exit', () => process.removeAllListeners('exit'));
  process.exitCode = 1;
  try {
    process.emit('exit', 1); // Node.js skips this event when a handler throws.
  } catch {
    // The original error is the one to report.
  }
  throw Object(thrown) === thrown ? flatten(thrown) : thrown;
}

function flatten(thrown: unknown, seen: Set<unknown> = new Set()): Error {
  seen.add(thrown);
  const flat = new Error(describeValue(thrown));
  flat.stack = flat.message;
  const within = (inner: unknown): Error | string =>
    inner instanceof Error && !seen.has(inner) && seen.size <= NESTED_ERRORS_MAX
      ? flatten(inner, seen)
      : describeValue(inner);
  for (const field of FIELDS) {
    try {
      const value = (thrown as Readonly<Record<string, unknown>>)[field];
      if (typeof value === 'string') Object.assign(flat, { [field]: value });
      else if (field === 'cause' && value !== undefined) flat.cause = within(value);
      else if (field === 'errors' && Array.isArray(value))
        Object.assign(flat, { errors: value.slice(0, NESTED_ERRORS_MAX).map(within) });
    } catch {
      // A getter of the thrown object failed, so the field is skipped.
    }
  }
  return flat;
}
