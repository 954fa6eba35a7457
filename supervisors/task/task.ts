/**
 * Runs a function once in its own process and returns the result.
 *
 * ```ts
 * const task = Task.async(() => fetchPrice('tea'));
 * const price = await Task.await(task);
 * ```
 *
 * A task is linked to the process that started it, its owner, and only the owner can await it. The result is a message
 * `{Ref, Result}`, which `Task.await` takes from the mailbox: a server that starts tasks sees it in `handleInfo`
 * instead (`Task.readResult`). After a timeout or a shutdown no late result arrives. It is given once, to all who
 * wait for it then; when one of them gives it up, the others get an `exit` with the reason `abandoned`.
 *
 * Source: Elixir 1.14, Task.
 */
import {
  assertKnown,
  assertTimeout,
  currentSelf,
  definedOf,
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
  isToldOfLoss,
  markOf,
  markOfAll,
  monitorForAnswer,
  receiveAnswer,
} from '../server/answer.ts';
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

export interface TaskOptions extends CallerOptions {
  /** How long to wait in all; default 5000, Infinity for ever. */
  readonly timeoutMs?: number;
}

const TASK_TIMEOUT_MS = 5000;
const TASK: Atom = nameAtom('Task');

/**
 * One-shot work in a process of its own, whose result comes back.
 *
 * ```ts
 * const task = Task.async(() => fetchPrice('tea'));
 * const price = await Task.await(task);
 * ```
 */
export class Task<Result = unknown> implements TaskHandle {
  readonly pid: Pid;
  /** The first element of its result's message. */
  readonly ref: Ref;
  readonly owner: Pid;
  /** @internal names the result for inference; nothing at run time */
  declare readonly '~result'?: Result;

  /** @internal use `Task.async` */
  constructor(pid: Pid, ref: Ref, owner: Pid) {
    this.pid = pid;
    this.ref = ref;
    this.owner = owner;
  }

  /**
   * Starts `fn` in a process linked to the caller, on its thread.
   *
   * ```ts
   * const task = Task.async(() => fetchPrice('tea'));
   * ```
   *
   * @throws `badarg` outside of a process
   */
  static async<Result>(fn: TaskFunction<Result>, options?: CallerOptions): Task<Result> {
    return startTask(requireCaller(options, 'Task.async'), fn, true);
  }

  /**
   * As `async`, for an exported function, called with the task's self and `args`, on any thread. Resolves to the task
   * when it runs; its module must load there.
   *
   * ```ts
   * const task = await Task.asyncPlaced({ module: import.meta.url, exported: 'render', args: [page] }, { thread: 1 });
   * ```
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
   * The result of a task of this process. Only mail that has come since its start is looked through.
   *
   * ```ts
   * const price = await Task.await(task, { timeoutMs: 1000 });
   * ```
   *
   * @throws CallError (rejects): `timeout` (the task is not ended, its result is dropped), `exit`, `noconnection`. A
   * task that ended also ends its owner through the link, unless that traps exits.
   */
  static async await<Result>(task: Task<Result>, options: TaskOptions = {}): Promise<Result> {
    const { timeoutMs = TASK_TIMEOUT_MS } = options;
    const self = ownerOf(task, options, 'Task.await', CALL_OPTIONS);
    const outcome = (await receiveOutcome(self, task, timeoutMs)) ?? (await giveUp(self, task));
    if (outcome?.kind === 'ok') return outcome.value;
    throw createTaskError('await', task, outcome, timeoutMs);
  }

  /**
   * The results in the order of the tasks; all must come within `timeoutMs`. The first that fails ends the wait, and
   * the results of all others are dropped.
   *
   * ```ts
   * const [tea, milk] = await Task.awaitMany([teaTask, milkTask]);
   * ```
   *
   * @throws CallError (rejects)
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
   * How the task ended, or undefined after `timeoutMs`; it goes on and can be asked for again. A task that failed, or
   * whose thread was lost, is an outcome of kind `exit`.
   *
   * ```ts
   * const outcome = await Task.yield(task, { timeoutMs: 100 });
   * ```
   */
  static yield<Result>(task: Task<Result>, options: TaskOptions = {}): Promise<TaskOutcome<Result> | undefined> {
    const self = ownerOf(task, options, 'Task.yield', CALL_OPTIONS);
    return receiveOutcome(self, task, options.timeoutMs ?? TASK_TIMEOUT_MS);
  }

