/**
 * `CASPaxos`, and the atomic read-modify-write behind `kv.update` and `kv.compareAndSet`. There are two paths:
 *
 * - On the bucket's thread, the change function runs inside the proposer's step. A change takes two round trips, or one
 *   if the same proposer made the previous change of the key.
 * - A function cannot be sent to another thread. So on any other thread it runs locally, on a cached or freshly read
 *   cell, and the result is written with a compare-and-swap. If the cell has changed, the proposer returns the current
 *   cell and the function runs again.
 *
 * On both paths, changes that wait for the same key share one write (combine.ts).
 */
import { isAsyncFunction } from 'node:util/types';
import { runningScheduler, type Scheduler } from '../../runtime/internal.ts';
import { hasCode } from '../../runtime/index.ts';
import {
  applyChange,
  changeOf,
  asyncChangeError,
  fencedResult,
  type Applied,
  type Apply,
  type ChangeFunction,
} from '../bucket/operations/apply-change.ts';
import { isBucketRunning } from '../bucket/client.ts';
import { localBucket } from '../bucket/context.ts';
import type { OperationRequest } from '../bucket/requests.ts';
import { aborted, describeBucket, stopped, StoreError } from '../errors.ts';
import { unwrapChecked, decodeValue, encodeKey, valueBytes } from '../key.ts';
import { writeOptions, type RegisterOptions, type WriteOptions } from '../bucket/operations/kv-options.ts';
import { liveCell, withLifetime } from '../bucket/operations/lifetime.ts';
import { newestChange, type Expected, type Written } from '../paxos/change.ts';
import type { Cell, FencingRecord, Key, Lifetime } from '../paxos/messages.ts';
import { plainStyle, type Done } from '../bucket/operations/results.ts';
import { traceOperation, runOnLocalProposer, runRequest } from '../bucket/operations/run-request.ts';
import { refuseNoNode } from '../calls/scheduler.ts';
import { pause } from '../waiting.ts';
import { admit, type Call } from '../calls/capacity.ts';
import { combine } from './combine.ts';
import { closedGate } from '../calls/output-gate.ts';
import { ThreadCache } from './thread-cache.ts';
import { KeyTurn } from '../calls/key-queue.ts';

/** Computes the result of `CASPaxos.changeQuery` from the new value, which is null if the key does not exist. */
export type QueryFunction<T, R> = (value: T | null) => R;

/**
 * One in this many compare-and-swap attempts is preceded by a random pause, which lets competing writers finish.
 * Pausing before every attempt would let the expected cell go stale.
 */
const SWAPS_PER_PAUSE = 5;
const PAUSE_MS_MAX = 20;

/**
 * The cells that this thread saw last, which save the next change a read. The cache is small because a value can be 1
 * MiB.
 */
const cells: ThreadCache<Cell | null> = new ThreadCache(200);

/**
 * Atomically replaces the value of a key with `change(value)`, and resolves to `query(newValue)`. The change `x => x`
 * is a linearizable read, and also works on write-once keys.
 *
 * ```ts
 * const visits = await CASPaxos.changeQuery('visits', (n: number | null) => (n ?? 0) + 1, (n) => n);
 * ```
 *
 * `change` receives null if the key does not exist, and returns null to delete the key. It must be synchronous and free
 * of side effects, because it runs again after a conflict. If it throws, the call rejects with that error and nothing
 * is written. `query` runs once, after the change.
 *
 * Rejects with a `StoreError`:
 *
 * - `no_quorum` or `timeout`: nothing was written.
 * - `unknown`: the timeout expired or a node failed after the change was sent, so it may still take effect.
 * - `write_once`: the key was created by `PaxosKV.put`.
 * - `invalid_value`: the key, the new value or an option is invalid.
 * - `fenced` or `lock_lost`: the lock in `holding` is no longer held, and nothing was written.
 * - `query_failed`: the change was applied, and then `query` threw. The error is in `cause`.
 */
