/** One run of a job, in a process of its own, under a lock that tells when others have to take it for dead. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { hasCode, type Self } from '../../../runtime/index.ts';
import { describeValue, explainReason, innerOf, onAbort, showSafely } from '../../../runtime/internal.ts';
import { StoreError } from '../../errors.ts';
import type { Hold } from '../../locks/hold.ts';
import { runWithLocks, type LockedFunction } from '../../locks/with-locks.ts';
import { presentScheduler } from '../../server/scheduler.ts';
import { pause } from '../../server/waiting.ts';
import { castTo, CLUSTER } from '../../server/cast.ts';
import {
  begin,
  decide,
  bury,
  end,
  giveBack,
  newerOf,
  runOf,
  type Outcome,
  type Run,
  type ScheduleRecord,
} from './record.ts';
import { changeRecord, COPY_MS, keepCopy, lockKeyOf, unlessOfStore } from './register.ts';

/** What a job gets. */
export interface ScheduledRun {
  /**
   * Says which run it is: the schedule's name and the planned instant in UTC, as in `report 2027-01-01T06:00:00.000Z`.
   * The same when it is run again (`onDeath: 'again'`): what the job asks of others can be told by it to be the same.
   */
  readonly tick: string;
  readonly plannedAt: Date;
  /** 1, and more when it is run again. */
  readonly attempt: number;
  /**
   * Aborts when the job must end: its node stops (it has five seconds), others may take it for dead, or the next tick
   * came and `overlap` is `replace`.
   */
  readonly signal: AbortSignal;
  /**
   * The lock of the schedule. With `{ holding: lock }` what is written by a run that was taken for dead is refused.
   * With `overlap: 'allow'` it is this run's own: a key that another run has written takes `lock.fence(key)` first.
   */
  readonly lock: Hold;
}

export type Job = (run: ScheduledRun) => unknown;

/** Of the job whose code runs now, and the name of its schedule. */
const present = new AsyncLocalStorage<{ readonly name: string; readonly self: Self }>();

/** Is it a job of this schedule that asks? It must not wait for its own end. */
export function isInRunOf(name: string): boolean {
  const run = present.getStore();
  return run?.name === name && !run.self.signal.aborted;
}

/** A job that was told to end, and does not, is left alone: the next one may begin. */
const END_MS = 10_000;

/**
 * Fails as the job does, so that its crash is logged as any. `told`: it has to end, with a StoreError that says why as
 * the reason.
 */
export async function runJob(self: Self, name: string, run: Run, job: Job, told: AbortController): Promise<void> {
  const change = (step: (record: ScheduleRecord, nowMs: number) => ScheduleRecord): Promise<ScheduleRecord | null> =>
    changeRecord(self, name, (record, nowMs) => record && step(record, nowMs));
  const ended = async (outcome: Outcome, error: string | null = null): Promise<void> => {
    await keepCopy(self, await change((record, nowMs) => end(record, run, outcome, error, nowMs)));
  };
  const back = (): Promise<unknown> => change((record, nowMs) => giveBack(record, run, nowMs));
  const failures: unknown[] = [];
  let hasBegun = false;
  try {
    await underLock(lockKeyOf(name, run.lock), async (holds) => {
      const [lock] = holds as readonly [Hold];
      // whoever had the lock before may have taken this run for dead; and ticks that came while it waited for a
      // quorum are decided on first, as it was not in their way
      const begun = (taken: ScheduleRecord, nowMs: number): ScheduleRecord => begin(decide(taken, nowMs), run, nowMs);
      let record = await change((taken, nowMs) => (taken.plan.keptIn === undefined ? begun(taken, nowMs) : taken));
      // a copy that cannot be written is waited for while another may still have the tick, should this node be lost
      if (record !== null && runOf(record, run)?.isPending === true) {
        const copy = await copied(self, record, run);
        if (copy === null) return void (await back());
        // a record that has fallen back is replaced by it; one that does so from now on costs the lock
        record = await change((taken, nowMs) =>
          lock.state === 'lost' ? taken : begun(newerOf(taken, copy) ?? taken, nowMs),
        );
      }
      if (record === null || runOf(record, run) === undefined) return;
      // under the lock, for which a node that stops waits
      if ((await copied(self, record, run)) === null) return void (await back());
      // during these waits: the tick has been given back then
      if (lock.state === 'lost') return;
      // a job that listens for its signal would never hear it
      if (lock.signal.aborted || told.signal.aborted) return void (await back());
      hasBegun = true;
      const { timeoutMs } = record.plan;
      const { env } = presentScheduler();
      const timer = timeoutMs === null ? null : env.setTimer(timeoutMs, () => told.abort(tookTooLong(timeoutMs)));
      const unlisten = onAbort(lock.signal, () => told.abort(whyLost(lock.signal.reason as StoreError)));
      const { id: tick, plannedMs, attempt } = run;
      const given = { tick, plannedAt: new Date(plannedMs), attempt, signal: told.signal, lock };
      try {
        await Promise.race([present.run({ name, self }, job, given), overdue(told.signal)]);
        await ended('done');
      } catch (error) {
        const why = told.signal.aborted ? (told.signal.reason as StoreError) : null;
        if (why === null || why.code === 'timeout') failures.push(why ?? error);
        await ended(OUTCOMES[why?.code ?? 'failed'] ?? 'failed', describeFailure(why ?? error));
      } finally {
        timer?.cancel();
        unlisten();
      }
    });
  } catch (error) {
    unlessOfStore(error);
    // the lock was lost, or not to be had since the node stops
    await (hasBegun ? ended('died') : back()).catch(unlessOfStore);
  }
  // a job that is left in a receive never gives its own locks back
  const process = innerOf(self).scheduler.find(self.pid);
  if (process?.waiting === true) process.isCutShort = true;
  if (failures.length > 0) throw failures[0];
}

