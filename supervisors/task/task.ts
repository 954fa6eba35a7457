/**
 * The `Task` class: starts a function in its own process and awaits the result.
 *
 * Invariants:
 * - Only the owner of a task receives its result.
 * - The result is sent to an alias of the owner's monitor, so the owner gets either the result or a DOWN, never both.
 * - Once a task is abandoned, its result is never delivered.
 */
import {
  assertKnown,
  assertTimeout,
  currentSelf,
  withoutUndefined,
  innerOf,
  invalidType,
  nameAtom,
  samePid,
  scheduler,
  tuple2,
  tuple3,
  type OptionNames,
} from '../../runtime/internal.ts';
import { Exit, type Atom, type Pid, type Ref, type Self } from '../../runtime/index.ts';
import { otpError, type CallError } from '../errors.ts';
import {
  abandon,
  ABANDONED,
  createTakenError,
  isOpen,
  failsIfTaken,
  markOf,
  markOfAll,
  monitorForAnswer,
  receiveAnswer,
} from '../server/pending-reply.ts';
import { createExitError, timeoutTerm } from '../server/call.ts';
import type { MaybePromise } from '../server/gen-server-types.ts';
import { killUnlessDown } from '../start/await-exit.ts';
import { CALL_OPTIONS, CALLER_OPTIONS, requireCaller, type CallerOptions } from '../start/caller.ts';
import type { ChildOptions, ChildSpec, StartPlace } from '../start/child-spec.ts';
import type { ModuleStart } from '../start/load.ts';
import { sendGo, startPlacedTask } from './task-process.ts';
import {
  isResultOf,
  readOutcome,
  refOfResult,
  type TaskFunction,
  type TaskHandle,
  type TaskOutcome,
} from './task-result.ts';
import { STREAM, streamTasks, type StreamOptions } from './task-stream.ts';

/** The options for awaiting tasks. */
export interface TaskOptions extends CallerOptions {
  /** The total time to wait, in milliseconds, or `Infinity`. Default: 5000. */
  readonly timeoutMs?: number;
}

const TASK_TIMEOUT_MS = 5000;
const TASK: Atom = nameAtom('Task');

/**
 * Runs a function once in its own process and delivers the result.
 *
 * ```ts
 * const task = Task.async(() => fetchPrice('tea'));
 * const price = await Task.await(task);
 * ```
 *
 * A task is linked to the process that started it, which is its owner. Only the owner can await the task, and any other
 * caller gets `badarg`. The result is a message `{Ref, Result}`, which `Task.await` takes from the mailbox. A server
 * that does not await its task receives that message in `handleInfo`, and can decode it with `Task.readResult`.
 *
 * The result is delivered once, to all waits that are pending at that time. If one wait abandons the task, the others
 * get an `exit` with the reason `abandoned`.
 *
 * Source: Elixir 1.14, `Task`.
 */
export class Task<Result = unknown> implements TaskHandle {
  /** The process that runs the task. */
  readonly pid: Pid;
  /** The reference that tags the result message. */
  readonly ref: Ref;
  /** The process that started the task. */
  readonly owner: Pid;
  /** @internal Carries the result type for inference. It does not exist at run time. */
  declare readonly '~result'?: Result;

  /** @internal Use `Task.async`. */
  constructor(pid: Pid, ref: Ref, owner: Pid) {
    this.pid = pid;
    this.ref = ref;
    this.owner = owner;
  }

  /**
   * Starts `fn` in a process on the caller's thread, linked to the caller.
   *
   * ```ts
   * const task = Task.async(() => fetchPrice('tea'));
   * ```
   *
   * Source: Elixir 1.14, `Task.async/1`.
   *
   * @throws `badarg` outside a process
   */
  static async<Result>(fn: TaskFunction<Result>, options?: CallerOptions): Task<Result> {
    return startTask(requireCaller(options, 'Task.async'), fn, true);
  }

