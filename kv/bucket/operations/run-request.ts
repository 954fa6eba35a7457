/**
 * Passes an operation from the store's API to the bucket's proposer: by a function call if the bucket runs on this
 * thread, and otherwise by a message. This module also handles aborts, retries without a quorum, and waiting for a
 * proposer that is restarting.
 *
 * Invariants:
 * - All retries of an operation share one deadline.
 * - An operation is retried only if it certainly had no effect.
 */
import type { Env } from '../../../runtime/index.ts';
import {
  traceHooks,
  onAbort,
  refuseNextTurn,
  runningScheduler,
  type TraceHooks,
  type Scheduler,
} from '../../../runtime/internal.ts';
import { isBucketRunning, runOnProposerThread, type Cancel } from '../client.ts';
import { localBucket, type LocalProposer } from '../context.ts';
import { createOperationOf, type LocalRequest, type OperationRequest, type Settle, type Settled } from '../requests.ts';
import { aborted, describeBucket, noBucket, noQuorum, stopped, StoreError, unknownOutcome } from '../../errors.ts';
import { decodeKey } from '../../key.ts';
import { closedGate } from '../../calls/output-gate.ts';
import { refuseNoNode } from '../../calls/scheduler.ts';
import { pause } from '../../waiting.ts';
import { isInChange } from './apply-change.ts';
import type { CommonOptions } from './kv-options.ts';
import { Overwrites } from './overwrites.ts';
import { failureOf, isDone, type ResultStyle } from './results.ts';

export const RETRY_MS = 50;
/** The interval at which a restarting proposer is polled. */
const RESTART_MS = 5;
/** How long the other processes of a stopping bucket may outlive its proposer. */
const STOPPING_MS = 100;
/** How long an aborted operation waits for the proposer's thread to report whether it took effect. */
const ABORT_MS = 100;

/**
 * Runs an operation. On the bucket's own thread, without `signal` or retries, this costs one call and one promise. The
 * operation fails with `no_bucket` if the bucket does not run on this node.
 */
export function runRequest<T>(
  bucket: string,
  request: OperationRequest,
  options: CommonOptions,
  style: ResultStyle<T>,
): Promise<T> {
  const gate = closedGate();
  if (gate !== null)
    return withErrorStyle(
      gate.then(() => runNow(bucket, request, options, style)),
      style,
      options,
    );
  return runNow(bucket, request, options, style);
}

function runNow<T>(
  bucket: string,
  request: OperationRequest,
  options: CommonOptions,
  style: ResultStyle<T>,
): Promise<T> {
  if (traceHooks === null) return runUntraced(bucket, request, options, style);
  return runTraced(traceHooks, bucket, request, options, style);
}

function runTraced<T>(
  hooks: TraceHooks,
  bucket: string,
  request: OperationRequest,
  options: CommonOptions,
  style: ResultStyle<T>,
): Promise<T> {
  const step = { kind: 'store', of: bucket, what: request.kind, key: () => decodeKey(request.key) } as const;
  return hooks.trace(step, () => runUntraced(bucket, request, options, style));
}

/** Traces an operation that consists of several requests as one span. */
export function traceOperation<T>(bucket: string, what: string, key: unknown, fn: () => Promise<T>): Promise<T> {
  return traceHooks === null ? fn() : traceHooks.trace({ kind: 'store', of: bucket, what, key: () => key }, fn);
}

function runUntraced<T>(
  bucket: string,
  request: OperationRequest,
  options: CommonOptions,
  style: ResultStyle<T>,
): Promise<T> {
  const at = runningScheduler();
  if (at === null) return withErrorStyle(refuseNoNode(), style, options);
  const overwrites = overwritesOf(at, bucket);
  if (options.noQuorum === 'retry' || options.signal !== undefined) {
    overwrites.sendBefore(request);
    return withErrorStyle(runWithRetries(at, bucket, request, options, style), style, options);
  }
  return new Promise((resolve, reject) => {
    const { env } = at;
    const nowMs = env.now();
    const settle = (settled: Settled): void => {
      if (settled.kind === 'ended') {
        const timeoutMs = nowMs + request.timeoutMs - env.now();
        const again = runWithRetries(at, bucket, { ...request, timeoutMs }, options, style, settled.wasRunning);
        resolve(withErrorStyle(again, style, options));
        return;
      }
      if (settled.kind === 'lost') return resolve(withErrorStyle(throwProposerLost(at, bucket), style, options));
      try {
        resolve(finish(settled, bucket, options, style));
      } catch (error) {
        reject(error as Error);
      }
    };
    overwrites.run(request, nowMs, settle);
  });
}

