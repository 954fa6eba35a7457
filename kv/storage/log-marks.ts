/**
 * How far the logs of the members have been seen to reach (PROTOCOL.md, 8.8). A member whose log is shorter than a mark
 * has started from an older copy of its directory.
 */
import type { MemberId } from '../paxos/messages.ts';

/** A member has synced this many changes to this generation of its tables. */
export interface LogMark {
  readonly id: MemberId;
  /** Random, and new whenever a node first opens this generation. */
  readonly run: string;
  readonly generation: number;
  readonly changes: number;
}

/** What a running member reports about its own log. */
export interface LogReport extends LogMark {
  /** The number of changes that the log held when the run began. */
  readonly found: number;
}

function isBelow(a: LogMark, b: LogMark): boolean {
  return a.generation === b.generation ? a.changes < b.changes : a.generation < b.generation;
}

/**
 * Whether an earlier run had come further than this one began. The current length would not do, because a member that
 * votes with peers that know no mark soon grows past it.
 */
export function hasStartedBehind(report: LogReport, marks: readonly LogMark[]): boolean {
  const start = { ...report, changes: report.found };
  return marks.some((mark) => mark.id === report.id && mark.run !== report.run && isBelow(start, mark));
}

/**
 * Like `hasStartedBehind`, for a node's own, current report. It also detects a virtual machine that has resumed from a
 * snapshot of its memory, and so continues the same run.
 */
export function isOwnLogBehind(report: LogReport, marks: readonly LogMark[]): boolean {
  const isAhead = (mark: LogMark): boolean => mark.id === report.id && mark.run === report.run && isBelow(report, mark);
  return hasStartedBehind(report, marks) || marks.some(isAhead);
}

/** Keeps the higher mark of each member. It returns `known` itself if nothing is new. */
export function mergeMarks(known: readonly LogMark[], heard: readonly LogMark[]): readonly LogMark[] {
  let marks = known;
  for (const { id, run, generation, changes } of heard) {
    const [before, mark] = [marks.find((one) => one.id === id), { id, run, generation, changes }];
    if (before === undefined || isBelow(before, mark)) marks = [...marks.filter((one) => one !== before), mark];
  }
  return marks;
}
