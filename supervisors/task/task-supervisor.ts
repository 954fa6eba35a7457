/** `TaskSupervisor`: a `DynamicSupervisor` whose children are tasks. */
import { assertKnown, nameAtom, type OptionNames } from '../../runtime/internal.ts';
import type { Pid, Self } from '../../runtime/index.ts';
import { inProcess, requireCaller, type CallerOptions } from '../start/caller.ts';
import type { ChildSpec, Shutdown } from '../start/child-spec.ts';
import { DynamicSupervisor } from '../supervisor/dynamic-supervisor.ts';
import { SupervisorError } from '../errors.ts';
import type { MaybePromise, ServerRef } from '../server/gen-server-types.ts';
import type { ModuleStart } from '../start/load.ts';
import { runPlacedTask, runWaitingTask } from './task-process.ts';
import { STREAM, type StreamOptions, streamTasks } from './task-stream.ts';
import type { TaskFunction, TaskOutcome } from './task-result.ts';
import { awaitable, type Task } from './task.ts';

/** The options of a supervised task. */
export interface SupervisedTaskOptions extends CallerOptions {
  /** How the supervisor stops the task. Default: 5000 ms. */
  readonly shutdown?: Shutdown;
}

/**
 * The work of a supervised task. A function works only with a supervisor on the caller's thread.
 * `{ module, exported, args }` works on any thread of the node, and is called as `fn(self, ...args)`.
 */
export type SupervisedFunction<Result> = TaskFunction<Result> | ModuleStart;

/**
 * A supervisor for tasks. The tasks stop with the supervisor, and are not restarted by default. A failed task ends its
 * caller only if it was started with `async`.
 *
 * ```ts
 * const tasks = await TaskSupervisor.startLink();
 * const task = await TaskSupervisor.asyncNolink(tasks, () => risky());
 * const outcome = await Task.yield(task); // { kind: 'ok', value } or { kind: 'exit', reason }
 * ```
 *
 * Requests to a supervisor have no timeout. They reject with a CallError if the supervisor does not exist (`noproc`),
 * exits (`exit`), or is on an unreachable node (`noconnection`).
 *
 * Source: Elixir 1.14, `Task.Supervisor`.
 */
export class TaskSupervisor extends DynamicSupervisor {
  /**
   * Starts a task that is linked to both the supervisor and the calling process, which can await it.
   *
   * ```ts
   * const task = await TaskSupervisor.async(tasks, () => fetchPrice('tea'));
   * const price = await Task.await(task);
   * ```
   *
   * Source: Elixir 1.14, `Task.Supervisor.async/3`.
   *
   * @throws SupervisorError (rejects) `max_children`; `badarg` outside a process
   * @throws CallError (rejects) `noproc`, `exit`, `noconnection`
   */
  static async<Result>(
    supervisor: ServerRef,
    fn: SupervisedFunction<Result>,
    options: SupervisedTaskOptions = {},
  ): Promise<Task<Result>> {
    return startAwaited(
      requireCaller(options, 'TaskSupervisor.async', SUPERVISED),
      supervisor,
      fn,
      true,
      options.shutdown,
    );
  }

  /**
   * Like `async`, but without a link to the caller. If the task fails, the caller keeps running, and `Task.yield`
   * resolves to an `exit` outcome.
   *
   * ```ts
   * const task = await TaskSupervisor.asyncNolink(tasks, () => risky());
   * const outcome = await Task.yield(task);
   * ```
   *
   * Source: Elixir 1.14, `Task.Supervisor.async_nolink/3`.
   */
  static asyncNolink<Result>(
    supervisor: ServerRef,
    fn: SupervisedFunction<Result>,
    options: SupervisedTaskOptions = {},
  ): Promise<Task<Result>> {
    const self = requireCaller(options, 'TaskSupervisor.asyncNolink', SUPERVISED);
    return startAwaited(self, supervisor, fn, false, options.shutdown);
  }