async function changeQuery<T = unknown, R = T | null>(
  key: unknown,
  change: ChangeFunction<T>,
  query: QueryFunction<T, R>,
  options: WriteOptions = {},
): Promise<R> {
  if (typeof query !== 'function') throw refused('query must be a function of the new value');
  const { value } = await admit((call) =>
    changeRegister('CASPaxos.changeQuery', key, change as ChangeFunction, options, call),
  );
  const own = decodeValue(value) as T | null;
  try {
    return query(own);
  } catch (cause) {
    throw new StoreError('query_failed', 'applied', 'the change was applied, but the query function threw', { cause });
  }
}

/**
 * Registers that are changed by functions, as described by Rystsov in "CASPaxos: Replicated State Machines without
 * logs" (2018). The API follows the Gryadka library. `kv.update` is the same operation without the query
 * function.
 */
export const CASPaxos: { readonly changeQuery: typeof changeQuery } = { changeQuery };

function refused(message: string): StoreError {
  return new StoreError('invalid_value', 'not-applied', `CASPaxos.changeQuery: ${message}`);
}

/** The result of a successful change: the encoded value, and whether it was written. */
export type Changed = Applied & { readonly kind: 'keep' | 'write' };

/** Applies a change function to a key atomically. `operation` names the public function in errors. */
export async function changeRegister(
  operation: string,
  key: unknown,
  change: ChangeFunction,
  options: WriteOptions,
  call: Call,
): Promise<Changed> {
  const read = writeOptions(operation, options);
  const { bucket, guard } = read;
  if (typeof change !== 'function')
    throw new StoreError(
      'invalid_value',
      'not-applied',
      `${operation}: change must be a function of the current value`,
    );
  // An async function is refused without calling it. Otherwise its body would keep running after the refusal.
  if (isAsyncFunction(change)) throw asyncChangeError();
  const encoded = unwrapChecked(operation, encodeKey(key));
  call.holds(encoded.length);
  return await traceOperation(bucket, 'change', key, () =>
    withLifetime(read, options, ({ lifetime, timeoutMs }) => {
      const at = runningScheduler();
      if (at === null) return refuseNoNode();
      const deadline = at.env.now() + timeoutMs;
      const target: Target = { bucket, key: encoded, lifetime: lifetime ?? 'kept', guard, deadline, call };
      const apply: Apply = (cell) => applyChange(change, cell);
      const write = (fn: Apply): Promise<Applied> =>
        (localBucket(at, bucket) === undefined ? changeBySwaps : changeInProposer)(at, target, fn, options);
      if (lifetime !== null || guard !== null || options.signal !== undefined) return write(apply);
      const refusal = (): Error | null => (isBucketRunning(at, bucket) ? null : stopped(bucket, 'not-applied'));
      const join = (): Promise<Applied> =>
        combine(at, `${timeoutMs} ${options.noQuorum ?? ''} ${bucket}\0${encoded}`, apply, { write, refusal });
      // A change that another caller writes would otherwise bypass its own gate.
      return closedGate()?.then(join) ?? join();
    }).then(unlessFailed),
  );
}

function unlessFailed(applied: Applied): Changed {
  if (applied.kind === 'failed' || applied.kind === 'refused') throw applied.error;
  return applied;
}

/** A change that took effect keeps its result, even if the key has been overwritten since. */
const asApplied = plainStyle(({ result }) => result as Applied);
const asDone = plainStyle((outcome: Done) => outcome);

/** The key that a change applies to, and the conditions of its write. */
interface Target {
  readonly bucket: string;
  readonly key: Key;
  readonly lifetime: Lifetime | null | 'kept';
  readonly guard: FencingRecord | null;
  readonly deadline: number;
  readonly call: Call;
}

/** Runs the change function inside the proposer's step. */
async function changeInProposer(
  at: Scheduler,
  target: Target,
  change: Apply,
  options: RegisterOptions,
): Promise<Applied> {
  const { bucket, key, lifetime, guard, deadline } = target;
  const timeoutMs = timeLeft(at, bucket, deadline);
  const request = { kind: 'change', key, change: changeOf(change, lifetime, guard), timeoutMs } as const;
  // The proposer may have restarted on another thread.
  return (
    (await runOnLocalProposer(at, bucket, request, options, asApplied)) ?? changeBySwaps(at, target, change, options)
  );
}

