/** One run of a job. It has its own process, and holds a lock so that other instances can tell when it is dead. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { hasCode, type Self, type TimerHandle } from '../../../runtime/index.ts';
import { describeValue, explainReason, innerOf, onAbort, showSafely } from '../../../runtime/internal.ts';
import type { StoreError } from '../../errors.ts';
import { cronError } from './error-messages.ts';
import type { Hold } from '../locks/hold.ts';
import { runWithLocks } from '../locks/with-lock.ts';
import { ignoreStoreError } from '../retry.ts';
import { countRun } from '../run-counts.ts';
import { begin, decide, end, requeue, GRACE_MS, runOf, type Outcome, type Run } from './record.ts';
import { ScheduleRegister, type Step } from './register.ts';

/** The argument of a job. */
export interface ScheduledRun {
  /**
   * The schedule's name and the planned instant in UTC, such as `report 2027-01-01T06:00:00.000Z`. It stays the same
   * when the tick runs again (`onDeath: 'again'`), so it can serve as an idempotency key.
   */
  readonly tick: string;
  /** The time for which the tick was scheduled. */
  readonly plannedAt: Date;
  /** The number of this attempt. It starts at 1, and increases when the tick runs again. */
  readonly attempt: number;
  /** Aborts when the node stops, the lock is lost, `timeoutMs` has passed, or the next tick replaces this run. */
  readonly signal: AbortSignal;
  /**
   * The schedule's lock. With `{ holding: lock }`, the store refuses the writes of a run that was declared dead. With
   * `overlap: 'allow'` each run has its own lock, so call `lock.fence(key)` before writing a key that runs share.
   */
  readonly lock: Hold;
}

/** The function that `cron` runs at each tick. A returned promise is awaited. If it throws, the outcome is `failed`. */
export type Job = (run: ScheduledRun) => unknown;

/** The state that a run shares with its instance. */
export interface RunControl {
  readonly abort: AbortController;
  /** False before and after the call of the job, while the run only writes to the record. */
  isInJob: boolean;
}

/** The outcome of a job that threw after its signal aborted, by the code of the signal's reason. */
const ABORT_OUTCOMES: Readonly<Record<string, Outcome>> = { aborted: 'replaced', stopped: 'died', lock_lost: 'died' };
/** The record contains the last 20 errors, and has to fit into a register. */
const ERROR_LENGTH_MAX = 500;

const currentRun = new AsyncLocalStorage<{ readonly name: string; readonly self: Self }>();

/** Returns whether the caller is a job of this schedule, which must not wait for its own end. */
export function isInRunOf(name: string): boolean {
  const run = currentRun.getStore();
  return run?.name === name && !run.self.signal.aborted;
}

