/** The public view of a schedule's record. */
import { nextTickMs, type Outcome, type Past, type ScheduleRecord } from './record.ts';

/** A schedule, as `cron.list()` reports it. */
export interface ScheduleStatus {
  readonly name: string;
  /** The cron expression, the interval in milliseconds, or the date as an ISO string. */
  readonly when: string | number;
  /** The time zone in which the cron expression is evaluated. */
  readonly timeZone: string;
  readonly isPaused: boolean;
  /** The time of the next tick. Null if the schedule is paused or has no more ticks. */
  readonly next: Date | null;
  /** The ids of the ticks that are waiting to start. */
  readonly due: readonly string[];
  readonly running: readonly RunningTick[];
  /** The last 20 ticks, oldest first. */
  readonly past: readonly PastTick[];
}

/** A tick that an instance has claimed and not finished. */
export interface RunningTick {
  /** The id of the tick, as in `ScheduledRun.tick`. */
  readonly tick: string;
  /** The node that runs the job. */
  readonly node: string;
  /** The number of this attempt, starting at 1. */
  readonly attempt: number;
  readonly startedAt: Date;
}

/** A tick that has ended. */
export interface PastTick {
  /** The id of the tick, as in `ScheduledRun.tick`. */
  readonly tick: string;
  readonly outcome: Outcome;
  /** The node that ran the job. Like `startedAt`, it is null if the tick did not run. */
  readonly node: string | null;
  /** The number of the last attempt, or 0 if the tick never started. */
  readonly attempt: number;
  readonly startedAt: Date | null;
  /** For a run that has died, this is when that was noticed. */
  readonly endedAt: Date;
  /** The message of the error that the job threw, up to 500 characters, or null. */
  readonly error: string | null;
}

export function statusOf(record: ScheduleRecord): ScheduleStatus {
  const { name, plan, isPaused } = record;
  const nextMs = nextTickMs(record);
  const next = nextMs === null ? null : new Date(nextMs);
  const due = record.due.map(({ id }) => id);
  const running = record.running.map(({ id, attempt, runner, startedMs }) => {
    return { tick: id, attempt, node: runner.node, startedAt: new Date(startedMs) };
  });
  const past = record.past.map(pastTickOf);
  return { name, when: plan.when, timeZone: plan.timeZone, isPaused, next, due, running, past };
}

export function pastTickOf({ id, attempt, outcome, node, startedMs, endedMs, error }: Past): PastTick {
  const startedAt = startedMs === null ? null : new Date(startedMs);
  return { tick: id, attempt, outcome, node, startedAt, endedAt: new Date(endedMs), error };
}
