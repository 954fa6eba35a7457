/** A schedule as people look at it. */
import type { Outcome, Past, ScheduleRecord, Tick } from './record.ts';
import { nextLookMs } from './record.ts';

export interface ScheduleStatus {
  readonly name: string;
  /** The expression of cron, or the milliseconds from tick to tick. */
  readonly when: string | number;
  readonly timeZone: string;
  readonly isPaused: boolean;
  /** Null: it is paused, or never comes again. */
  readonly next: Date | null;
  /** Ticks that wait for their turn. */
  readonly due: readonly string[];
  readonly running: readonly RunningTick[];
  /** What became of the last twenty, the newest last. */
  readonly past: readonly PastTick[];
}

export interface RunningTick {
  readonly tick: string;
  readonly node: string;
  readonly attempt: number;
  readonly startedAt: Date;
}

export interface PastTick {
  readonly tick: string;
  readonly outcome: Outcome;
  /** Null: it did not run. */
  readonly node: string | null;
  readonly attempt: number;
  readonly startedAt: Date | null;
  readonly endedAt: Date;
  /** What the job threw. */
  readonly error: string | null;
}

/** An instance with its hands free begins a run within a second. */
export const UNTAKEN_MS = 10_000;

export function explainUntaken(name: string): string {
  return `no instance seems to have started schedule ${name}; start one, or forget it by cron.remove`;
}

export function statusOf(record: ScheduleRecord): ScheduleStatus {
  const { name, plan, isPaused, due, running, past } = record;
  const next = nextLookMs(record);
  return {
    name,
    when: plan.when,
    timeZone: plan.timeZone,
    isPaused,
    next: next === null ? null : new Date(next),
    due: due.map(({ id }) => id),
    running: running.map((run) => ({ ...named(run), node: run.runner.node, startedAt: new Date(run.startedMs) })),
    past: past.map(pastTickOf),
  };
}

export function pastTickOf(past: Past): PastTick {
  const { outcome, node, startedMs, endedMs, error } = past;
  const startedAt = startedMs === null ? null : new Date(startedMs);
  return { ...named(past), outcome, node, startedAt, endedAt: new Date(endedMs), error };
}

function named({ id, attempt }: Tick): { readonly tick: string; readonly attempt: number } {
  return { tick: id, attempt };
}
