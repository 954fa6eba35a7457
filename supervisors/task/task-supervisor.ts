/**
 * A supervisor of tasks: they end with it, are never restarted, and a task that fails takes nobody with it unless it
 * was started with `async`.
 *
 * ```ts
 * const tasks = await TaskSupervisor.startLink();
 * const task = await TaskSupervisor.asyncNolink(tasks, () => risky());
 * const outcome = await Task.yield(task); // { kind: 'ok', value } or { kind: 'exit', reason }
 * ```
 *
 * Source: Elixir 1.14, Task.Supervisor.
 */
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

export interface SupervisedTaskOptions extends CallerOptions {
  /** How the supervisor ends it; default 5000. */
  readonly shutdown?: Shutdown;
}

/**
 * A function for a supervisor of the caller's thread; an exported one, called with the task's self and its args, for
 * any.
 */
export type SupervisedFunction<Result> = TaskFunction<Result> | ModuleStart;

/**
 * A supervisor of tasks: they end with it and are never restarted.
 *
 * ```ts
 * const tasks = await TaskSupervisor.startLink();
 * const task = await TaskSupervisor.asyncNolink(tasks, () => risky());
 * ```
 */
export class TaskSupervisor extends DynamicSupervisor {
  /**
   * Starts a task linked to the supervisor and to the caller, which may await it. A supervisor that ends, or whose node
   * is lost, rejects it with a CallError `noproc`, `exit` or `noconnection`; there is no time-out.
   *
   * ```ts
   * const task = await TaskSupervisor.async(tasks, () => fetchPrice('tea'));
   * const price = await Task.await(task);
   * ```
   *
   * @throws SupervisorError (rejects) `max_children`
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
   * As `async` without the link to the caller: a task that fails is an outcome, not the caller's end. A supervisor that
   * ends, or whose node is lost, rejects it with a CallError `noproc`, `exit` or `noconnection`; there is no time-out.
   *
   * ```ts
   * const task = await TaskSupervisor.asyncNolink(tasks, () => risky());
   * const outcome = await Task.yield(task);
   * ```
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
   * Starts a task that nobody waits for. `restart`: default temporary. Resolves to its pid when it runs. A supervisor
   * that ends, or whose node is lost, rejects it with a CallError `noproc`, `exit` or `noconnection`; there is no
   * time-out.
   *
   * ```ts
   * await TaskSupervisor.startTask(tasks, () => sendMail(user));
   * ```
   *
   * @throws SupervisorError (rejects) `max_children`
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
   * The pids of its tasks. A supervisor that ends, or whose node is lost, rejects it with a CallError `noproc`, `exit`
   * or `noconnection`; there is no time-out.
   *
   * ```ts
   * const running = await TaskSupervisor.children(tasks);
   * ```
   */
  static async children(supervisor: ServerRef, options?: CallerOptions): Promise<Pid[]> {
    const all = await DynamicSupervisor.whichChildren(supervisor, options);
    return all.flatMap(({ pid }) => (pid === undefined ? [] : [pid]));
  }

  /**
   * As `Task.asyncStream`, with supervised tasks; one that fails is an outcome.
   *
   * ```ts
   * for await (const outcome of TaskSupervisor.asyncStream(tasks, urls, (url) => load(url))) console.log(outcome);
   * ```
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
 * The start function of a supervised task, for a supervisor on another thread. That one's `extraArguments` come first,
 * and must not be taken for the module.
 *
 * @public
 */
export function startLinkedTask(self: Self, ...given: readonly unknown[]): Pid {
  const [start, owner] = given.slice(-2) as [ModuleStart, Pid | null];
  return self.spawnLink((own) => runPlacedTask(own, start, owner));
}