  /**
   * As `yield` for several within one `timeoutMs`.
   *
   * ```ts
   * const outcomes = await Task.yieldMany(tasks, { timeoutMs: 100 });
   * ```
   */
  static async yieldMany<Result>(
    tasks: readonly Task<Result>[],
    options: TaskOptions = {},
  ): Promise<(TaskOutcome<Result> | undefined)[]> {
    const outcomes = await outcomesOf(tasks, options, 'Task.yieldMany', () => true);
    return tasks.map((task) => outcomes.get(task));
  }

  /**
   * Unlinks the task and ends it: told to shut down and killed after `timeoutMs`, or killed at once. Resolves when it
   * is gone, to its result if it had one, to undefined if it ended as told, else to its reason: `killed` when it took
   * too long, `noproc` when it was awaited before.
   *
   * ```ts
   * await Task.shutdown(task, 1000);
   * ```
   */
  static async shutdown<Result>(
    task: Task<Result>,
    shutdown: number | 'infinity' | 'brutalKill' = TASK_TIMEOUT_MS,
    options?: CallerOptions,
  ): Promise<TaskOutcome<Result> | undefined> {
    const self = ownerOf(task, options, 'Task.shutdown');
    const timeoutMs = shutdown === 'infinity' || shutdown === 'brutalKill' ? Infinity : shutdown;
    assertTimeout({ timeoutMs }, 'Task.shutdown');
    const [signal, asTold] = shutdown === 'brutalKill' ? [Exit.kill, Exit.killed] : [Exit.shutdown, Exit.shutdown];
    const outcome = await endTask<Result>(self, task, signal, timeoutMs);
    return outcome.kind === 'exit' && outcome.reason === asTold ? undefined : outcome;
  }

  /**
   * Lets a task go on without its owner: unlinked, its result dropped.
   *
   * ```ts
   * Task.ignore(task);
   * ```
   */
  static ignore(task: Task, options?: CallerOptions): void {
    const self = ownerOf(task, options, 'Task.ignore');
    self.unlink(task.pid);
    if (!abandon(self, task.ref, task.pid))
      innerOf(self).takeFirst((one) => isResultOf(task.ref, one), markOf(self, task.ref));
  }

  /**
   * How a task ended, if that is what `message` says: for servers, in `handleInfo`.
   *
   * ```ts
   * const outcome = Task.readResult(task, message);
   * ```
   */
  static readResult<Result>(task: Task<Result>, message: unknown): TaskOutcome<Result> | undefined {
    return isResultOf(task.ref, message) ? readOutcome(task, message) : undefined;
  }

  /**
   * Starts work that nobody waits for.
   *
   * ```ts
   * Task.start(() => sendMail(user));
   * ```
   */
  static start(fn: TaskFunction<unknown>, options?: CallerOptions): Pid {
    assertKnown(options, CALLER_OPTIONS, 'Task.start');
    const self = options?.self ?? currentSelf();
    return self === undefined ? scheduler().spawn(fn) : self.spawn(fn);
  }

  /**
   * As `start`, linked to the caller: what a supervisor's start function returns.
   *
   * ```ts
   * const pid = Task.startLink(() => sendMail(user));
   * ```
   */
  static startLink(fn: TaskFunction<unknown>, options?: CallerOptions): Pid {
    return requireCaller(options, 'Task.startLink').spawnLink(fn);
  }

  /**
   * The spec of a task as a child: temporary unless the options say otherwise.
   *
   * ```ts
   * const children = [Task.childSpec(() => warmCache(), { id: 'warm' })];
   * ```
   */
  static childSpec(fn: TaskFunction<unknown>, options: Omit<ChildOptions, keyof StartPlace> = {}): ChildSpec {
    return { id: 'Task', start: (self) => self.spawnLink(fn), restart: 'temporary', ...definedOf(options) };
  }

