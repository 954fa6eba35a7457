/** The public view of a schedule's record. */
import { nextTickMs, type Outcome, type Past, type ScheduleRecord } from './record.ts';

/** A schedule, as `cron.list()` reports it. */
export interface ScheduleStatus {
  readonly name: string;
  /** The cron expression, the interval in milliseconds, or the date as an ISO string. */
  readonly when: string | number;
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

/** A tick that an instance has claimed and not finished. `tick` and `attempt` are as in `ScheduledRun`. */
export interface RunningTick {
  readonly tick: string;
  readonly node: string;
  readonly attempt: number;
  readonly startedAt: Date;
}

/** A tick that has ended. `tick` and `attempt` are as in `ScheduledRun`. */
export interface PastTick {
  readonly tick: string;
  readonly outcome: Outcome;
  /** The node that ran the job. Like `startedAt`, it is null if the tick did not run. */
  readonly node: string | null;
  readonly attempt: number;
  readonly startedAt: Date | null;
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