  /**
   * Like `async`, but runs an exported function as `fn(self, ...args)` on the given thread. Resolves when the process
   * has been spawned. If the module cannot be loaded, the task fails.
   *
   * ```ts
   * const task = await Task.asyncPlaced({ module: import.meta.url, exported: 'render', args: [page] }, { thread: 1 });
   * ```
   *
   * Source: Elixir 1.14, `Task.async/3`, which has no choice of thread.
   */
  static async asyncPlaced(
    start: ModuleStart,
    options: CallerOptions & { readonly thread?: number } = {},
  ): Promise<Task> {
    const self = requireCaller(options, 'Task.asyncPlaced', { ...CALLER_OPTIONS, thread: true });
    const where = options.thread === undefined ? {} : { thread: options.thread };
    return awaitable(self, await startPlacedTask(self, start, { ...where, link: true }));
  }

  /**
   * Waits for the result of a task. The default timeout is 5000 ms. After a timeout, the task keeps running and its
   * result is dropped. A failed task also ends its owner through the link, unless the owner traps exits.
   *
   * ```ts
   * const price = await Task.await(task, { timeoutMs: 1000 });
   * ```
   *
   * Source: Elixir 1.14, `Task.await/2`.
   *
   * @throws CallError (rejects) `timeout`, or `exit` if the task exited without a result
   */
  static async await<Result>(task: Task<Result>, options: TaskOptions = {}): Promise<Result> {
    const { timeoutMs = TASK_TIMEOUT_MS } = options;
    const self = ownerOf(task, options, 'Task.await', CALL_OPTIONS);
    const outcome = (await receiveOutcome(self, task, timeoutMs)) ?? (await abandonOnTimeout(self, task));
    if (outcome?.kind === 'ok') return outcome.value;
    throw createTaskError('await', task, outcome, timeoutMs);
  }

  /**
   * Waits for several tasks with one timeout (default: 5000 ms), and resolves to their results in task order. The first
   * failure ends the wait, and the other results are dropped.
   *
   * ```ts
   * const [tea, milk] = await Task.awaitMany([teaTask, milkTask]);
   * ```
   *
   * Source: Elixir 1.14, `Task.await_many/2`.
   *
   * @throws CallError (rejects) `timeout`, `exit`
   */
  static async awaitMany<Results extends readonly unknown[]>(
    tasks: { readonly [K in keyof Results]: Task<Results[K]> },
    options: TaskOptions = {},
  ): Promise<Results> {
    const { timeoutMs = TASK_TIMEOUT_MS } = options;
    const outcomes = await outcomesOf(tasks as readonly Task[], options, 'Task.awaitMany', ({ kind }) => kind === 'ok');
    const open = (tasks as readonly Task[]).filter((task) => outcomes.get(task)?.kind !== 'ok');
    const failed = open.find((task) => outcomes.has(task)) ?? open[0];
    const outcomeOf = (task: Task): { value?: unknown; reason?: unknown } => outcomes.get(task) ?? {};
    if (failed === undefined)
      return (tasks as readonly Task[]).map((task) => outcomeOf(task).value) as unknown as Results;
    dropResults(requireCaller(options, 'Task.awaitMany', CALL_OPTIONS), open);
    throw createTaskError('await', failed, outcomeOf(failed), timeoutMs);
  }

  /**
   * Resolves to the outcome of a task, or to undefined after `timeoutMs` (default: 5000). After a timeout, the task
   * keeps running and can be awaited again. If the task failed or its thread was lost, the outcome is an `exit`.
   *
   * ```ts
   * const outcome = await Task.yield(task, { timeoutMs: 100 });
   * ```
   *
   * Source: Elixir 1.14, `Task.yield/2`.
   */
  static yield<Result>(task: Task<Result>, options: TaskOptions = {}): Promise<TaskOutcome<Result> | undefined> {
    const self = ownerOf(task, options, 'Task.yield', CALL_OPTIONS);
    return receiveOutcome(self, task, options.timeoutMs ?? TASK_TIMEOUT_MS);
  }

  /**
   * Like `yield`, for several tasks with one timeout. The outcomes are in task order.
   *
   * ```ts
   * const outcomes = await Task.yieldMany(tasks, { timeoutMs: 100 });
   * ```
   *
   * Source: Elixir 1.14, `Task.yield_many/2`.
   */
  static async yieldMany<Result>(
    tasks: readonly Task<Result>[],
    options: TaskOptions = {},
  ): Promise<(TaskOutcome<Result> | undefined)[]> {
    const outcomes = await outcomesOf(tasks, options, 'Task.yieldMany', () => true);
    return tasks.map((task) => outcomes.get(task));
  }

