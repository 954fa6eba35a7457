/** `withLock` and `withLocks`: run a function while one or several locks are held. */
import { AsyncLocalStorage } from 'node:async_hooks';
import {
  abortWith,
  currentSelf,
  describeValue,
  messageOf,
  onAbort,
  runningScheduler,
  type Scheduler,
} from '../../../runtime/internal.ts';
import { nameInKey, type RegisterKey } from '../../backends/registers.ts';
import { aborted, StoreError } from '../../errors.ts';
import { KeyMap } from '../../key-map.ts';
import { STOPPING } from '../../servers/casts.ts';
import { refuseNoNode } from '../../calls/scheduler.ts';
import { within } from '../../waiting.ts';
import { assertArgument } from '../error-messages.ts';
import { log } from '../log-messages.ts';
import type { LossReason } from '../lock-server/messages.ts';
import { lockKey, type LockKind } from '../lock-server/queue.ts';
import { acquire, type Acquisition } from './acquire.ts';
import { noteFunctionHold, warnIfStuck } from './function-holds.ts';
import type { Hold, LockHold } from './hold.ts';
import { untilOver } from './leftover-work.ts';
import { assertLockName, readWithLockOptions, type WithLockOptions } from './options.ts';
import { admitWaiter, countWaiter } from './waiters.ts';

/**
 * Marks functions that began during a graceful shutdown. It is not used earlier, because it slows promises on Node.js
 * 20.
 */
const lateWork = new AsyncLocalStorage<true>();

/**
 * The function that runs under a lock. `H` is the hold, and includes null if the lock was requested with `ifAvailable`.
 */
export type LockedFunction<T, H> = (hold: H) => T | PromiseLike<T>;

/**
 * Runs `fn` while holding the cluster-wide lock on `key`, and resolves to its result. Requests are granted in FIFO
 * order, except that a node that keeps taking the lock can pass other nodes for about 20 ms. The lock is not reentrant:
 * a nested call for the same key waits forever.
 *
 * ```ts
 * await withLock('invoices', async ({ signal }) => sendInvoices({ signal }));
 * ```
 *
 * The lock is lost if this node cannot renew its lease, or if the calling process is killed. Then `signal` aborts, and
 * the call rejects with `lock_lost` when `fn` has ended, or after `leaseMs` at the latest. An error that `fn` throws
 * meanwhile is the `cause`. `signal` also aborts when the node starts to shut down, but the lock is kept until `fn` has
 * ended. If the holder's node is lost, the next caller gets the lock when that node's lease has expired.
 *
 * If the call rejects with `timeout`, `aborted`, `stopped`, `overloaded` or `invalid_value` before the lock is granted,
 * `fn` does not run. Without a quorum the call waits, but with `ifAvailable` or `steal` it rejects with `no_quorum`.
 *
 * Leases and fencing tokens follow Burrows, "The Chubby lock service for loosely-coupled distributed systems".
 */
export function withLock<T>(key: unknown, fn: LockedFunction<T, Hold>): Promise<T>;
/** With `ifAvailable: true`, `withLock` does not wait, and `fn` gets null if the lock is not free. */
export function withLock<T>(
  key: unknown,
  options: WithLockOptions & { readonly ifAvailable: true },
  fn: LockedFunction<T, Hold | null>,
): Promise<T>;
export function withLock<T>(key: unknown, options: WithLockOptions, fn: LockedFunction<T, Hold>): Promise<T>;
export function withLock<T>(key: unknown, second: unknown, third?: unknown): Promise<T> {
  return admitWaiter(async () => {
    const [options, fn] = readArguments<T>('withLock', key, second, third);
    return runWithLocks('withLock', 'lock', [key], options, (holds) => fn(holds?.[0] ?? null));
  });
}

/**
 * Runs `fn` while holding the locks on all keys. Every caller acquires them in the same order, so they cannot deadlock.
 *
 * ```ts
 * await withLocks(['account 7', 'account 12'], async ([from, to]) => transfer(from, to));
 * ```
 *
 * `timeoutMs` applies to all locks together, and with `ifAvailable`, `fn` gets null unless all are free. If one lock is
 * lost, all are. Rejects as `withLock` does.
 */
