/** Options of schedules: a wrong one is an `invalid_value` that names it, and nothing is scheduled. */
import { invalid, isName, type Checked } from '../../key.ts';
import { findUnknownOption } from '../../errors.ts';
import type { Plan } from './record.ts';
import { findSyntaxError, tickAfter } from './ticks.ts';

export interface ScheduleOptions {
  /** Where the expression is read, as in `Europe/Berlin`; default UTC. */
  readonly timeZone?: string;
  /**
   * What becomes of ticks at which nobody was there to run them, or the store could not be reached for more than a
   * minute: `skip` them, run `once` for all of them, or `all`, the last hundred at most, one after the other. Default
   * `skip`; the log names them.
   */
  readonly missed?: 'skip' | 'once' | 'all';
  /**
   * When a tick comes while the run before goes on: `skip` it (default), `queue` it, `allow` both, or `replace`: the
   * one before is told to end by its `signal`, and the new one begins when it has, or ten seconds later.
   */
  readonly overlap?: 'skip' | 'queue' | 'allow' | 'replace';
  /**
   * When the node that runs a tick is lost, or stops before the job has ended: `report` it in the log (default), so
   * that a tick runs at most once, or run it `again` elsewhere, so that it runs at least once.
   */
  readonly onDeath?: 'report' | 'again';
  /**
   * A run that takes longer is told to end by its `signal`. It has failed when it throws then, or has not ended ten
   * seconds later. Default: none, and a job that hangs holds up those after it.
   */
  readonly timeoutMs?: number;
  /** All ticks begin later by the same time, drawn once from 0 to this: so not all schedules begin at the full hour. */
  readonly jitterMs?: number;
  /**
   * A bucket of this node that outlives the cluster, as one in Redis does. What is agreed about the schedule is written
   * there too, before a job begins, and is found again when all nodes were stopped. While that bucket cannot be
   * written, jobs wait. Only needed with `startQuorate({ storage: 'memory' })`.
   */
  readonly keptIn?: string;
  /** Ends this instance of the schedule, as `stop` does. */
  readonly signal?: AbortSignal;
}

export const CHOICES = {
  missed: ['skip', 'once', 'all'],
  overlap: ['skip', 'queue', 'allow', 'replace'],
  onDeath: ['report', 'again'],
} as const;
const NAMES: readonly string[] = [...Object.keys(CHOICES), 'timeZone', 'timeoutMs', 'jitterMs', 'keptIn', 'signal'];
export const INTERVAL_MS_MIN = 100;
/** Far beyond there are no dates. */
const CENTURY_MS = 100 * 366 * 24 * 3_600_000;

export function readPlan(when: unknown, options: ScheduleOptions, nowMs: number): Checked<Plan> {
  if (typeof options !== 'object' || (options as unknown) === null)
    return invalid('options', 'options must be an object');
  const unknown = findUnknownOption(options, NAMES);
  if (unknown !== null) return invalid(`options.${unknown.name}`, unknown.text);
  for (const [name, choices] of Object.entries(CHOICES)) {
    const given = options[name as keyof typeof CHOICES];
    if (given !== undefined && !(choices as readonly string[]).includes(given))
      return invalid(`options.${name}`, `${name} must be one of ${choices.join(', ')}`);
  }
  const { timeZone = 'UTC', timeoutMs = null, jitterMs = 0, keptIn, signal } = options;
  if (timeoutMs !== null && !(typeof timeoutMs === 'number' && timeoutMs > 0 && timeoutMs < Infinity))
    return invalid('options.timeoutMs', 'timeoutMs must be a number of milliseconds above 0');
  if (typeof jitterMs !== 'number' || !(jitterMs >= 0 && jitterMs <= CENTURY_MS))
    return invalid('options.jitterMs', 'jitterMs must be a number of milliseconds, up to a century');
  if (signal !== undefined && !(signal instanceof AbortSignal))
    return invalid('options.signal', 'signal must be an AbortSignal');
  if (keptIn !== undefined && !isName(keptIn)) return invalid('options.keptIn', 'keptIn must be the name of a bucket');
  const fault = faultOfWhen(when, timeZone, nowMs);
  if (fault !== null) return invalid('when', fault);
  const { missed = 'skip', overlap = 'skip', onDeath = 'report' } = options;
  const plan = { when: when as string | number, timeZone, missed, overlap, onDeath, timeoutMs, jitterMs };
  return { ok: true, value: keptIn === undefined ? plan : { ...plan, keptIn } };
}

function faultOfWhen(when: unknown, timeZone: unknown, nowMs: number): string | null {
  if (typeof timeZone !== 'string') return 'timeZone must be the name of a time zone';
  if (typeof when === 'string') {
    const plan = { when, timeZone };
    return findSyntaxError(plan) ?? (tickAfter({ plan, sinceMs: 0 }, nowMs) === null ? `${when} never comes` : null);
  }
  if (Number.isSafeInteger(when) && (when as number) >= INTERVAL_MS_MIN && (when as number) <= CENTURY_MS) return null;
  return `when must be an expression of cron, or a whole number of milliseconds from ${INTERVAL_MS_MIN} to a century`;
}