  /**
   * Unlinks and stops a task. The task gets the exit signal `shutdown`, and is killed after `shutdown` milliseconds
   * (default: 5000). `brutalKill` kills it immediately. When the task has exited, the promise resolves to:
   *
   * - an `ok` outcome if the task had already produced a result;
   * - undefined if the task exited as requested;
   * - an `exit` outcome otherwise, with `killed` if it took too long, or `noproc` if it had already been awaited.
   *
   * ```ts
   * await Task.shutdown(task, 1000);
   * ```
   *
   * Source: Elixir 1.14, `Task.shutdown/2`.
   */
  static async shutdown<Result>(
    task: Task<Result>,
    shutdown: number | 'infinity' | 'brutalKill' = TASK_TIMEOUT_MS,
    options?: CallerOptions,
  ): Promise<TaskOutcome<Result> | undefined> {
    const self = ownerOf(task, options, 'Task.shutdown');
    const timeoutMs = shutdown === 'infinity' || shutdown === 'brutalKill' ? Infinity : shutdown;
    assertTimeout({ timeoutMs }, 'Task.shutdown');
    const [signal, expectedReason] =
      shutdown === 'brutalKill' ? [Exit.kill, Exit.killed] : [Exit.shutdown, Exit.shutdown];
    const outcome = await endTask<Result>(self, task, signal, timeoutMs);
    return outcome.kind === 'exit' && outcome.reason === expectedReason ? undefined : outcome;
  }

  /**
   * Unlinks a task and discards its result. The task keeps running.
   *
   * ```ts
   * Task.ignore(task);
   * ```
   *
   * Source: Elixir 1.14, `Task.ignore/1`.
   */
  static ignore(task: Task, options?: CallerOptions): void {
    const self = ownerOf(task, options, 'Task.ignore');
    self.unlink(task.pid);
    if (!abandon(self, task.ref, task.pid))
      innerOf(self).takeFirst((one) => isResultOf(task.ref, one), markOf(self, task.ref));
  }

  /**
   * Returns the outcome if `message` is the result or the DOWN message of this task, and undefined otherwise. Use it in
   * a server's `handleInfo`.
   *
   * ```ts
   * const outcome = Task.readResult(task, message);
   * ```
   */
  static readResult<Result>(task: Task<Result>, message: unknown): TaskOutcome<Result> | undefined {
    return isResultOf(task.ref, message) ? readOutcome(task, message) : undefined;
  }

  /**
   * Runs `fn` in an unlinked process and discards the result. It also works outside a process.
   *
   * ```ts
   * Task.start(() => sendMail(user));
   * ```
   *
   * Source: Elixir 1.14, `Task.start/1`.
   */
  static start(fn: TaskFunction<unknown>, options?: CallerOptions): Pid {
    assertKnown(options, CALLER_OPTIONS, 'Task.start');
    const self = options?.self ?? currentSelf();
    return self === undefined ? scheduler().spawn(fn) : self.spawn(fn);
  }

  /**
   * Like `start`, but links the task to the caller, as the start function of a supervised child must.
   *
   * ```ts
   * const pid = Task.startLink(() => sendMail(user));
   * ```
   *
   * Source: Elixir 1.14, `Task.start_link/1`.
   *
   * @throws `badarg` outside a process
   */
  static startLink(fn: TaskFunction<unknown>, options?: CallerOptions): Pid {
    return requireCaller(options, 'Task.startLink').spawnLink(fn);
  }

  /**
   * Returns the child spec of a task. The default id is `Task`, and the default `restart` is `temporary`.
   *
   * ```ts
   * const children = [Task.childSpec(() => warmCache(), { id: 'warm' })];
   * ```
   *
   * Source: Elixir 1.14, `Task.child_spec/1`.
   */
  static childSpec(fn: TaskFunction<unknown>, options: Omit<ChildOptions, keyof StartPlace> = {}): ChildSpec {
    return { id: 'Task', start: (self) => self.spawnLink(fn), restart: 'temporary', ...withoutUndefined(options) };
  }