/**
 * Runs the change function on this thread and writes its result with a compare-and-swap. Changes that write take turns
 * per key, and changes that write nothing run concurrently.
 */
async function changeBySwaps(
  at: Scheduler,
  { bucket, key, lifetime, guard, deadline, call }: Target,
  change: Apply,
  options: RegisterOptions,
): Promise<Applied> {
  const leftMs = (): number => timeLeft(at, bucket, deadline);
  let cell = cells.get(at, bucket, key);
  let isFresh = false;
  const turn = new KeyTurn(at, bucket, key);
  try {
    for (let swaps = 0; ;) {
      if (cell === undefined) {
        turn.pass();
        cell = await runRequest(bucket, { kind: 'get', key, timeoutMs: leftMs() }, options, liveCell);
        cells.set(at, bucket, key, cell);
        isFresh = true;
      }
      const applied = change(cell);
      if (applied.kind !== 'write') {
        if (isFresh) return applied;
        cell = undefined; // The cached cell may be stale, and a result without a write must come from a current read.
        continue;
      }
      const refusal = call.attempts(valueBytes(cell) + valueBytes(applied));
      if (refusal !== null) return refusal;
      if (!turn.take()) {
        if (!(await turn.wait(leftMs(), options.signal))) throw missedTurnError(bucket, options);
        if (!isBucketRunning(at, bucket)) throw stopped(bucket, 'not-applied');
        [cell, isFresh] = [cells.get(at, bucket, key) ?? cell, false];
        continue;
      }
      if (++swaps % SWAPS_PER_PAUSE === 0) await pause(at.env, at.env.random() * PAUSE_MS_MAX, options.signal);
      const expected: Expected = cell?.live === true ? newestChange(cell) : 'absent';
      const request = {
        kind: 'write',
        key,
        value: applied.value,
        lifetime,
        expected,
        isCombined: applied.isCombined === true,
        guard,
        timeoutMs: leftMs(),
      } as const;
      const outcome: Done = await (options.noQuorum === 'retry'
        ? swapOrWait(at, bucket, request, options, turn)
        : runRequest(bucket, request, options, asDone));
      if (outcome.kind === 'applied') return applied;
      [cell, isFresh] = [outcome.cell, true];
      cells.set(at, bucket, key, cell);
      if ((outcome.result as Written) === 'written') return applied;
      if ((outcome.result as Written) === 'fenced') return fencedResult(cell, guard);
    }
  } finally {
    turn.pass();
  }
}

/** Releases the turn before it waits for a quorum, because the callers behind it may want `no_quorum` at once. */
async function swapOrWait(
  { env }: Scheduler,
  bucket: string,
  request: OperationRequest,
  options: RegisterOptions,
  turn: KeyTurn,
): Promise<Done> {
  const deadline = env.now() + request.timeoutMs;
  try {
    return await runRequest(bucket, request, { ...options, noQuorum: 'fail' }, asDone);
  } catch (error) {
    if (!hasCode(error, 'no_quorum')) throw error;
    turn.pass();
    return runRequest(bucket, { ...request, timeoutMs: Math.max(0, deadline - env.now()) }, options, asDone);
  }
}

function timeLeft(at: Scheduler, bucket: string, deadline: number): number {
  const leftMs = deadline - at.env.now();
  if (leftMs > 0) return leftMs;
  throw contentionTimeout(bucket);
}

export function missedTurnError(bucket: string, { signal }: RegisterOptions): StoreError {
  return signal?.aborted === true ? aborted('not-applied') : contentionTimeout(bucket);
}

function contentionTimeout(bucket: string): StoreError {
  const message = `Timed out while competing with other changes of the key in ${describeBucket(bucket)}. Nothing was written.`;
  return new StoreError('timeout', 'not-applied', message);
}
