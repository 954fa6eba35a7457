/**
 * CASPaxos: registers that change. A change is a function of the present value, atomic per key: between the value it
 * saw and the value it wrote nobody else wrote.
 *
 * - On the thread that runs the bucket the function runs inside the proposer's step: the next change of the same key by
 *   the same proposer is one round trip, other changes two.
 * - A function does not travel. On another thread it runs there, on the cell that the thread saw last or reads, and the
 *   proposer gets data: this value, if the newest change of the cell is still that one. If not, it answers with the
 *   present cell, and the function runs again.
 * - null stands for "nothing is there", for the function and for what it gives: a change to null ends the key.
 */
import { isAsyncFunction } from 'node:util/types';
import { runningScheduler, type Scheduler } from '../../runtime/internal.ts';
import { hasCode } from '../../runtime/index.ts';
import {
  applyChange,
  changeOf,
  notAtOnce,
  refusedBy,
  type Applied,
  type ChangeFunction,
} from '../bucket/operations/apply-change.ts';
import { isBucketHere } from '../bucket/client.ts';
import { localBucket } from '../bucket/context.ts';
import type { OperationRequest } from '../bucket/requests.ts';
import { aborted, stopped, StoreError } from '../errors.ts';
import { accepted, decodeValue, encodeKey } from '../key.ts';
import { writeOptions, type RegisterOptions, type WriteOptions } from '../bucket/operations/kv-options.ts';
import { liveCell, withLifetime } from '../bucket/operations/lifetime.ts';
import { newestChange, type Expected, type Written } from '../paxos/change.ts';
import type { Cell, Guard, Key, Lifetime } from '../paxos/messages.ts';
import { plain, type Done } from '../bucket/operations/results.ts';
import { asOperation, runHere, runRequest } from '../bucket/operations/run-request.ts';
import { refuseNoNode } from '../common/scheduler.ts';
import { pause } from '../common/waiting.ts';
import { ThreadCache } from './thread-cache.ts';
import { KeyTurn } from '../common/key-queue.ts';

export type QueryFunction<T, R> = (value: T | null) => R;

/** Of so many swaps one leaves the way to others for a moment. Not each: what it expects grows old meanwhile. */
const EAGER_SWAPS = 5;
const PAUSE_MS_MAX = 20;

/**
 * The cells that this thread saw last: the next change of such a key saves a read. A cell holds a value of up to 1
 * MiB.
 */
const cells: ThreadCache<Cell | null> = new ThreadCache(200);

/**
 * Changes the value of a key to `change(value)` and resolves to `query(newValue)`. Reading is the change `x => x`, of
 * any key.
 *
 * ```ts
 * const visits = await CASPaxos.changeQuery('visits', (n: number | null) => (n ?? 0) + 1, (n) => n);
 * ```
 *
 * `change` gets null when there is no value. It must be pure and synchronous; it may run more than once, and only what
 * it gave the last time counts. What it throws rejects, and nothing is written. `query` runs once, when the change is
 * done.
 *
 * Rejects with StoreError: `write_once` for a key that was put, `query_failed` (outcome `applied`) when `query` threw,
 * `no_quorum` and `timeout` when nothing was done, `unknown` when time is up, or nodes were lost, and it may take
 * effect.
 */
async function changeQuery<T = unknown, R = T | null>(
  key: unknown,
  change: ChangeFunction<T>,
  query: QueryFunction<T, R>,
  options: WriteOptions = {},
): Promise<R> {
  if (typeof query !== 'function') throw refused('query must be a function of the new value');
  const { value } = await changeRegister('CASPaxos.changeQuery', key, change as ChangeFunction, options);
  const own = decodeValue(value) as T | null;
  try {
    return query(own);
  } catch (cause) {
    throw new StoreError('query_failed', 'applied', 'the change is done, but its query threw', { cause });
  }
}

export const CASPaxos: { readonly changeQuery: typeof changeQuery } = { changeQuery };

function refused(message: string): StoreError {
  return new StoreError('invalid_value', 'not-applied', `CASPaxos.changeQuery: ${message}`);
}

/** What a change came to: the value, and whether it had to be written. */
export type Changed = Applied & { readonly kind: 'keep' | 'write' };