const IDLE_BUCKETS_MAX = 1024;
const overwritesAt: WeakMap<Scheduler, Map<string, Overwrites>> = new WeakMap();

function overwritesOf(at: Scheduler, bucket: string): Overwrites {
  const known = overwritesAt.get(at)?.get(bucket);
  if (known !== undefined) return known;
  const created = new Overwrites(at.env, (request, settle) => {
    const engine = localProposer(at, bucket);
    if (engine === null) return void runOnProposerThread(at, bucket, request, false, settle);
    engine.run(createOperationOf(request, at.env, at.env.now(), (settled) => settleFairly(at, settled, settle)));
  });
  const all = overwritesAt.get(at) ?? new Map<string, Overwrites>();
  if (all.size >= IDLE_BUCKETS_MAX) for (const [name, { isIdle }] of all) if (isIdle) all.delete(name);
  overwritesAt.set(at, all.set(bucket, created));
  return created;
}

/**
 * Runs a request that only a proposer on this thread can run. Resolves to null, without any effect, if the proposer is
 * not on this thread.
 */
export async function runOnLocalProposer<T>(
  at: Scheduler,
  bucket: string,
  request: LocalRequest,
  options: CommonOptions,
  style: ResultStyle<T>,
): Promise<T | null> {
  const { env } = at;
  const deadline = env.now() + request.timeoutMs;
  const gate = closedGate();
  if (gate !== null) await gate;
  overwritesAt.get(at)?.get(bucket)?.sendBefore(request);
  for (let wasRunning = false; ; wasRunning = true) {
    if (options.signal?.aborted === true) throw aborted('not-applied');
    if (wasRunning && !isBucketRunning(at, bucket)) throw stopped(bucket, 'not-applied');
    const engine = localProposer(at, bucket);
    // A restarted proposer may be on another thread.
    if (engine === null) return null;
    const settled = await runOn(engine, at, { ...request, timeoutMs: deadline - env.now() }, options.signal);
    if (settled.kind === 'ended') {
      await pauseBefore(deadline, RESTART_MS, env, options.signal, () => restartTimeout(bucket));
      continue;
    }
    if (settled.kind === 'lost') return throwProposerLost(at, bucket);
    if (settled.kind !== 'no_quorum' || options.noQuorum !== 'retry') return finish(settled, bucket, options, style);
    await pauseBefore(deadline, RETRY_MS, env, options.signal, () => quorumTimeout(bucket));
  }
}

function finish<T>(
  outcome: Finished,
  bucket: string,
  options: CommonOptions,
  { onSuccess, onError }: ResultStyle<T>,
): T {
  return isDone(outcome) ? onSuccess(outcome) : onError(failureOf(outcome, bucket), options.noQuorum === 'fail');
}

/** An outcome that the proposer itself reported. */
type Finished = Exclude<Settled, { readonly kind: 'ended' | 'lost' }>;

/**
 * Throws the error for an operation whose proposer exited after sending it. It waits briefly to tell a stopping bucket
 * (`stopped`) from a restarting proposer (`unknown`).
 */
async function throwProposerLost(at: Scheduler, bucket: string): Promise<never> {
  const deadline = at.env.now() + STOPPING_MS;
  while (isBucketRunning(at, bucket) && at.env.now() < deadline) await pause(at.env, RESTART_MS);
  throw isBucketRunning(at, bucket) ? unknownOutcome(bucket) : stopped(bucket, 'unknown');
}

/** Passes a `StoreError` from `work` to the error handler of the caller's style. */
export async function withErrorStyle<T>(
  work: Promise<T>,
  { onError }: ResultStyle<T>,
  options: CommonOptions,
): Promise<T> {
  try {
    return await work;
  } catch (error) {
    if (error instanceof StoreError) return onError(error, options.noQuorum === 'fail');
    throw error;
  }
}

/**
 * Rejects a request that too few members answered: with `no_quorum`, or with `no_bucket` if the bucket is not running.
 */
export function refuseUnanswered(at: Scheduler, bucket: string): Promise<never> {
  return refuseNextTurn(at.env, isBucketRunning(at, bucket) ? noQuorum(bucket) : noBucket(bucket));
}

function localProposer(at: Scheduler, bucket: string): LocalProposer | null {
  return localBucket(at, bucket)?.proposer ?? null;
}

/**
 * The slow path. It supports `signal`, and retries while the proposer is restarting or, with `noQuorum: 'retry'`, while
 * there is no quorum.
 */