  /**
   * Runs `fn` for each item in its own process, at most `maxConcurrency` at a time, and yields the outcomes. No task
   * starts until iteration begins. Leaving the loop early kills the running tasks.
   *
   * A failed task ends the calling process, unless that process traps exits. If it does, or outside a process, the
   * failure is yielded as an `exit` outcome.
   *
   * ```ts
   * const outcomes = Task.asyncStream(urls, (url) => load(url), { maxConcurrency: 4 });
   * for await (const outcome of outcomes) console.log(outcome);
   * ```
   *
   * Source: Elixir 1.14, `Task.async_stream/3`.
   *
   * @throws CallError (while iterating) `timeout` if a task takes longer than `timeoutMs` (default: 5000)
   */
  static asyncStream<Item, Result>(
    items: Iterable<Item> | AsyncIterable<Item>,
    fn: (item: Item, self: Self) => MaybePromise<Result>,
    options: StreamOptions & CallerOptions = {},
  ): AsyncGenerator<TaskOutcome<Result>, void, undefined> {
    assertKnown(options, { ...STREAM, ...CALLER_OPTIONS }, 'Task.asyncStream');
    const start = (self: Self, run: TaskFunction<Result>): Promise<Task<Result>> =>
      Promise.resolve(startTask(self, run, true));
    return streamTasks(items, fn, start, { ...options, linked: true });
  }
}

/** @internal Starts a task that `self` owns, on the same thread. */
function startTask<Result>(self: Self, fn: TaskFunction<Result>, link: boolean): Task<Result> {
  // The new process runs only after this function has returned, so `ref` is initialized by then.
  const pid = self.spawn(async (own) => reply(own, ref, await fn(own)), { link });
  const ref: Ref = monitorForAnswer(self, pid);
  return new Task<Result>(pid, ref, self.pid);
}

function reply(own: Self, ref: Ref, result: unknown): void {
  own.send(ref, tuple2(ref, result));
}

/** @internal Makes `self` the owner of the task that waits in `pid`, by sending it the reference for the result. */
export function awaitable<Result>(self: Self, pid: Pid): Task<Result> {
  const ref = monitorForAnswer(self, pid);
  sendGo(self, pid, ref);
  return new Task<Result>(pid, ref, self.pid);
}

function ownerOf(task: Task, options: CallerOptions | undefined, what: string, names?: OptionNames): Self {
  const self = requireCaller(options, what, names);
  if (task instanceof Promise) throw invalidType(what, 'task', 'a task', task);
  if (samePid(self.pid, task.owner)) return self;
  throw otpError('not_task_owner', { operation: what, owner: task.owner.toString(), pid: self.pid.toString() });
}

async function receiveOutcome<Result>(
  self: Self,
  task: Task<Result>,
  timeoutMs: number,
): Promise<TaskOutcome<Result> | undefined> {
  const isResult = (message: unknown): message is readonly unknown[] => isResultOf(task.ref, message);
  const message = await receiveAnswer(self, task.ref, isResult, timeoutMs);
  return message === null ? undefined : readOutcome(task, message);
}

async function outcomesOf<Result>(
  tasks: readonly Task<Result>[],
  options: TaskOptions,
  what: string,
  continuesAfter: (outcome: TaskOutcome<Result>) => boolean,
): Promise<ReadonlyMap<TaskHandle, TaskOutcome<Result>>> {
  const [self] = tasks.map((task) => ownerOf(task, options, what, CALL_OPTIONS));
  const { timeoutMs = TASK_TIMEOUT_MS } = options;
  return self === undefined ? new Map() : receiveEach(self, tasks, timeoutMs, continuesAfter);
}

/** Handles a timeout. A result that arrived between the deadline and the removal of the alias is still used. */
async function abandonOnTimeout<Result>(self: Self, task: Task<Result>): Promise<TaskOutcome<Result> | undefined> {
  return abandon(self, task.ref, task.pid) ? undefined : receiveOutcome(self, task, 0);
}

