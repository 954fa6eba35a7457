/**
 * What runs in each worker thread of a node: takes part in it until it is told to stop. The task lasts as long as the
 * thread.
 *
 * Programs that are bundled need it when code of theirs runs on other threads: `threadEntry: import.meta.url` for
 * `LocalNode.start`, and in the same file `export default createThreadEntry()`, with what only the main thread does
 * behind `isMainThread`. It may as well be a module of its own, built as an entry beside the program; functions in
 * `modules` are found by the names given there.
 */
import { once } from 'node:events';
import { decodeOwn, encodeTerm } from '../codec/terms.ts';
import { realEnv } from '../env.ts';
import { runtimeError, stringOf, toPlainError, type PlainError } from '../errors.ts';
import type { Scheduler } from '../process/scheduler.ts';
import type { ModuleTable } from '../process/spawn/load-function.ts';
import { nameAtom } from '../term/atom.ts';
import { Exit } from '../term/exit-reason.ts';
import {
  catchingUp,
  ENDED_IN_ORDER,
  exposeControl,
  wrapControl,
  type NodeControl,
  type ThreadControl,
  type ThreadTask,
} from '../thread/control.ts';
import { startBeating } from '../thread/vitals.ts';
import { NodeThread } from '../thread/node-thread.ts';
import { processList } from '../thread/process-list.ts';
import { forwardReports } from '../thread/reports.ts';
import { tcpTransport } from '../transport/tcp.ts';
import { setDefaultScheduler } from './default.ts';
import { createDirectory } from './open-directory.ts';
import { createModuleLoader, loadUrl } from './load-module.ts';
import { startNetwork, type StartedNetwork } from './start-network.ts';
import { inRightCopy } from './own-copy.ts';
import { runOffloaded, type OffloadTask } from './run-offloaded.ts';
import { aroundExit, guardExit } from './thread-exit.ts';
import { statsOf } from './thread-stats.ts';
import { registerTsx } from './tsx.ts';
import { flattenUncaught } from './uncaught.ts';

export interface ThreadEntryOptions {
  /** Modules that processes can be started from by name: module name -> exported name -> function. */
  readonly modules?: ModuleTable;
}

/** To take part in the node, or to run one offloaded call. */
export type EntryTask = ThreadTask | OffloadTask;

/**
 * What a thread's module exports as its default.
 *
 * ```ts
 * export default createThreadEntry({ modules: { jobs: { render: () => 'done' } } });
 * ```
 */
export function createThreadEntry({ modules = {} }: ThreadEntryOptions = {}): (task: EntryTask) => Promise<unknown> {
  return inRightCopy<EntryTask, unknown>((task) => {
    flattenUncaught();
    guardExit();
    return 'exported' in task ? runOffloaded(task, modules) : runThread(task, modules);
  });
}

async function runThread(task: ThreadTask, modules: ModuleTable): Promise<typeof ENDED_IN_ORDER> {
  const nodeControl = wrapControl<NodeControl & { exits(): void }>(task.control);
  const { creation, systemThread, implicitSelf, tables, names, workers, placement, vitals, beatMs, isolated } = task;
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
    catchUp: catchingUp(task),
    load: createModuleLoader(task.resolveFrom),
    ...(task.atomsMax === undefined ? {} : { atomsMax: task.atomsMax }),
  });
  const { scheduler } = thread;
  setDefaultScheduler(scheduler);
  aroundExit(thread.mesh.flush);
  // its ports close only when the workers that it has started are gone
  aroundExit(() => void nodeControl.exits().catch(() => undefined));
  // Nothing that others send comes in before; control does, since comlink drops what comes when nothing is exposed.
  const unloaded = preload(task.preload).then((failed) => {
    for (const [other, port] of task.ports) thread.mesh.attach(other, port);
    return failed;
  });
  const stopForwarding = forwardReports((kind, report) => void nodeControl.report(kind, report).catch(() => undefined));
  const stopped = new AbortController();
  if (isolated) endWithProcesses(scheduler, stopped);
  const stopBeating = startBeating(realEnv, vitals, task.thread, beatMs, () => scheduler.processCount);
  exposeControl(createControl(thread, nodeControl, stopped, unloaded), task.control);
  await once(stopped.signal, 'abort');
  stopBeating();
  stopForwarding();
  thread.mesh.close();
  task.control.close();
  return ENDED_IN_ORDER;
}

/** What kept one of them from being loaded, or null. */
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

/** How long an isolated thread waits for its process. */
const UNUSED_MS = 30_000;
/** For what is left of its last process, as a `finally`; as long as a supervisor gives a worker. */
const AFTER_END_MS = 5000;

function endWithProcesses(scheduler: Scheduler, stopped: AbortController): void {
  const isEmpty = (): boolean => {
    for (const { duty } of scheduler.processes()) if (duty !== 'servant') return false;
    return true;
  };
  const isLeft = (): boolean => scheduler.spawner.isIdle && isEmpty();
  const unused = realEnv.setTimer(UNUSED_MS, () => isLeft() && stopped.abort(), true);
  scheduler.onLessWork = (last) => {
    if (!scheduler.spawner.wasAsked || !isEmpty()) return;
    // A message that came with its end may have set its code going, and no kill reaches that any more.
    if (last?.isCutShort === true) scheduler.outside.enforceKill(last.pid, Infinity, AFTER_END_MS);
    unused.cancel();
    // What the last process sent as it ended leaves first.
    realEnv.yieldTurn(() => isLeft() && stopped.abort());
  };
}

function createControl(
  thread: NodeThread,
  node: ReturnType<typeof wrapControl<NodeControl>>,
  stopped: AbortController,
  unloaded: Promise<PlainError | null>,
): ThreadControl {
  const { scheduler } = thread;
  let network: StartedNetwork | null = null;
  let isLoaded = false;
  void unloaded.then(() => (isLoaded = true));
  const whenLoaded = async (work: () => void | Promise<void>): Promise<void> =>
    isLoaded ? work() : unloaded.then(work);
  return {
    ready: () => unloaded,
    // after the ports that this thread began with, some of which may be those of threads that have ended since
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
