/**
 * Paxtor: locks that the whole cluster agrees on, without a server beside the application.
 *
 * A lock belongs to a process and ends with it. Waiters are served first come, first served. A holder that is cut off
 * from the quorum stops by its own clock before anybody else is let in; and each grant has a token that only grows, for
 * what has to hold even when a clock fails.
 */
import { currentSelf, innerOf, nameAtom, tuple2 } from '../../runtime/internal.ts';
import { StoreError } from '../errors.ts';
import type { Hold } from './hold.ts';
import { listLocks } from './list-locks.ts';
import { assertLockOptions, type LockOptions, type WithLockOptions } from './lock-options.ts';
import { lockOnce } from './own-locks.ts';
import { runWithLocks, type LockedFunction } from './with-locks.ts';

const LOCK_LOST = nameAtom('lock_lost');

/**
 * Waits until the calling process has the lock of `key`, and resolves to its hold. The lock is free again when all
 * holds of the process on it are released, or when the process ends; a process that has it already gets another hold
 * at once.
 *
 * ```ts
 * spawn(async () => {
 *   await using job = await Paxtor.lock('nightly-job');
 *   await report(job.token);
 * });
 * ```
 *
 * When the lock is lost (no quorum heard this node for a second, or it was stolen) the process ends with the reason
 * `{lock_lost, Key}`, trapping exits or not, before anybody else has the lock. One whose thread stands still from
 * the grant until after the loss ends with `killed`, even if its wait has timed out meanwhile.
 *
 * Rejects with `no_process` outside of a process: use `withLock` there, and in handlers of a web server, which all
 * count as the process that started it. With `timeout` and `aborted` nothing is held. Without a quorum it waits.
 * With `badarg` when the process has asked for it with `takeover: 'fenced'`, and now does without.
 */
async function lock(key: unknown, options: LockOptions = {}): Promise<Hold> {
  const of = 'Paxtor.lock';
  assertLockOptions(of, options);
  const self = options.self ?? currentSelf();
  if (self === undefined) {
    const text = `${of} is called in a process, which then has the lock: use withLock(key, fn) elsewhere`;
    throw new StoreError('no_process', 'not-applied', text);
  }
  const inner = innerOf(self);
  return lockOnce(of, self, options, {
    key,
    owner: self.pid,
    permits: 1,
    manner: 'wait',
    isFenced: options.takeover === 'fenced',
    onLost: () => inner.end(tuple2(LOCK_LOST, key)),
  });
}

/**
 * Runs `fn` while the lock of `key` is held, and resolves to what it gives. For code outside of processes too: each
 * call is somebody else, so a call inside of `fn` for the same key waits for ever.
 *
 * ```ts
 * await withLock('invoices', async ({ signal }) => sendInvoices({ signal }));
 * ```
 *
 * Rejects with `lock_lost` as soon as the lock is lost, which it also is when the calling process is ended by others:
 * `fn` runs on then, and finds `signal` aborted. What a process that has come to its end left at work keeps it,
 * unless any call or task of that process was still waited for: no answer, and no message, reaches it any more. With
 * `timeout` and `aborted` `fn` did not run. Without a quorum it waits, but rejects with `no_quorum` when it is not to
 * wait for the lock either.
 */
export function withLock<T>(key: unknown, fn: LockedFunction<T, Hold>): Promise<T>;
export function withLock<T>(
  key: unknown,
  options: WithLockOptions & { readonly ifAvailable: true },
  fn: LockedFunction<T, Hold | null>,
): Promise<T>;
export function withLock<T>(key: unknown, options: WithLockOptions, fn: LockedFunction<T, Hold>): Promise<T>;
export async function withLock<T>(
  key: unknown,
  given: WithLockOptions | LockedFunction<T, never>,
  last?: LockedFunction<T, never>,
): Promise<T> {
  const of = 'withLock';
  const [options, fn] = argumentsOf<T>(of, given, last);
  return runWithLocks(of, [key], options, (holds) => fn(holds?.[0] ?? null));
}

/**
 * Runs `fn` while the locks of all keys are held. Whatever the order in which keys are given, and whoever else wants
 * some of them at the same time, nobody waits for ever.
 *
 * ```ts
 * await withLocks(['account 7', 'account 12'], async ([from, to]) => transfer(from, to));
 * ```
 *
 * `timeoutMs` is for all of them together; with `ifAvailable` `fn` gets null unless all are free. A call inside of `fn`
 * for further locks can wait for somebody who waits for these. Rejects as `withLock` does: with one, all are lost.
 */
export function withLocks<T>(keys: readonly unknown[], fn: LockedFunction<T, readonly Hold[]>): Promise<T>;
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
export async function withLocks<T>(
  keys: readonly unknown[],
  given: WithLockOptions | LockedFunction<T, never>,
  last?: LockedFunction<T, never>,
): Promise<T> {
  const of = 'withLocks';
  if (!Array.isArray(keys)) throw new StoreError('invalid_value', 'not-applied', `${of}: takes an array of keys`);
  const [options, fn] = argumentsOf<T>(of, given, last);
  return runWithLocks(of, keys, options, fn);
}

/** The options may be left out. @throws `invalid_value` without a function */
function argumentsOf<T>(of: string, given: unknown, last: unknown): [WithLockOptions, LockedFunction<T, unknown>] {
  const [options, fn] = typeof given === 'function' && last === undefined ? [{}, given] : [given, last];
  if (typeof fn !== 'function') {
    const text = `${of}: takes a function to run while the lock is held, after the options if there are any`;
    throw new StoreError('invalid_value', 'not-applied', text);
  }
  return [options as WithLockOptions, fn as LockedFunction<T, unknown>];
}

export const Paxtor: {
  readonly lock: typeof lock;
  readonly query: typeof listLocks;
} = { lock, query: listLocks };