  /**
   * Runs `fn` for each item in a process of its own, at most `maxConcurrency` at once, and gives the outcomes as they
   * are asked for. Nothing starts before the first is asked for; when the loop is left early, what runs is killed.
   * Works outside of any process too.
   *
   * ```ts
   * const outcomes = Task.asyncStream(urls, (url) => load(url), { maxConcurrency: 4 });
   * for await (const outcome of outcomes) console.log(outcome);
   * ```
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

/** @internal a task of `self` on its thread */
function startTask<Result>(self: Self, fn: TaskFunction<Result>, link: boolean): Task<Result> {
  // The process begins when this code has finished: by then the reference is there.
  const pid = self.spawn(async (own) => reply(own, ref, await fn(own)), { link });
  const ref: Ref = monitorForAnswer(self, pid);
  return new Task<Result>(pid, ref, self.pid);
}

function reply(own: Self, ref: Ref, result: unknown): void {
  own.send(ref, tuple2(ref, result));
}

/** @internal the task that waits in `pid` for its owner to say where its result is to go */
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
  goesOnAfter: (outcome: TaskOutcome<Result>) => boolean,
): Promise<ReadonlyMap<TaskHandle, TaskOutcome<Result>>> {
  const [self] = tasks.map((task) => ownerOf(task, options, what, CALL_OPTIONS));
  const { timeoutMs = TASK_TIMEOUT_MS } = options;
  return self === undefined ? new Map() : receiveEach(self, tasks, timeoutMs, goesOnAfter);
}

/** The time is up. A result that came between the deadline and the end of the alias still counts. */
async function giveUp<Result>(self: Self, task: Task<Result>): Promise<TaskOutcome<Result> | undefined> {
  return abandon(self, task.ref, task.pid) ? undefined : receiveOutcome(self, task, 0);
}

/** `{Why, {Task, Function, [Pid, Timeout]}}`; without a reason the time is up. */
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

/** Until all have come or the time is up. In the order in which they come: else each would be searched among all. */
async function receiveEach<Result>(
  self: Self,
  tasks: readonly TaskHandle[],
  timeoutMs: number,
  goesOnAfter: (outcome: TaskOutcome<Result>) => boolean,
): Promise<Map<TaskHandle, TaskOutcome<Result>>> {
  const outcomes = new Map<TaskHandle, TaskOutcome<Result>>();
  const awaited = new Map(tasks.map((task) => [task.ref.key as string | undefined, task]));
  const isAwaited = (message: unknown): message is unknown => awaited.has(refOfResult(message)?.key);
  const goesOn = (message: unknown): boolean => {
    const task = awaited.get(refOfResult(message)?.key);
    if (task === undefined) return true;
    const outcome = readOutcome<Result>(task, message as readonly unknown[]);
    awaited.delete(task.ref.key);
    outcomes.set(task, outcome);
    return goesOnAfter(outcome) && awaited.size > 0;
  };
  if (isToldOfLoss(self, timeoutMs)) assertNoneTaken(self, tasks);
  if (!innerOf(self).takeAll(isAwaited, markOfAll(self, tasks)).every(goesOn)) return outcomes;
  await innerOf(self).receiveWhile(
    tasks.map(({ ref }) => ref),
    isAwaited,
    goesOn,
    timeoutMs,
  );
  return outcomes;
}

/** Takes nothing: the other results can still be awaited. */
function assertNoneTaken(self: Self, tasks: readonly TaskHandle[]): void {
  const missing = new Set(tasks.filter(({ ref }) => !isOpen(self, ref)).map(({ ref }) => ref.key));
  const passOver = (message: unknown): message is never => (missing.delete(refOfResult(message)?.key ?? ''), false);
  if (missing.size > 0) innerOf(self).takeFirst(passOver, markOfAll(self, tasks));
  if (missing.size > 0) throw createTakenError();
}

/** Those that have come, and those that are to come. */
function dropResults(self: Self, tasks: readonly TaskHandle[]): void {
  const refs = new Set<string | undefined>(tasks.map(({ ref }) => ref.key));
  for (const { ref, pid } of tasks) abandon(self, ref, pid);
  innerOf(self).takeAll((message): message is unknown => refs.has(refOfResult(message)?.key), markOfAll(self, tasks));
}

/** Sends it `signal`, and kills it after so long. Resolves to how it ended, when it is gone. */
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