/** The change behind every function of registers; `of` names the caller in what is refused. */
export async function changeRegister(
  of: string,
  key: unknown,
  change: ChangeFunction,
  options: WriteOptions,
): Promise<Changed> {
  const read = writeOptions(of, options);
  const { bucket, guard } = read;
  if (typeof change !== 'function')
    throw new StoreError('invalid_value', 'not-applied', `${of}: change must be a function of the present value`);
  // not called: what follows its first `await` would be done although the change is refused
  if (isAsyncFunction(change)) throw notAtOnce();
  const encoded = accepted(of, encodeKey(key));
  return await asOperation(bucket, 'change', key, () =>
    withLifetime(read, options, ({ lifetime, timeoutMs }) => {
      const at = runningScheduler();
      if (at === null) return refuseNoNode();
      const deadline = at.env.now() + timeoutMs;
      const target: Target = { bucket, key: encoded, lifetime: lifetime ?? 'kept', guard, deadline };
      return (localBucket(at, bucket) === undefined ? changeBySwaps : changeHere)(at, target, change, options);
    }).then(unlessFailed),
  );
}

function unlessFailed(applied: Applied): Changed {
  if (applied.kind === 'failed' || applied.kind === 'refused') throw applied.error;
  return applied;
}

/** An applied change has its result, although others have changed the key since. */
const asApplied = plain(({ result }) => result as Applied);
const asDone = plain((outcome: Done) => outcome);

/** The key that a change applies to, and the conditions of its write. */
interface Target {
  readonly bucket: string;
  readonly key: Key;
  readonly lifetime: Lifetime | null | 'kept';
  readonly guard: Guard | null;
  readonly deadline: number;
}

/** Runs the change function inside the proposer's step. */
async function changeHere(
  at: Scheduler,
  target: Target,
  change: ChangeFunction,
  options: RegisterOptions,
): Promise<Applied> {
  const { bucket, key, lifetime, guard, deadline } = target;
  const timeoutMs = deadline - at.env.now();
  const request = { kind: 'change', key, change: changeOf(change, lifetime, guard), timeoutMs } as const;
  // The proposer may have restarted on another thread.
  return (await runHere(at, bucket, request, options, asApplied)) ?? changeBySwaps(at, target, change, options);
}

/** On a thread without the key's proposer. Only those that write take turns: reads run side by side. */
async function changeBySwaps(
  at: Scheduler,
  { bucket, key, lifetime, guard, deadline }: Target,
  change: ChangeFunction,
  options: RegisterOptions,
): Promise<Applied> {
  const leftMs = (): number => timeLeft(at, bucket, deadline);
  let cell = cells.get(at, bucket, key);
  let isPresent = false;
  const turn = new KeyTurn(at, bucket, key);
  try {
    for (let swaps = 0; ;) {
      if (cell === undefined) {
        turn.pass();
        cell = await runRequest(bucket, { kind: 'get', key, timeoutMs: leftMs() }, options, liveCell);
        cells.set(at, bucket, key, cell);
        isPresent = true;
      }
      const applied = applyChange(change, cell);
      if (applied.kind !== 'write') {
        if (isPresent) return applied;
        cell = undefined; // what this thread saw last may be old: only what is there now may be answered
        continue;
      }
      if (!turn.take()) {
        if (!(await turn.wait(leftMs(), options.signal))) throw missedTurn(bucket, options);
        if (!isBucketHere(at, bucket)) throw stopped(bucket, 'not-applied');
        [cell, isPresent] = [cells.get(at, bucket, key) ?? cell, false];
        continue;
      }
      if (++swaps % EAGER_SWAPS === 0) await pause(at.env, at.env.random() * PAUSE_MS_MAX, options.signal);
      const expected: Expected = cell?.live === true ? newestChange(cell) : 'absent';
      const request = {
        kind: 'write',
        key,
        value: applied.value,
        lifetime,
        expected,
        guard,
        timeoutMs: leftMs(),
      } as const;
      const outcome: Done = await (options.noQuorum === 'retry'
        ? swapOrWait(at, bucket, request, options, turn)
        : runRequest(bucket, request, options, asDone));
      if (outcome.kind === 'applied') return applied;
      [cell, isPresent] = [outcome.cell, true];
      cells.set(at, bucket, key, cell);
      if ((outcome.result as Written) === 'written') return applied;
      if ((outcome.result as Written) === 'fenced') return refusedBy(cell, guard);
    }
  } finally {
    turn.pass();
  }
}

/** Gives up the turn before it waits for a quorum, because the callers behind it may want `no_quorum` at once. */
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
  throw crowded(bucket);
}

export function missedTurn(bucket: string, { signal }: RegisterOptions): StoreError {
  return signal?.aborted === true ? aborted('not-applied') : crowded(bucket);
}

function crowded(bucket: string): StoreError {
  const message = `bucket ${bucket}: other changes of the key came first until the time was up; nothing was written`;
  return new StoreError('timeout', 'not-applied', message);
}
