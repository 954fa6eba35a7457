/**
 * Runs one task per item with bounded concurrency. A separate process starts the tasks, enforces their timeouts, and
 * kills them when the consumer exits or stops iterating. For backpressure, a finished task counts toward the limit
 * until the consumer has taken its outcome.
 */
import { availableParallelism } from 'node:os';
import {
  createDeadError,
  currentSelf,
  Fifo,
  innerOf,
  interruptible,
  invalidArgument,
  invalidType,
  isThenable,
  nameAtom,
  currentEnv,
  refuseNextTurn,
  scheduler,
  tuple2,
  tuple3,
} from '../../runtime/internal.ts';
import { Exit, isDown, isTagged, type Atom, type Ref, type Self } from '../../runtime/index.ts';
import { CallError, otpError, renderOtpError } from '../errors.ts';
import type { MaybePromise } from '../server/gen-server-types.ts';
import { readOutcome, refOfResult, type TaskFunction, type TaskHandle, type TaskOutcome } from './task-result.ts';

/**
 * The options of `Task.asyncStream`.
 *
 * Source: Elixir 1.14, the options of `Task.async_stream/3`.
 */
export interface StreamOptions {
  /** The maximum number of tasks that run at once. Default: the number of processors. */
  readonly maxConcurrency?: number;
  /**
   * Whether outcomes are yielded in item order rather than completion order. While an ordered stream waits for a slow
   * item, it runs ahead by at most 16 times `maxConcurrency` items. Default: true.
   */
  readonly ordered?: boolean;
  /** How long each task may take, in milliseconds. Default: 5000. */
  readonly timeoutMs?: number;
  /**
   * What happens when a task times out. `exit` (the default) ends the stream with the CallError `timeout`. `killTask`
   * kills the task and yields an `exit` outcome with the reason `timeout`.
   */
  readonly onTimeout?: 'exit' | 'killTask';
}

export const STREAM: Readonly<Record<keyof StreamOptions, true>> = {
  maxConcurrency: true,
  ordered: true,
  timeoutMs: true,
  onTimeout: true,
};

interface RunOptions extends StreamOptions {
  readonly self?: Self;
  /** Whether a failed task ends the consumer's process, unless that process traps exits. */
  readonly linked: boolean;
}

export type StartTask<Result> = (self: Self, fn: TaskFunction<Result>) => Promise<TaskHandle>;

interface Entry<Result> {
  readonly task: TaskHandle;
  readonly timer: Ref | null;
  outcome: TaskOutcome<Result> | null;
}

interface Waiting<Result> {
  resolve(result: TaskOutcome<Result> | null): void;
  reject(error: unknown): void;
}

const WAKE: Atom = nameAtom('$wake');
const TIMED_OUT: Atom = nameAtom('$late');
const STREAM_TIMEOUT_MS = 5000;
/** Limits how far the stream runs ahead of a slow task, as a multiple of `maxConcurrency`. */
const READ_AHEAD_FACTOR = 16;

export function streamTasks<Item, Result>(
  items: Iterable<Item> | AsyncIterable<Item>,
  fn: (item: Item, self: Self) => MaybePromise<Result>,
  start: StartTask<Result>,
  options: RunOptions,
): AsyncGenerator<TaskOutcome<Result>, void, undefined> {
  let stream: Stream<Item, Result> | undefined;
  const outcomes = readStream(() => (stream = new Stream(items, fn, start, options)));
  return interruptible(outcomes, () => stream?.interrupt());
}

async function* readStream<Item, Result>(
  create: () => Stream<Item, Result>,
): AsyncGenerator<TaskOutcome<Result>, void> {
  const stream = create();
  try {
    stream.begin();
  } catch (error) {
    return refuseNextTurn(currentEnv(), error);
  }
  try {
    for (;;) {
      const outcome = await stream.next();
      if (outcome === null) return;
      yield outcome;
    }
  } finally {
    await stream.stop();
  }
}

class Stream<Item, Result> {
  readonly #fn: (item: Item, self: Self) => MaybePromise<Result>;
  readonly #start: StartTask<Result>;
  readonly #iterator: Iterator<Item> | AsyncIterator<Item>;
  readonly #maxConcurrency: number;
  readonly #ordered: boolean;
  readonly #timeoutMs: number;
  readonly #options: RunOptions;
  readonly #owner: Self | undefined;
  #process: Self | null = null;
  /** The running tasks, by reference key. */
  readonly #running: Map<string, Entry<Result>> = new Map();
  /** The entries in the order in which the consumer receives them. */
  readonly #due: Fifo<Entry<Result>> = new Fifo();
  /** The number of tasks that have started and whose outcome the consumer has not taken. */
  #openCount = 0;
  readonly #items: Item[] = [];
  #pulling = false;
  #exhausted = false;
  #isSourceClosed = false;
  #stopped = false;
  /** Whether the stream's process has finished. No task is started or collected after that. */
  #over = false;
  #failure: { readonly error: unknown } | null = null;
  #consumer: Waiting<Result> | null = null;

