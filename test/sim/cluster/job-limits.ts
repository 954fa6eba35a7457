/** Checks the runs of the limited methods against the limits of their type, in true time. */
import type { ActorRate } from '../../../kv/actors/options.ts';
import type { JobLimits } from './job-plan.ts';

export interface LimitedRun {
  readonly label: string;
  readonly group: string;
  /** Whether its machine has died, or has been paused past its lease. Other hosts may have its permit then. */
  isExempt(): boolean;
}

interface Start {
  readonly run: LimitedRun;
  readonly atMs: number;
}

/** The error of the arithmetic on times. */
const EPSILON_MS = 1e-6;

export class LimitChecker {
  readonly #limits: JobLimits;
  readonly #running = new Set<LimitedRun>();
  readonly #starts: Start[] = [];

  constructor(limits: JobLimits) {
    this.#limits = limits;
  }

  /** Returns the violation that the start causes, or null. */
  onStart(run: LimitedRun, atMs: number): string | null {
    const { rate, groupRate, globalConcurrency, groupConcurrency } = this.#limits;
    this.#running.add(run);
    if (run.isExempt()) return null;
    this.#starts.push({ run, atMs });
    const running = [...this.#running].filter((one) => !one.isExempt());
    const isInGroup = ({ group }: LimitedRun): boolean => group === run.group;
    const startsOfGroup = this.#starts.filter((start) => isInGroup(start.run));
    return (
      findExcess('globalConcurrency', globalConcurrency, running) ??
      findExcess('groupConcurrency', groupConcurrency, running.filter(isInGroup)) ??
      findBurst('rate', rate, this.#starts, atMs) ??
      findBurst('groupRate', groupRate, startsOfGroup, atMs)
    );
  }

  onEnd(run: LimitedRun): void {
    this.#running.delete(run);
  }
}

function findExcess(option: string, limit: number | undefined, running: readonly LimitedRun[]): string | null {
  if (running.length <= (limit ?? Infinity)) return null;
  return `more runs at once than ${option} ${limit} allows: ${running.map(({ label }) => label).join(', ')}`;
}

function findBurst(option: string, rate: ActorRate | undefined, starts: readonly Start[], atMs: number): string | null {
  const first = rate && starts.at(-rate.limit - 1);
  if (rate === undefined || first === undefined || atMs - first.atMs >= rate.perMs - EPSILON_MS) return null;
  const since = `${(atMs - first.atMs).toFixed(1)} ms since ${first.run.label}`;
  return `more starts than ${option} allows in ${rate.perMs} ms: ${rate.limit + 1} in the ${since}`;
}
