/** The arguments of `cron`, and their validation. */
import { assertValidOptions, oneOf, SIGNAL, type OptionRules } from '../../calls/options.ts';
import { coordinationError, invalidArgument } from '../error-messages.ts';
import type { Plan } from './record.ts';
import { dateOf, findSyntaxError, tickAfter } from './ticks.ts';

/** The options of `cron`. */
export interface ScheduleOptions {
  /** The time zone of the expression, such as `Europe/Berlin`. Default: UTC. */
  readonly timeZone?: string;
  /**
   * What happens to ticks that are more than a minute late, because no instance was running or there was no quorum:
   * `skip` and log them (default), run the job `once` for all of them, or run `all` of them, up to the last 100.
   */
  readonly missed?: 'skip' | 'once' | 'all';
  /**
   * What happens to a tick while the previous run is in progress: `skip` it (default), `queue` it, `allow` both, or
   * `replace` the previous run. A replaced run's `signal` aborts, and the new run waits up to 10 s for it to end.
   */
  readonly overlap?: 'skip' | 'queue' | 'allow' | 'replace';
  /**
   * What happens when a node is lost or stops before its job has ended: `report` it in the log (default; a tick runs
   * at most once), or run the tick `again` on another instance (a tick runs at least once).
   */
  readonly onDeath?: 'report' | 'again';
  /**
   * Aborts the `signal` of a run that takes longer. The run fails if it then throws, or has not ended 10 s later.
   * Default: no limit, so a job that hangs blocks the following ticks.
   */
  readonly timeoutMs?: number;
  /** Delays all ticks by the same number of milliseconds, chosen at random between 0 and this value. Default: 0. */
  readonly jitterMs?: number;
  /** Stops this instance of the schedule, like `stop`. */
  readonly signal?: AbortSignal;
}

export const CHOICES = {
  missed: ['skip', 'once', 'all'],
  overlap: ['skip', 'queue', 'allow', 'replace'],
  onDeath: ['report', 'again'],
} as const;
const INTERVAL_MS_MIN = 100;
/** The limit for durations that are added to an instant, so that the sum is a valid `Date`. */
const CENTURY_MS = 100 * 366 * 24 * 3_600_000;
/** The record repeats the name in the id of every tick, and has to fit into a register. */
const NAME_LENGTH_MAX = 500;

export const isDelay = (ms: unknown): boolean => typeof ms === 'number' && ms >= 0 && ms <= CENTURY_MS;
export const isInterval = (ms: unknown): boolean =>
  Number.isInteger(ms) && isDelay(ms) && Number(ms) >= INTERVAL_MS_MIN;

const RULES: OptionRules = {
  missed: oneOf(...CHOICES.missed),
  overlap: oneOf(...CHOICES.overlap),
  onDeath: oneOf(...CHOICES.onDeath),
  timeZone: [
    (timeZone) => typeof timeZone === 'string' && findSyntaxError({ when: INTERVAL_MS_MIN, timeZone }) === null,
    "the name of a time zone, such as 'Europe/Berlin'",
  ],
  timeoutMs: [(ms) => ms === null || (isDelay(ms) && ms !== 0), 'a positive number of milliseconds, up to a century'],
  jitterMs: [isDelay, 'a number of milliseconds, up to a century'],
  signal: SIGNAL,
};

export function assertName(operation: string, name: unknown): void {
  if (typeof name !== 'string' || name === '' || name.length > NAME_LENGTH_MAX)
    throw invalidArgument(operation, 'name', `a string of 1 to ${NAME_LENGTH_MAX} characters`);
}

/** @throws `invalid_value` */
export function readPlan(when: unknown, options: ScheduleOptions, nowMs: number): Plan {
  assertValidOptions('cron', options, RULES);
  const { missed = 'skip', overlap = 'skip', onDeath = 'report' } = options;
  const { timeZone = 'UTC', timeoutMs = null, jitterMs = 0 } = options;
  return { when: readWhen(when, timeZone, nowMs), timeZone, missed, overlap, onDeath, timeoutMs, jitterMs };
}

function readWhen(when: unknown, timeZone: string, nowMs: number): string | number {
  if (isInterval(when)) return when as number;
  // A date in the past is valid, or an application could not restart after its job has run.
  if (when instanceof Date && dateOf(when.toJSON()) !== null) return when.toISOString();
  if (typeof when !== 'string')
    throw invalidArgument(
      'cron',
      'when',
      `a cron expression, a valid Date, or whole milliseconds from ${INTERVAL_MS_MIN} to a century`,
    );
  const plan = { when, timeZone };
  const detail = findSyntaxError(plan);
  const fields = { path: 'when', expression: when.length > 80 ? `${when.slice(0, 77)}...` : when };
  if (detail !== null) throw coordinationError('cron_invalid_expression', 'not-applied', { ...fields, detail });
  if (dateOf(when) !== null || tickAfter({ plan, sinceMs: 0 }, nowMs) !== null) return when;
  throw coordinationError('cron_never_matches', 'not-applied', fields);
}