  constructor(
    items: Iterable<Item> | AsyncIterable<Item>,
    fn: (item: Item, self: Self) => MaybePromise<Result>,
    start: StartTask<Result>,
    options: RunOptions,
  ) {
    const processors = currentEnv().processors ?? availableParallelism();
    const { maxConcurrency = processors, ordered = true, timeoutMs = STREAM_TIMEOUT_MS } = options;
    if (!(maxConcurrency >= 1)) {
      throw invalidArgument('Task.asyncStream', 'maxConcurrency', 'a number >= 1', maxConcurrency);
    }
    if (!(typeof timeoutMs === 'number' && timeoutMs >= 0))
      throw invalidArgument('Task.asyncStream', 'timeoutMs', 'a number >= 0', timeoutMs);
    if (![undefined, 'exit', 'killTask'].includes(options.onTimeout))
      throw invalidArgument('Task.asyncStream', 'onTimeout', "'exit' or 'killTask'", options.onTimeout);
    const source = Object(items) as typeof items;
    if (!(Symbol.asyncIterator in source || Symbol.iterator in source))
      throw invalidType('Task.asyncStream', 'items', 'an array or another iterable', items);
    this.#fn = fn;
    this.#start = start;
    this.#iterator = Symbol.asyncIterator in source ? source[Symbol.asyncIterator]() : source[Symbol.iterator]();
    this.#maxConcurrency = maxConcurrency;
    this.#ordered = ordered;
    this.#timeoutMs = timeoutMs;
    this.#options = options;
    // A dead process cannot be the owner. It may still be current, as in the handlers of a web server that it started.
    const around = currentSelf();
    this.#owner = options.self ?? (around !== undefined && innerOf(around).alive ? around : undefined);
  }

  begin(): void {
    const run = (self: Self): Promise<void> => this.#run(self);
    const own = this.#owner === undefined ? scheduler() : innerOf(this.#owner).scheduler;
    const process = own.find(own.spawn(run, { trapExit: true }));
    if (process !== undefined) process.onEnd = (reason) => this.#onEnd(reason);
  }

  /** Cleans up if the stream's process is terminated, because `#run` then never reaches its `finally`. */
  #onEnd(reason: unknown): void {
    if (this.#over) return;
    this.#fail(otpError('stream_killed', {}));
    // If the node is stopping, the consumer keeps waiting, as in a receive. A rejection could abort a graceful
    // shutdown.
    if (reason !== Exit.killed) this.#consumer = null;
    this.#close().catch(() => undefined);
  }

  async #close(): Promise<void> {
    if (this.#over) return;
    this.#over = true;
    this.#deliver();
    await this.#closeSource();
  }