function underLock<T>(key: unknown, fn: LockedFunction<T, readonly Hold[] | null>): Promise<T> {
  return runWithLocks('cron', [key], {}, fn, 'schedule');
}

/** A run that the copy does not know of would be begun again when all nodes were lost. Null: it does not know. */
async function copied(self: Self, record: ScheduleRecord, { id }: Run): Promise<ScheduleRecord | null> {
  const { env } = presentScheduler();
  const againMs = env.now() + COPY_MS;
  const kept = await keepCopy(self, record);
  if (!(kept instanceof StoreError)) return kept ?? record;
  const text = `${id} waits, since this node cannot write where it is kept: ${kept.message}`;
  castTo(self, CLUSTER, { kind: 'said', code: 'schedule_error', text });
  await pause(env, Math.max(0, againMs - env.now()), self.signal);
  return null;
}

/** What has become of a job that was told to end, and did. */
const OUTCOMES: Readonly<Record<string, Outcome>> = { aborted: 'replaced', stopped: 'died', lock_lost: 'died' };

/** For the job, which does not know the lock that it has. */
function whyLost({ code }: StoreError): StoreError {
  const text =
    code === 'stopped' ? 'the node stops, and the job has some seconds to end' : 'others may take this run for dead';
  return new StoreError(code, 'unknown', text);
}

function tookTooLong(timeoutMs: number): StoreError {
  return new StoreError('timeout', 'unknown', `the job took longer than ${timeoutMs} ms`);
}

/** The record has the last twenty, and has to stay small enough to be written. */
const ERROR_CHARACTERS_MAX = 500;

/** Anything can be thrown, and its message be anything. */
function describeFailure(error: unknown): string {
  const show = (): string => {
    const message: unknown = error instanceof Error ? error.message : null;
    return typeof message === 'string' ? message : describeValue(error);
  };
  return showSafely(show, ERROR_CHARACTERS_MAX);
}

/** Rejects some time after the abort. Does not keep the program alive, whose job may have ended long before. */
function overdue(told: AbortSignal): Promise<never> {
  const { env } = presentScheduler();
  return new Promise((_, reject) =>
    onAbort(told, () => void env.setTimer(END_MS, () => reject(told.reason as Error), true)),
  );
}

/** Of a job whose process was ended, as by the link to a task of its own. */
export function describeEnd(reason: unknown): string {
  return showSafely(() => explainReason(reason).text, ERROR_CHARACTERS_MAX);
}

/** Whoever ran it is not heard any more, or has ended by `failure`. Once the lock is free it does not run either. */
export async function takeForDead(self: Self, name: string, run: Run, failure: string | null): Promise<void> {
  try {
    await underLock(lockKeyOf(name, run.lock), () =>
      changeRecord(self, name, (record, nowMs) => record && bury(record, run, nowMs, failure)),
    );
  } catch (error) {
    if (hasCode(error, 'lock_lost')) return takeForDead(self, name, run, failure);
    // this node stops: the others do it
    unlessOfStore(error);
  }
}