async function runWithRetries<T>(
  at: Scheduler,
  bucket: string,
  request: OperationRequest,
  options: CommonOptions,
  style: ResultStyle<T>,
  hasStarted = false,
): Promise<T> {
  const { signal } = options;
  const { env } = at;
  const deadline = env.now() + request.timeoutMs;
  let wasRunning = hasStarted;
  for (;;) {
    if (signal?.aborted === true) throw aborted('not-applied');
    const settled = await runOnce(at, bucket, { ...request, timeoutMs: deadline - env.now() }, signal);
    if (settled.kind === 'ended') {
      wasRunning ||= settled.wasRunning;
      if (!isBucketRunning(at, bucket)) {
        if (wasRunning) throw stopped(bucket, 'not-applied');
        return refuseNextTurn(env, noBucket(bucket));
      }
      await pauseBefore(deadline, RESTART_MS, env, signal, () => restartTimeout(bucket));
    } else if (settled.kind === 'lost') return throwProposerLost(at, bucket);
    else if (settled.kind === 'no_quorum' && options.noQuorum === 'retry') {
      wasRunning = true;
      await pauseBefore(deadline, RETRY_MS, env, signal, () => quorumTimeout(bucket));
    } else return finish(settled, bucket, options, style);
  }
}

async function pauseBefore(
  deadline: number,
  ms: number,
  env: Env,
  signal: AbortSignal | undefined,
  timeoutError: () => StoreError,
): Promise<void> {
  if (env.now() + ms > deadline) return refuseNextTurn(env, timeoutError());
  await pause(env, ms, signal);
}

function runOnce(
  at: Scheduler,
  bucket: string,
  request: OperationRequest,
  signal: AbortSignal | undefined,
): Promise<Settled> {
  const engine = localProposer(at, bucket);
  if (engine !== null) return runOn(engine, at, request, signal);
  return new Promise((resolve, reject) => {
    let cancel: Cancel | null = null;
    const unlisten = onAbort(signal, () => {
      cancel?.();
      at.env.setTimer(ABORT_MS, () => reject(aborted(request.kind === 'get' ? 'not-applied' : 'unknown')), true);
    });
    const settle = (settled: Settled): void => {
      unlisten();
      if (signal?.aborted !== true) return resolve(settled);
      if (settled.kind === 'no_quorum' || settled.kind === 'ended') reject(aborted('not-applied'));
      else if (settled.kind === 'unknown' || settled.kind === 'lost') reject(aborted('unknown'));
      else resolve(settled);
    };
    cancel = runOnProposerThread(at, bucket, request, signal !== undefined, settle);
  });
}

function runOn(
  engine: LocalProposer,
  at: Scheduler,
  request: LocalRequest,
  signal: AbortSignal | undefined,
): Promise<Settled> {
  return new Promise((resolve, reject) => {
    let isSettled = false;
    const operation = createOperationOf(request, at.env, at.env.now(), (settled) => {
      isSettled = true;
      unlisten();
      settleFairly(at, settled, resolve);
    });
    const cancel = (): void => {
      if (isSettled) return;
      reject(aborted(operation.isExposed ? 'unknown' : 'not-applied'));
      engine.cancel(operation);
    };
    // A change function that aborts the signal runs inside a step of the proposer, which must finish first.
    const unlisten = onAbort(signal, () => (isInChange() ? at.env.defer(cancel) : cancel()));
    engine.run(operation);
  });
}

function restartTimeout(bucket: string): StoreError {
  const message = `Timed out while ${describeBucket(bucket)} was restarting or unresponsive on this node. The operation had no effect.`;
  return new StoreError('timeout', 'not-applied', message);
}

function quorumTimeout(bucket: string): StoreError {
  return new StoreError(
    'timeout',
    'not-applied',
    `Timed out while ${describeBucket(bucket)} was unavailable. The operation had no effect. health() reports the cause.`,
  );
}

/** The results that wait for the next turn of the event loop. Later results queue behind them. */
const deferredResults: WeakMap<Scheduler, (readonly [Settle, Settled])[]> = new WeakMap();

/**
 * Delivers a result that may have needed no I/O, so that a caller's loop cannot block the event loop. Each result
 * counts against the scheduler's budget for this turn. `no_quorum` is always deferred, because only I/O can restore a
 * quorum.
 */
function settleFairly(at: Scheduler, settled: Settled, settle: Settle): void {
  const before = deferredResults.get(at);
  if (before !== undefined) return void before.push([settle, settled]);
  if (settled.kind !== 'no_quorum' && at.spendTurn()) return settle(settled);
  const all = [[settle, settled] as const];
  deferredResults.set(at, all);
  at.env.yieldTurn(() => {
    for (const [deliver, answer] of all) deliver(answer);
    deferredResults.delete(at);
  });
}
