/** Counts the runs of the application's code on one thread, for metrics. */
import type { Scheduler } from '../../runtime/internal.ts';

/** The number of runs of one kind that ended in one way on this instance. */
export interface RunCount {
  /** `task` is a message to a read-only method. */
  readonly kind: 'call' | 'message' | 'task' | 'timer' | 'cron';
  /** The actor type, or the schedule. */
  readonly name: string;
  /** `done` or `failed`. A cron job can also end as `died` or `replaced`. */
  readonly outcome: string;
  readonly count: number;
}

type Counts = { -readonly [Field in keyof RunCount]: RunCount[Field] }[];

/** An application can create any number of schedules. Further names are counted together under an empty one. */
const NAMES_MAX = 1000;

const countsAt: WeakMap<Scheduler, Map<string, Counts>> = new WeakMap();

export function countRun(at: Scheduler, kind: RunCount['kind'], given: string, outcome: string): void {
  let byName = countsAt.get(at);
  if (byName === undefined) countsAt.set(at, (byName = new Map<string, Counts>()));
  const name = byName.size < NAMES_MAX || byName.has(given) ? given : '';
  let counts = byName.get(name);
  if (counts === undefined) byName.set(name, (counts = []));
  const known = counts.find((one) => one.kind === kind && one.outcome === outcome);
  if (known === undefined) counts.push({ kind, name, outcome, count: 1 });
  else known.count += 1;
}

export function runCountsAt(at: Scheduler): RunCount[] {
  return [...(countsAt.get(at)?.values() ?? [])].flat().map((one) => ({ ...one }));
}