/** The exit reason is `{Why, {Task, Function, [Pid, Timeout]}}`. An outcome without a reason means a timeout. */
function createTaskError(
  fn: string,
  task: Task,
  outcome: { reason?: unknown } | undefined,
  timeoutMs: number,
): CallError {
  const timedOut = outcome === undefined || !('reason' in outcome);
  const found = timedOut ? Exit.timeout : outcome.reason;
  const reason = tuple2(found, tuple3(TASK, nameAtom(fn), [task.pid, timeoutTerm(timeoutMs)]));
  const code = timedOut ? 'timeout' : 'exit';
  return createExitError({ code, why: found }, reason, `task ${task.pid.toString()}`, timeoutMs);
}

/**
 * Collects outcomes in arrival order until all have arrived or the timeout expires. Searching the mailbox for each task
 * separately would take quadratic time.
 */
async function receiveEach<Result>(
  self: Self,
  tasks: readonly TaskHandle[],
  timeoutMs: number,
  continuesAfter: (outcome: TaskOutcome<Result>) => boolean,
): Promise<Map<TaskHandle, TaskOutcome<Result>>> {
  const outcomes = new Map<TaskHandle, TaskOutcome<Result>>();
  const awaited = new Map(tasks.map((task) => [task.ref.key as string | undefined, task]));
  const isAwaited = (message: unknown): message is unknown => awaited.has(refOfResult(message)?.key);
  const shouldContinue = (message: unknown): boolean => {
    const task = awaited.get(refOfResult(message)?.key);
    if (task === undefined) return true;
    const outcome = readOutcome<Result>(task, message as readonly unknown[]);
    awaited.delete(task.ref.key);
    outcomes.set(task, outcome);
    return continuesAfter(outcome) && awaited.size > 0;
  };
  if (failsIfTaken(self, timeoutMs)) assertNoneTaken(self, tasks);
  if (!innerOf(self).takeAll(isAwaited, markOfAll(self, tasks)).every(shouldContinue)) return outcomes;
  await innerOf(self).receiveWhile(
    tasks.map(({ ref }) => ref),
    isAwaited,
    shouldContinue,
    timeoutMs,
  );
  return outcomes;
}

/** Throws if a result was already consumed. It removes no message, so the other results can still be awaited. */
function assertNoneTaken(self: Self, tasks: readonly TaskHandle[]): void {
  const missing = new Set(tasks.filter(({ ref }) => !isOpen(self, ref)).map(({ ref }) => ref.key));
  const markPresent = (message: unknown): message is never => (missing.delete(refOfResult(message)?.key ?? ''), false);
  if (missing.size > 0) innerOf(self).takeFirst(markPresent, markOfAll(self, tasks));
  if (missing.size > 0) throw createTakenError();
}

/** Drops the results that have arrived and those that are still outstanding. */
function dropResults(self: Self, tasks: readonly TaskHandle[]): void {
  const refs = new Set<string | undefined>(tasks.map(({ ref }) => ref.key));
  for (const { ref, pid } of tasks) abandon(self, ref, pid);
  innerOf(self).takeAll((message): message is unknown => refs.has(refOfResult(message)?.key), markOfAll(self, tasks));
}

/** Sends the exit signal, kills the task after `timeoutMs`, and resolves to its outcome when it has exited. */
async function endTask<Result>(
  self: Self,
  task: TaskHandle,
  signal: unknown,
  timeoutMs: number,
): Promise<TaskOutcome<Result>> {
  const inner = innerOf(self);
  const mark = inner.expectReply();
  const isResult = (message: unknown): message is readonly unknown[] => isResultOf(task.ref, message);
  self.unlink(task.pid);
  const monitor = self.monitor(task.pid);
  const answer = isOpen(self, task.ref)
    ? inner.receiveReply(mark, [task.ref], isResult, Infinity)
    : inner.takeFirst(isResult, markOf(self, task.ref));
  self.exit(task.pid, signal);
  const down = await killUnlessDown(self, task.pid, monitor, mark, timeoutMs);
  const message = await answer;
  return readOutcome(task, message === null || message[4] === ABANDONED ? down : message);
}