export function withLocks<T>(keys: readonly unknown[], fn: LockedFunction<T, readonly Hold[]>): Promise<T>;
/** With `ifAvailable: true`, `withLocks` does not wait, and `fn` gets null unless all locks are free. */
export function withLocks<T>(
  keys: readonly unknown[],
  options: WithLockOptions & { readonly ifAvailable: true },
  fn: LockedFunction<T, readonly Hold[] | null>,
): Promise<T>;
export function withLocks<T>(
  keys: readonly unknown[],
  options: WithLockOptions,
  fn: LockedFunction<T, readonly Hold[]>,
): Promise<T>;
export function withLocks<T>(keys: readonly unknown[], second: unknown, third?: unknown): Promise<T> {
  return admitWaiter(async () => {
    assertArgument('withLocks', 'keys', Array.isArray(keys), 'an array. For one key, write withLock(key, fn)');
    const [options, fn] = readArguments<T>('withLocks', keys, second, third);
    return runWithLocks('withLocks', 'lock', keys, options, fn);
  });
}

function readArguments<T>(
  operation: string,
  key: unknown,
  second: unknown,
  third: unknown,
): [WithLockOptions, LockedFunction<T, unknown>] {
  const [options = {}, fn] = typeof second === 'function' && third === undefined ? [{}, second] : [second, third];
  const first = operation === 'withLock' ? 'key' : 'keys';
  const usage = `${operation}(${first}, fn) or ${operation}(${first}, options, fn)`;
  assertLockName(operation, first, key, usage);
  assertArgument(operation, 'fn', typeof fn === 'function', `the last argument, as in ${usage}`);
  const instead = '{ timeoutMs: 5000 }. A lock has no duration. To lock several keys, write withLocks([a, b], fn)';
  assertArgument(operation, 'options', typeof options === 'object', `an object such as ${instead}`);
  return [options as WithLockOptions, fn as LockedFunction<T, unknown>];
}

/**
 * Acquires the locks, runs `fn` and releases them. `fn` gets the holds in the order of the names, or null if
 * `ifAvailable` is set and a lock is not free.
 */
export async function runWithLocks<T>(
  operation: string,
  kind: LockKind,
  names: readonly unknown[],
  options: WithLockOptions,
  fn: LockedFunction<T, readonly Hold[] | null>,
  data: unknown = null,
): Promise<T> {
  const keys = names.map((name) => lockKey(operation, kind, name));
  const request = {
    operation,
    kind,
    data,
    isNested: lateWork.getStore() === true,
    ...readWithLockOptions(operation, options),
  };
  const at = runningScheduler() ?? (await refuseNoNode());
  const leave = countWaiter(at);
  const scope = new LockScope(at, options.signal, keys.length);
  const acquired = scope.acquireAll(request, keys, options.timeoutMs);
  for (const key of keys) warnIfStuck(at, key, acquired);
  let holds;
  try {
    holds = await acquired;
  } catch (error) {
    // A release without a quorum would delay the rejection beyond the caller's timeout.
    void scope.release();
    throw error;
  } finally {
    leave();
  }
  try {
    if (holds !== null)
      return await scope.run(() => (at.whereis(STOPPING) === undefined ? fn(holds) : lateWork.run(true, fn, holds)));
  } finally {
    await scope.release();
  }
  return fn(null);
}

/** The locks of one call. */
class LockScope {
  readonly #at: Scheduler;
  readonly #holds = new KeyMap<LockHold>();
  readonly #cleanups: (() => void)[];
  /** Ends the wait for the locks. Controllers are expensive, so it is null if the caller's signal is enough. */
  readonly #waiting: AbortController | null;
  readonly #signal: AbortSignal | undefined;
  #loss: StoreError | null = null;
  #onLoss: (() => void) | null = null;
  readonly #caller: ReturnType<Scheduler['find']>;
  /** The caller was already waiting for a message when the function started, so it does not await the function. */
  #isDetached = false;
  #ended: Promise<void> | null = null;
  #onEnded: (() => void) | null = null;

