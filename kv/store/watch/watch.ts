/**
 * `watch`: an async iterator over the changes of a key or a prefix. Each iterator starts a watcher process
 * (watcher.ts).
 *
 * Invariants:
 * - Only chosen values are reported, in order for each key.
 * - If the watch detects that it has skipped a change, it reports a `gap` first.
 */
import {
  hasStopped,
  onAbort,
  currentEnv,
  refuseNextTurn,
  runningScheduler,
  type Scheduler,
} from '../../../runtime/internal.ts';
import { Exit, type Self } from '../../../runtime/index.ts';
import { createPrefix, type Selector } from '../../selector.ts';
import { StoreError } from '../../errors.ts';
import { encodeKey, type Checked } from '../../key.ts';
import { readWatchOptions, type WatchOptions } from '../../bucket/operations/kv-options.ts';
import { currentScheduler } from '../../calls/scheduler.ts';
import { capacityOf, READER_BYTES, type Capacity } from '../../calls/capacity.ts';
import { onStreamsClosed, signalOfCaller } from '../../calls/streams.ts';
import { EventQueue } from './event-queue.ts';
import type { WatchPlan } from '../../bucket/learner/subscription.ts';
import { endOfWatch, Watcher, type WatchEvent } from './watcher.ts';

/**
 * Watches a key, or with `{ prefix }` all keys with that prefix. The iterator first yields the current values and then
 * every write, in order for each key. If changes may have been missed, it yields a `gap` event and then the current
 * values.
 *
 * ```ts
 * for await (const event of kv.watch('visits')) if (event.kind === 'value') console.log(event.value);
 * ```
 *
 * A prefix is the beginning of a string key, or the first elements of an array or tuple key. To watch a key that is
 * itself an object with the single field `prefix` or `key`, pass `{ key: thatKey }`.
 *
 * A change normally arrives within milliseconds, or within seconds if its notification was lost. Without a quorum the
 * watch waits. A reader that falls behind by `eventsMax` events or 64 MiB receives a gap with the reason `overflow`.
 *
 * The watch ends on `break` or `return()`, when `signal` aborts, when the calling process exits, or when the bucket
 * stops on this node. The Fastify and NestJS adapters also end it when their server closes. It may survive a quick
 * restart of the bucket, so watch again only after it has ended.
 *
 * The first `next()` rejects with `invalid_value`, `no_node` or `no_bucket`. Any `next()` can reject with
 * `overloaded` if the watches of this thread and their unread events take a fifth of the heap.
 */
export function watch<T = unknown>(
  target: unknown,
  options: WatchOptions = {},
): AsyncIterableIterator<WatchEvent<T>, undefined> {
  // This error is thrown immediately, because a caller that passes a callback never calls `next()`.
  if (typeof options === 'function')
    throw new StoreError(
      'invalid_value',
      'not-applied',
      'watch does not take a callback; use for await (const event of kv.watch(key))',
    );
  return new Watch<T>(target, options);
}

class Watch<T> implements AsyncIterableIterator<WatchEvent<T>, undefined> {
  readonly #selector: Checked<Selector>;
  readonly #options: WatchOptions;
  readonly #callerSignal = signalOfCaller('watch');
  /** The scheduler of the `watch` call. The first `next()` may be called in another context. */
  readonly #at = runningScheduler();
  #queue: EventQueue<WatchEvent> | null = null;
  #process: Self | null = null;

  constructor(target: unknown, options: WatchOptions) {
    this.#selector = readSelector(target);
    this.#options = options;
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  next(): Promise<IteratorResult<WatchEvent<T>, undefined>> {
    try {
      if (this.#queue === null) {
        const at = this.#at !== null && !hasStopped(this.#at) ? this.#at : currentScheduler();
        const capacity = capacityOf(at, 'watches');
        if (capacity.load >= 1) return capacity.refuse();
        this.#queue = this.#start(at, capacity);
      }
    } catch (error) {
      this.#queue = new EventQueue(1);
      this.#queue.end();
      return refuseNextTurn(currentEnv(), error);
    }
    return this.#queue.take() as Promise<IteratorResult<WatchEvent<T>, undefined>>;
  }

  return(): Promise<IteratorResult<WatchEvent<T>, undefined>> {
    this.#queue ??= new EventQueue(1);
    this.#stop();
    return Promise.resolve({ done: true, value: undefined });
  }

  throw(error: unknown): Promise<IteratorResult<WatchEvent<T>, undefined>> {
    void this.return();
    return Promise.reject(error as Error);
  }

  #start(at: Scheduler, capacity: Capacity): EventQueue<WatchEvent> {
    const plan = readPlan(this.#selector, this.#options);
    if (!plan.ok) throw new StoreError('invalid_value', 'not-applied', `watch: ${plan.path}: ${plan.message}`);
    const queue = new EventQueue<WatchEvent>(plan.value.eventsMax, capacity);
    const { signal } = this.#options;
    const stop = (): void => this.#stop();
    const ends = [signal, this.#callerSignal].filter((one) => one !== undefined);
    if (ends.some(({ aborted }) => aborted)) {
      queue.end();
      return queue;
    }
    const unlisten = [...ends.map((one) => onAbort(one, stop)), onStreamsClosed(at, stop)];
    capacity.add(READER_BYTES);
    at.spawn(async (self) => {
      this.#process = self;
      self.signal.addEventListener('abort', () => {
        queue.end();
        capacity.add(-READER_BYTES);
        for (const end of unlisten) end();
      });
      if (queue.isEnded) return;
      await new Watcher(at, self, plan.value, queue).run().catch((error: unknown) => queue.end(endOfWatch(error)));
    });
    return queue;
  }

  #stop(): void {
    this.#queue?.end();
    const self = this.#process;
    if (self !== null && !self.signal.aborted) self.exit(self.pid, Exit.kill);
  }
}

function readPlan(selector: Checked<Selector>, options: WatchOptions): Checked<WatchPlan> {
  const read = readWatchOptions(options);
  if (!read.ok) return read;
  if (!selector.ok) return selector;
  const { bucket, eventsMax } = read.value;
  return { ok: true, value: { bucket, selector: selector.value, eventsMax } };
}

function readSelector(target: unknown): Checked<Selector> {
  if (hasOnlyField(target, 'prefix')) return createPrefix(target['prefix'], 'prefix');
  const key = encodeKey(hasOnlyField(target, 'key') ? target['key'] : target);
  return key.ok ? { ok: true, value: { kind: 'key', key: key.value } } : key;
}

/** Whether the value is a plain object whose only property is `field`. */
function hasOnlyField(target: unknown, field: string): target is Readonly<Record<string, unknown>> {
  if (typeof target !== 'object' || target === null || Object.getPrototypeOf(target) !== Object.prototype) return false;
  const fields = Object.keys(target);
  return fields.length === 1 && fields[0] === field;
}
