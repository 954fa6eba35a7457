/** Runs a function once in the whole cluster, under a lock, and stores its result in a register. */
import { hasCode } from '../../runtime/index.ts';
import {
  abortWith,
  copyTerm,
  currentSelf,
  describeValue,
  runningScheduler,
  type Scheduler,
} from '../../runtime/internal.ts';
import { bytesOf, KEEP, registerKey, termIn, type RegisterKey, type RegisterState } from '../backends/registers.ts';
import { aborted } from '../errors.ts';
import { encodeValue } from '../key.ts';
import { KeyTurn } from '../calls/key-queue.ts';
import { refuseNoNode } from '../calls/scheduler.ts';
import { assertValidOptions } from '../calls/options.ts';
import { assertArgument, coordinationError } from './error-messages.ts';
import type { Hold } from './locks/hold.ts';
import { assertLockName, WAIT_RULES, type WaitForLock } from './locks/options.ts';
import { admitWaiter, countWaiter } from './locks/waiters.ts';
import { runWithLocks } from './locks/with-lock.ts';
import { log } from './log-messages.ts';
import { retryUntilAvailable } from './retry.ts';
import { registersAt } from './registers.ts';

/** The lock's signal aborted before the function was called, so the caller requests the lock again. */
const NOT_STARTED = new Error('not started');
const STUCK_MS = 30_000;
/** With its signals and its reads, a call takes as much heap as this many calls of `withLock`. */
const WAITERS_PER_CALL = 3;

/**
 * Runs `fn` once in the whole cluster, for example a migration, and resolves to its result on every node. Concurrent
 * callers wait for the result, and later callers get it immediately.
 *
 * ```ts
 * await once('migration 42', ({ signal }) => migrate(database, { signal }));
 * ```
 *
 * If `fn` throws, this call rejects with the error and the next caller runs its own `fn`. The next caller also runs it
 * if the node dies or is partitioned before the result is stored, so `fn` must be safe to start again. Its `signal`
 * aborts when the lock is lost or the node stops. **Returning means that the work is done**: to abandon it, throw.
 *
 * The result may have up to 1 MiB and is stored permanently. If it cannot be stored, this call rejects with
 * `invalid_value` and the outcome `applied`. The work then counts as done, and other callers get null.
 *
 * Waits for a quorum. Rejects like `withLock`; `timeoutMs` and `signal` limit only the time before `fn` starts.
 */
export function once<T>(name: unknown, fn: (hold: Hold) => T | PromiseLike<T>, options: WaitForLock = {}): Promise<T> {
  return admitWaiter(() => runOnce(name, fn, options));
}

async function runOnce<T>(name: unknown, fn: (hold: Hold) => T | PromiseLike<T>, options: WaitForLock): Promise<T> {
  assertLockName('once', 'name', name, 'once(name, fn)');
  const key = registerKey('once', '$once', 'result', name);
  const lockName = copyTerm(name);
  assertArgument('once', 'fn', typeof fn === 'function', 'a function, as in once(name, fn, options)');
  assertValidOptions('once', options, WAIT_RULES);
  const at = runningScheduler() ?? (await refuseNoNode());
  const self = currentSelf();
  const caller = self && at.find(self.pid);
  const { timeoutMs = Infinity, signal } = options;
  const waiting = new AbortController();
  const unlisten = abortWith(signal, waiting);
  const timer = timeoutMs === Infinity ? null : at.env.setTimer(timeoutMs, () => waiting.abort());
  const finished = new AbortController();
  // Only one caller per thread requests the lock. In the lock's queue, they would get the result one after another.
  const turn = new KeyTurn(at, '$once', key);
  let hasStarted = false;
  let result = null as { readonly value: T } | null;
  const runIfAbsent = async (holds: readonly Hold[] | null): Promise<T> => {
    const [hold] = holds as readonly [Hold];
    const stored = await readResult(at, key, finished.signal);
    if (stored.bytes !== null) return unbox(stored);
    if (hold.signal.aborted) throw NOT_STARTED;
    hasStarted = true;
    result = {
      value: await storeResult(at, key, lockName, await runReported(at, lockName, () => fn(hold)), finished.signal),
    };
    return result.value;
  };
  const leave = countWaiter(at, WAITERS_PER_CALL);
  try {
    for (;;) {
      const stored = await readResult(at, key, waiting.signal);
      if (stored.bytes !== null) return unbox(stored);
      if (!turn.take() && !(await turn.wait(Infinity, waiting.signal, 0))) continue;
      try {
        if (caller?.isInterrupted === true) throw aborted('not-applied');
        const wait = { ...options, timeoutMs: Infinity, signal: waiting.signal };
        const value = await runWithLocks('once', 'once', [lockName], wait, runIfAbsent);
        turn.pass(false);
        return value;
      } catch (error) {
        // The stored result is final, even if the lock was lost meanwhile.
        if (result !== null) return result.value;
        if (hasStarted || (error !== NOT_STARTED && !hasCode(error, 'lock_lost'))) throw error;
      } finally {
        turn.pass();
      }
    }
  } catch (error) {
    if (hasStarted || !waiting.signal.aborted || !hasCode(error, 'aborted')) throw error;
    const condition = signal?.aborted === true ? 'once_aborted' : 'once_timed_out';
    throw coordinationError(condition, 'not-applied', { name: describeValue(lockName) }, signal?.reason);
  } finally {
    leave();
    timer?.cancel();
    unlisten();
    // Without a reason, `abort` would create an error, which costs more than a read.
    finished.abort(NOT_STARTED);
  }
}

/** Runs `fn`, and logs if it takes long, because every caller in the cluster waits for it. */
async function runReported<T>(at: Scheduler, name: unknown, fn: () => T | PromiseLike<T>): Promise<T> {
  const since = new Date(at.env.systemTime()).toISOString();
  const timer = at.env.setTimer(STUCK_MS, () => log(at, { code: 'once_stuck', key: describeValue(name), since }), true);
  try {
    return await fn();
  } finally {
    timer.cancel();
  }
}

/** Returns the stored result. The result is stored as `{ value }`. */
function unbox<T>(stored: RegisterState): T {
  return (termIn(stored) as { readonly value: T }).value;
}

function readResult(at: Scheduler, key: RegisterKey, signal: AbortSignal): Promise<RegisterState> {
  return retryUntilAvailable(at, signal, () => registersAt(at).read(key));
}

/**
 * Stores the result unless there is one. A former holder of the lock may still be writing its own result, so the first
 * write wins and every caller returns it.
 */
async function storeResult<T>(
  at: Scheduler,
  key: RegisterKey,
  name: unknown,
  result: T,
  signal: AbortSignal,
): Promise<T> {
  const encoded = encodeValue({ value: result ?? null });
  const box = encoded.ok ? encoded.value : bytesOf({ value: null });
  const { current } = await retryUntilAvailable(at, signal, () =>
    registersAt(at).change(key, (stored) => (stored.bytes === null ? box : KEEP)),
  );
  if (encoded.ok) return unbox(current);
  throw coordinationError('once_result_unstorable', 'applied', { name: describeValue(name), detail: encoded.message });
}