/** Runs a claimed tick and records its outcome. Rethrows the job's error, so that it is logged as a crash. */
export async function runJob(self: Self, name: string, run: Run, job: Job, control: RunControl): Promise<void> {
  const { abort } = control;
  const at = innerOf(self).scheduler;
  const register = new ScheduleRegister(at, name, self.signal);
  const failures: unknown[] = [];
  /** The change that records what has happened so far. It is also written if the lock is lost. */
  let finish: Step = (record, nowMs) => requeue(record, run, nowMs);
  const setOutcome = (outcome: Outcome, error: string | null = null): void => {
    finish = (record, nowMs) => end(record, run, outcome, error, nowMs);
  };
  const callJob = async (lock: Hold, timeoutMs: number | null): Promise<void> => {
    const { signal } = abort;
    const timeOut = (ms: number): void => abort.abort(cronError('cron_timed_out', 'unknown', { timeoutMs: ms }));
    const timer = timeoutMs === null ? null : at.env.setTimer(timeoutMs, () => timeOut(timeoutMs));
    const unlisten = onAbort(lock.signal, () => abort.abort(lock.signal.reason));
    const argument = { tick: run.id, plannedAt: new Date(run.plannedMs), attempt: run.attempt, signal, lock };
    setOutcome('died');
    control.isInJob = true;
    try {
      await awaitJob(self, signal, () => currentRun.run({ name, self }, job, argument));
      setOutcome('done');
      countRun(at, 'cron', name, 'done');
    } catch (error) {
      const reason = signal.reason as StoreError | undefined;
      const outcome = ABORT_OUTCOMES[reason?.code ?? ''] ?? 'failed';
      if (outcome === 'failed') failures.push(reason ?? error);
      setOutcome(outcome, describeError(reason ?? error));
      countRun(at, 'cron', name, outcome);
    } finally {
      control.isInJob = false;
      timer?.cancel();
      unlisten();
    }
  };
  await runWithLocks('cron', 'cron', [run.lock], {}, async (holds) => {
    const [lock] = holds as readonly [Hold];
    // Ticks that arrived while this run waited for a quorum did not overlap with it, so they are decided first.
    const record = await register.update((before, nowMs) => begin(decide(before, nowMs), run, nowMs));
    // The previous holder of the lock may have declared this run dead.
    if (record === null || runOf(record, run) === undefined) return;
    // A job that listens for the abort event would never receive it from a signal that has already aborted.
    if (lock.state !== 'lost' && !lock.signal.aborted && !abort.signal.aborted)
      await callJob(lock, record.plan.timeoutMs);
    await register.update(finish);
  }).catch(async (error: unknown) => {
    ignoreStoreError(error); // The lock was lost, or was refused because the node is stopping.
    await register.update(finish).catch(ignoreStoreError);
  });
  if (failures.length > 0) throw failures[0];
}

/**
 * Waits for the end of the job, however long it ignores its signal, because the next run must not start beside it. A
 * job that outlasts its grace period has failed. If it waits for a message then, it is ended by closing its mailbox.
 */
function awaitJob(self: Self, signal: AbortSignal, start: () => unknown): Promise<void> {
  const at = innerOf(self).scheduler;
  let isOverdue = false;
  let timer: TimerHandle | undefined;
  return new Promise<void>((resolve, reject) => {
    const onOverdue = (): void => {
      isOverdue = true;
      const process = at.find(self.pid);
      if (process?.waiting !== true) return;
      process.isInterrupted = true;
      process.abandonedWait = 'call';
      process.close();
      reject(signal.reason as Error);
    };
    const unlisten = onAbort(signal, () => (timer = at.env.setTimer(GRACE_MS, onOverdue, true)));
    const run = async (): Promise<unknown> => await start();
    void run()
      .then(() => (isOverdue ? reject(signal.reason as Error) : resolve()), reject)
      .finally(() => (unlisten(), timer?.cancel()));
  });
}

/** A job can throw any value, and reading its message can throw too. */
function describeError(error: unknown): string {
  const describe = (): string => {
    const message: unknown = error instanceof Error ? error.message : null;
    return typeof message === 'string' ? message : describeValue(error);
  };
  return showSafely(describe, ERROR_LENGTH_MAX);
}

export function describeExit(reason: unknown): string {
  return showSafely(() => explainReason(reason).text, ERROR_LENGTH_MAX);
}

/**
 * Removes a run whose instance is unreachable, or whose process has exited with `failure`. A partitioned instance may
 * still be running the job, so this waits for the run's lock.
 */
export async function declareDead(self: Self, name: string, run: Run, failure: string | null): Promise<void> {
  const register = new ScheduleRegister(innerOf(self).scheduler, name, self.signal);
  const remove: Step = (record, nowMs) =>
    runOf(record, run)?.isPending === true
      ? requeue(record, run, nowMs)
      : end(record, run, failure === null ? 'died' : 'failed', failure, nowMs);
  try {
    await runWithLocks('cron', 'cron', [run.lock], {}, () => register.update(remove));
  } catch (error) {
    if (hasCode(error, 'lock_lost')) return declareDead(self, name, run, failure);
    ignoreStoreError(error);
  }
}
