/** The arguments of `cron`, and their validation. */
import { assertValidOptions, invalidOption, oneOf, SIGNAL, type OptionRules } from '../../calls/options.ts';
import { isString } from '../../servers/shape.ts';
import { invalidArgument } from '../error-messages.ts';
import { readExpression } from './expression.ts';
import type { Plan } from './record.ts';
import { dateOf } from './ticks.ts';
import { readTimeZone } from './time-zone.ts';

/** The options of `cron`. */
export interface ScheduleOptions {
  /** The time zone of the expression, such as `Europe/Berlin` or `+02:00`. Default: UTC. */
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
/** A larger number is a timestamp, which as an interval would not tick for decades. */
const TIMESTAMP_MS_MIN = 1e12;
/** The record repeats the name in the id of every tick, and has to fit into a register. */
const NAME_LENGTH_MAX = 500;

export const isDelay = (ms: unknown): boolean => typeof ms === 'number' && ms >= 0 && ms <= CENTURY_MS;
export const isInterval = (ms: unknown): boolean =>
  Number.isInteger(ms) && isDelay(ms) && Number(ms) >= INTERVAL_MS_MIN;

const RULES: OptionRules = {
  missed: oneOf(...CHOICES.missed),
  overlap: oneOf(...CHOICES.overlap),
  onDeath: oneOf(...CHOICES.onDeath),
  timeZone: [isString, "the name of a time zone, such as 'Europe/Berlin'"],
  timeoutMs: [(ms) => ms === null || (isDelay(ms) && ms !== 0), 'a positive number of milliseconds, up to a century'],
  jitterMs: [isDelay, 'a number of milliseconds, up to a century'],
  signal: SIGNAL,
};

/** What to write instead of the options of other schedulers. */
const FOREIGN_OPTIONS: Readonly<Record<string, string>> = {
  timezone: 'timeZone',
  tz: 'timeZone',
  utcOffset: "timeZone: '+02:00'",
  noOverlap: "overlap: 'skip'",
  maxRandomDelay: 'jitterMs',
};

export function assertName(operation: string, name: unknown): void {
  if (typeof name !== 'string' || name === '' || name.length > NAME_LENGTH_MAX)
    throw invalidArgument(operation, 'name', `a string of 1 to ${NAME_LENGTH_MAX} characters`);
}

/** @throws `invalid_value` */
export function readPlan(when: unknown, options: ScheduleOptions, nowMs: number): Plan {
  for (const [name, own] of Object.entries(FOREIGN_OPTIONS))
    if (name in Object(options)) throw invalidOption('cron', `options.${name}`, `write ${own} instead of ${name}`);
  assertValidOptions('cron', options, RULES);
  const { missed = 'skip', overlap = 'skip', onDeath = 'report' } = options;
  const { timeoutMs = null, jitterMs = 0 } = options;
  const timeZone = readTimeZone(options.timeZone ?? 'UTC');
  return { when: readWhen(when, timeZone, nowMs), timeZone, missed, overlap, onDeath, timeoutMs, jitterMs };
}

function readWhen(when: unknown, timeZone: string, nowMs: number): string | number {
  if (typeof when === 'string') return readExpression(when, timeZone, nowMs);
  if (isInterval(when) && Number(when) < TIMESTAMP_MS_MIN) return when as number;
  // A date in the past is valid, or an application could not restart after its job has run.
  if (when instanceof Date && dateOf(when.toJSON()) !== null) return when.toISOString();
  throw invalidArgument(
    'cron',
    'when',
    `a cron expression, a valid Date, or an interval of at least ${INTERVAL_MS_MIN} whole milliseconds. For a timestamp, pass new Date(ms)`,
  );
}