  /**
   * Starts a task whose result is discarded, and resolves to its pid. The default `restart` is `temporary`.
   *
   * ```ts
   * await TaskSupervisor.startTask(tasks, () => sendMail(user));
   * ```
   *
   * Source: Elixir 1.14, `Task.Supervisor.start_child/3`.
   *
   * @throws SupervisorError (rejects) `max_children`
   * @throws CallError (rejects) `noproc`, `exit`, `noconnection`
   */
  static startTask(
    supervisor: ServerRef,
    fn: SupervisedFunction<unknown>,
    options: SupervisedTaskOptions & Pick<ChildSpec, 'restart'> = {},
  ): Promise<Pid> {
    return inProcess(options, 'TaskSupervisor.startTask', STARTED, (self) =>
      startChildTask(self, supervisor, fn, null, options.shutdown, options.restart),
    );
  }

  /**
   * Resolves to the pids of the running tasks.
   *
   * ```ts
   * const running = await TaskSupervisor.children(tasks);
   * ```
   *
   * Source: Elixir 1.14, `Task.Supervisor.children/1`.
   *
   * @throws CallError (rejects) `noproc`, `exit`, `noconnection`
   */
  static async children(supervisor: ServerRef, options?: CallerOptions): Promise<Pid[]> {
    const all = await DynamicSupervisor.whichChildren(supervisor, options);
    return all.flatMap(({ pid }) => (pid === undefined ? [] : [pid]));
  }

  /**
   * Like `Task.asyncStream`, but the tasks are supervised and not linked to the caller. A failed task yields an `exit`
   * outcome.
   *
   * ```ts
   * for await (const outcome of TaskSupervisor.asyncStream(tasks, urls, (url) => load(url))) console.log(outcome);
   * ```
   *
   * Source: Elixir 1.14, `Task.Supervisor.async_stream_nolink/4`.
   */
  static asyncStream<Item, Result>(
    supervisor: ServerRef,
    items: Iterable<Item> | AsyncIterable<Item>,
    fn: (item: Item, self: Self) => MaybePromise<Result>,
    options: StreamOptions & SupervisedTaskOptions = {},
  ): AsyncGenerator<TaskOutcome<Result>, void, undefined> {
    assertKnown(options, { ...STREAM, ...SUPERVISED }, 'TaskSupervisor.asyncStream');
    const start = (self: Self, run: TaskFunction<Result>): Promise<Task<Result>> =>
      startAwaited(self, supervisor, run, false, options.shutdown);
    return streamTasks(items, fn, start, { ...options, linked: false });
  }
}

const SUPERVISED: Readonly<Record<keyof SupervisedTaskOptions, true>> = { self: true, shutdown: true };
const STARTED: OptionNames = { ...SUPERVISED, restart: true };

async function startAwaited<Result>(
  self: Self,
  supervisor: ServerRef,
  fn: SupervisedFunction<Result>,
  link: boolean,
  shutdown: Shutdown | undefined,
): Promise<Task<Result>> {
  const pid = await startChildTask(self, supervisor, fn, self.pid, shutdown, undefined);
  if (link) self.link(pid);
  return awaitable(self, pid);
}

async function startChildTask(
  self: Self,
  supervisor: ServerRef,
  fn: SupervisedFunction<unknown>,
  owner: Pid | null,
  shutdown: Shutdown = 5000,
  restart: ChildSpec['restart'] = 'temporary',
): Promise<Pid> {
  const start: ChildSpec['start'] =
    typeof fn === 'function'
      ? (parent) => parent.spawnLink((own) => (owner === null ? fn(own) : runWaitingTask(own, owner, fn)))
      : {
          module: import.meta.url,
          exported: 'startLinkedTask',
          args: [{ module: fn.module, exported: fn.exported, args: fn.args }, owner],
        };
  const pid = await DynamicSupervisor.startChild(supervisor, { id: 'Task', start, restart, shutdown }, { self });
  if (pid !== undefined) return pid;
  throw new SupervisorError('start_failed', 'request_refused', 'Starting a task', nameAtom('ignore'));
}

/**
 * The start function of a supervised task that is given by module and export. It reads only the last two arguments,
 * because the supervisor's `extraArguments` come first and must not be mistaken for the module.
 *
 * @public
 */
export function startLinkedTask(self: Self, ...given: readonly unknown[]): Pid {
  const [start, owner] = given.slice(-2) as [ModuleStart, Pid | null];
  return self.spawnLink((own) => runPlacedTask(own, start, owner));
}