  constructor(at: Scheduler, signal: AbortSignal | undefined, lockCount: number) {
    this.#at = at;
    const caller = currentSelf();
    const process = (this.#caller = caller && at.find(caller.pid));
    // A process that returns may leave work running. If it is killed, that work may never get its replies.
    const onExit = (): void => at.env.defer(() => process?.isInterrupted === true && this.#onCallerKilled());
    this.#waiting = lockCount > 1 || process !== undefined ? new AbortController() : null;
    this.#signal = this.#waiting?.signal ?? signal;
    this.#cleanups =
      this.#waiting === null ? [] : [abortWith(signal, this.#waiting), onAbort(process && caller.signal, onExit)];
  }

  async acquireAll(
    request: Omit<Acquisition, 'name' | 'onLost'>,
    keys: readonly RegisterKey[],
    timeoutMs = Infinity,
  ): Promise<LockHold[] | null> {
    const at = this.#at;
    const deadlineMs = at.env.now() + timeoutMs;
    for (const key of keys.toSorted()) {
      if (this.#holds.has(key)) continue;
      const limits = { signal: this.#signal, timeoutMs: Math.max(0, deadlineMs - at.env.now()) };
      let hold;
      try {
        hold = await acquire(at, { name: nameInKey(key), onLost: this.#lose, ...request }, limits);
      } catch (error) {
        throw this.#loss ?? error;
      }
      if (hold === null) return null;
      this.#holds.set(key, hold);
      this.#cleanups.push(noteFunctionHold(at, key));
    }
    return keys.map((key) => this.#holds.get(key) as LockHold);
  }

  async run<T>(fn: () => T | PromiseLike<T>): Promise<T> {
    // Other code may have blocked this thread since the grant. No await may separate the last check from the call.
    for (let verdict; (verdict = this.#pendingVerdict()) !== null;) await verdict;
    if (this.#loss !== null) throw this.#loss;
    // The function can lose a lock before it first yields, so the holds are guarded before it is called.
    const ended = (this.#ended = new Promise<void>((resolve) => (this.#onEnded = resolve)));
    this.#isDetached = this.#caller?.waiting === true;
    for (const hold of this.#holds.values()) hold.guard(ended);
    const work = outcomeOf(fn);
    void work.then(this.#onEnded);
    let outcome = await new Promise<Outcome<T> | null>((resolve) => {
      this.#onLoss = () => resolve(null);
      void work.then(resolve);
    });
    for (let verdict; (verdict = this.#pendingVerdict()) !== null;) await verdict;
    const loss = this.#loss as StoreError | null;
    if (loss === null && outcome !== null)
      return 'value' in outcome ? outcome.value : Promise.reject(outcome.error as Error);
    const [hold] = [...this.#holds.values()] as [LockHold];
    // The timer must not keep the OS process alive after a shutdown.
    const waitMs = this.#at.whereis(STOPPING) === undefined ? hold.lease.times.leaseMs : 0;
    outcome ??= await within(work, this.#at.env, waitMs);
    if (outcome === null) void work.then((late) => 'error' in late && this.#logLateFailure(hold, late.error));
    throw outcome !== null && 'error' in outcome ? withCause(loss as StoreError, outcome.error) : loss;
  }

  release(): Promise<unknown> {
    for (const cleanup of this.#cleanups) cleanup();
    const releases = [...this.#holds.values()].map((hold) => hold.release());
    return releases.length === 1 ? (releases[0] as Promise<void>) : Promise.all(releases);
  }

  #pendingVerdict(): Promise<void> | null {
    for (const hold of this.#holds.values()) if (hold.isUnconfirmed) return hold.nextVerdict();
    return null;
  }

  readonly #lose = (error: StoreError, reason: LossReason): void => {
    this.#loss ??= error;
    for (const hold of this.#holds.values()) if (hold.state !== 'lost') hold.lose(reason, error);
    this.#waiting?.abort(error);
    this.#onLoss?.();
  };

  #onCallerKilled(): void {
    for (const hold of this.#holds.values()) hold.lose('holder_exited');
    if (this.#ended !== null) void untilOver(this.#at.env, this.#ended, () => this.#isAbandoned()).then(this.#onEnded);
    this.#loss ??= aborted('not-applied');
    this.#waiting?.abort();
  }

  #isAbandoned(): boolean {
    const wait = this.#caller?.abandonedWait;
    return wait === 'call' || (wait === 'receive' && !this.#isDetached);
  }

  #logLateFailure({ key }: Hold, error: unknown): void {
    log(this.#at, { code: 'lock_function_failed', key: describeValue(key), detail: messageOf(error) });
  }
}

type Outcome<T> = { readonly value: T } | { readonly error: unknown };

async function outcomeOf<T>(fn: () => T | PromiseLike<T>): Promise<Outcome<T>> {
  try {
    return { value: await fn() };
  } catch (error) {
    return { error };
  }
}

function withCause(loss: StoreError, cause: unknown): StoreError {
  return cause === loss
    ? loss
    : new StoreError(loss.code, loss.outcome, loss.message, { details: loss.details, cause });
}