  /** Resolves to the next outcome, or to null at the end of the stream. */
  next(): Promise<TaskOutcome<Result> | null> {
    return new Promise((resolve, reject) => {
      this.#consumer = { resolve, reject };
      if (this.#over) this.#deliver();
      else this.#wake();
    });
  }

  /** Ends a pending `next()`. */
  interrupt(): void {
    this.#consumer?.resolve(null);
    this.#consumer = null;
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    // Wake the stream's process first, so that it does not treat the killed tasks as failures.
    this.#wake();
    if (!this.#over) this.#killTasks();
    // An async generator cannot be closed while its `next()` is pending.
    if (!this.#pulling && this.#failure === null) await this.#closeSource();
  }

  async #closeSource(): Promise<void> {
    if (this.#isSourceClosed || this.#exhausted) return;
    this.#isSourceClosed = true;
    await this.#iterator.return?.();
  }

  #killTasks(): void {
    for (const { task } of this.#running.values()) this.#process?.exit(task.pid, Exit.kill);
  }

  #wake(): void {
    const process = this.#process;
    if (process !== null && !this.#over) process.send(process.pid, WAKE);
  }

  async #run(self: Self): Promise<void> {
    this.#process = self;
    const owner = this.#owner === undefined ? null : isDown(self.monitor(this.#owner.pid));
    try {
      while (!this.#stopped) {
        await this.#startMore(self);
        this.#deliver();
        const message = await self.receive();
        if (owner !== null && owner(message)) throw createDeadError('Task.asyncStream');
        if (isTagged(message, TIMED_OUT, 2)) this.#expire(self, message[1] as string);
        else this.#take(self, message);
      }
    } catch (error) {
      this.#fail(error);
    } finally {
      this.#killTasks();
      await this.#close();
    }
  }

  get #hasCapacity(): boolean {
    const isBlocked = this.#consumer !== null && this.#due.first?.outcome === null;
    const openMax = this.#maxConcurrency * (isBlocked ? READ_AHEAD_FACTOR : 1);
    return this.#running.size < this.#maxConcurrency && this.#openCount < openMax;
  }

  /** Starts tasks while there is capacity. An async source is pulled one item at a time, without blocking the loop. */
  async #startMore(self: Self): Promise<void> {
    while (!this.#stopped && !this.#exhausted && this.#failure === null && this.#hasCapacity) {
      if (this.#items.length === 0) this.#pull();
      if (this.#items.length === 0) return;
      const item = this.#items.shift() as Item;
      const task = await this.#start(self, (own) => (this.#stopped ? own.exit(Exit.normal) : this.#fn(item, own)));
      const timeoutMs = this.#timeoutMs;
      const timer =
        timeoutMs === Infinity ? null : self.sendAfter(timeoutMs, self.pid, tuple2(TIMED_OUT, task.ref.key));
      const entry: Entry<Result> = { task, timer, outcome: null };
      this.#openCount += 1;
      this.#running.set(task.ref.key, entry);
      if (this.#ordered) this.#due.push(entry);
    }
  }

  #pull(): void {
    if (this.#pulling) return;
    const next = this.#iterator.next();
    if (!isThenable(next)) return this.#pulled(next);
    this.#pulling = true;
    const arrived = (fn: () => void): void => {
      this.#pulling = false;
      fn();
      this.#wake();
    };
    next.then(
      (found) => arrived(() => this.#pulled(found)),
      (error: unknown) => arrived(() => this.#fail(error)),
    );
  }

  #pulled(found: IteratorResult<Item>): void {
    if (found.done === true) this.#exhausted = true;
    else this.#items.push(found.value);
  }

  #take(self: Self, message: unknown): void {
    const entry = this.#running.get(refOfResult(message)?.key ?? '');
    if (entry === undefined) return;
    this.#finish(self, entry, readOutcome(entry.task, message as readonly unknown[]));
    const outcome = entry.outcome as TaskOutcome<Result> | null;
    if (outcome?.kind !== 'exit' || !this.#options.linked || this.#owner === undefined) return;
    // Mimic a link. An owner that traps exits sees the failure only as an outcome.
    const owner = innerOf(this.#owner);
    if (!owner.trapping && outcome.reason !== Exit.normal) owner.end(outcome.reason);
  }

  #finish(self: Self, entry: Entry<Result>, outcome: TaskOutcome<Result>): void {
    entry.outcome = outcome;
    this.#running.delete(entry.task.ref.key);
    if (entry.timer !== null) self.cancelTimer(entry.timer);
    if (!this.#ordered) this.#due.push(entry);
  }

  #expire(self: Self, key: string): void {
    const entry = this.#running.get(key);
    if (entry === undefined) return;
    if (this.#options.onTimeout !== 'killTask') throw createStreamTimeout(this.#timeoutMs);
    self.demonitor(entry.task.ref);
    self.exit(entry.task.pid, Exit.kill);
    this.#finish(self, entry, { kind: 'exit', reason: Exit.timeout });
  }

  #fail(error: unknown): void {
    this.#failure ??= { error };
  }

  #deliver(): void {
    const consumer = this.#consumer;
    // Deliver even if the owner has exited. The consumer may be a handler of a web server that the owner started.
    if (consumer === null) return;
    const entry = this.#due.first;
    if (entry !== undefined && entry.outcome !== null) {
      this.#due.shift();
      this.#openCount -= 1;
      this.#consumer = null;
      consumer.resolve(entry.outcome);
      this.#wake();
    } else if (this.#failure !== null) {
      this.#consumer = null;
      consumer.reject(this.#failure.error);
    } else if (this.#exhausted && this.#openCount === 0) {
      this.#consumer = null;
      consumer.resolve(null);
    }
  }
}

function createStreamTimeout(timeoutMs: number): CallError {
  const reason = tuple2(Exit.timeout, tuple3(nameAtom('Task'), nameAtom('async_stream'), [timeoutMs]));
  return new CallError(renderOtpError('stream_timeout', { timeoutMs }), Exit.timeout, reason);
}
