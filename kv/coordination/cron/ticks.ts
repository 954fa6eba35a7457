/**
 * Computes when a schedule ticks. Every node gets the same instants from the same plan.
 *
 * An expression is matched against the wall clock of its time zone, by the rules of Vixie cron:
 * - A fixed time such as `30 2 * * *` ticks when the clock first reaches or passes it. So it ticks once on the days
 *   when that time is skipped or repeated.
 * - Any other expression, such as `15 * * * *`, ticks whenever the clock shows a matching time.
 *
 * The parser sees only wall-clock times, written as if they were UTC, because its own rules for time zones differ.
 */
import { Cron } from 'croner';

export interface Timing {
  readonly plan: {
    /** A cron expression, an instant in the format of `toISOString`, or an interval in milliseconds. */
    readonly when: string | number;
    readonly timeZone: string;
  };
  /** The instant that intervals are counted from. */
  readonly sinceMs: number;
}

const MINUTE_MS = 60_000;
/** We assume that a zone changes its offset at most once a day, and by at most a day. */
const DAY_MS = 24 * 60 * MINUTE_MS;

/** Returns the first tick after `afterMs`, or null if there is none. */
export function tickAfter({ plan: { when, timeZone }, sinceMs }: Timing, afterMs: number): number | null {
  if (typeof when === 'number') {
    const next = sinceMs + (Math.max(0, Math.floor((afterMs - sinceMs) / when)) + 1) * when;
    return next > afterMs ? next : next + when; // The sum is rounded if `sinceMs` has a fraction.
  }
  const dateMs = dateOf(when);
  if (dateMs !== null) return dateMs > afterMs ? dateMs : null;
  return matchAfter(when, timeZone, Math.floor(afterMs));
}

/** Returns the instant of a schedule that ticks only once, or null for any other schedule. */
export function dateOf(when: string | number): number | null {
  return typeof when === 'string' && /^\d{4}-\d\d-\d\dT[\d:.]+Z$/.test(when) ? Date.parse(when) || 0 : null;
}

/** Searches forward through periods in which the zone's offset is constant. */
function matchAfter(expression: string, timeZone: string, afterMs: number): number | null {
  const pattern = parse(expression);
  const reachedMs = isFixedTime(expression) ? latestWallTime(timeZone, afterMs) : null;
  for (let fromMs = afterMs + 1; fromMs < Infinity;) {
    const offset = offsetAt(timeZone, fromMs);
    const wallMs = pattern.nextRun(new Date(reachedMs ?? fromMs - 1 + offset))?.getTime() ?? Infinity;
    const tick = Math.max(fromMs, wallMs - offset);
    const toMs = Math.min(tick, fromMs + DAY_MS);
    if (offsetAt(timeZone, toMs) !== offset) fromMs = findOffsetChange(timeZone, fromMs, toMs);
    else if (toMs === tick) return tick;
    else fromMs = Math.max(toMs, tick - 2 * DAY_MS);
  }
  return null;
}

/** An expression has a fixed time if it lists its hours and minutes, without a wildcard or a step. */
function isFixedTime(expression: string): boolean {
  const fields = expression.trim().split(/\s+/);
  if (fields.length < 5) return !/@hourly/i.test(expression);
  const [minutes, hours] = fields.slice(fields.length === 5 ? 0 : 1);
  return !/[*?/]| 0+-23$/.test(`${minutes} ${hours}`);
}

/** Returns the latest time that the wall clock has shown. It is ahead of the clock after the clock was set back. */
function latestWallTime(timeZone: string, atMs: number): number {
  const [before, offset] = [offsetAt(timeZone, atMs - DAY_MS), offsetAt(timeZone, atMs)];
  if (before <= offset) return atMs + offset;
  return Math.max(atMs + offset, findOffsetChange(timeZone, atMs - DAY_MS, atMs) - 1 + before);
}

/** Returns the last `limit` ticks after `fromMs` and up to `toMs`, oldest first. */
export function newestTicks(timing: Timing, fromMs: number, toMs: number, limit: number): number[] {
  const ticks = firstTicks(timing, fromMs, toMs, limit + 1);
  if (ticks.length <= limit) return ticks;
  // There may be millions, so search backwards with a window that adapts to their density.
  let newest: number[] = [];
  for (let [endMs, spanMs] = [toMs, MINUTE_MS]; newest.length < limit && endMs > fromMs;) {
    const found = firstTicks(timing, Math.max(fromMs, endMs - spanMs), endMs, limit + 1);
    if (found.length > limit) spanMs /= 2;
    else [newest, endMs, spanMs] = [[...found, ...newest], endMs - spanMs, spanMs * 2];
  }
  return newest.slice(-limit);
}

function firstTicks(timing: Timing, fromMs: number, toMs: number, limit: number): number[] {
  const ticks: number[] = [];
  for (let tick = tickAfter(timing, fromMs); tick !== null && tick <= toMs; tick = tickAfter(timing, tick))
    if (ticks.push(tick) === limit) break;
  return ticks;
}

/** Returns the reason why ticks cannot be computed from the expression or the time zone, or null if they can. */
export function findSyntaxError({ when, timeZone }: Timing['plan']): string | null {
  try {
    offsetAt(timeZone, 0);
    if (typeof when === 'string' && dateOf(when) === null) parse(when);
    return null;
  } catch (error) {
    return (error as Error).message.replace(/^CronPattern: /, '');
  }
}

const patterns: Map<string, Cron> = new Map();
const PATTERNS_MAX = 1000;
/** The parser iterates over every range, so a long expression could block the thread. */
const EXPRESSION_LENGTH_MAX = 1000;
/** node-cron accepts full names. The parser accepts only their first three letters. */
const FULL_NAME =
  /\b(?:(?:sun|mon|tues|wednes|thurs|fri|satur)day|january|february|march|april|june|july|august|september|october|november|december)\b/gi;

function parse(expression: string): Cron {
  let pattern = patterns.get(expression);
  if (pattern !== undefined) return pattern;
  if (expression.length > EXPRESSION_LENGTH_MAX)
    throw new RangeError(`The expression is longer than ${EXPRESSION_LENGTH_MAX} characters.`);
  // The parser would read a string with a colon as a date in another time zone.
  if (expression.includes(':')) throw new SyntaxError('Pass a single point in time as a Date.');
  const fields = expression.replace(FULL_NAME, (name) => name.slice(0, 3)).match(/\S+/g) ?? [];
  const expanded = fields.map((field, i) => expandWrappingRanges(field, FIELDS[fields.length === 5 ? i + 1 : i]));
  pattern = new Cron(expanded.join(' '), { utcOffset: 0, sloppyRanges: true });
  if (patterns.size >= PATTERNS_MAX) patterns.clear();
  patterns.set(expression, pattern);
  return pattern;
}

type Field = readonly [first: number, count: number, names?: readonly string[]];

export const WEEKDAYS: readonly string[] = 'sun mon tue wed thu fri sat'.split(' ');

const FIELDS: readonly Field[] = [
  [0, 60],
  [0, 60],
  [0, 24],
  [1, 31],
  [1, 12, 'jan feb mar apr may jun jul aug sep oct nov dec'.split(' ')],
  [0, 7, WEEKDAYS],
];

/** Rewrites a range such as `22-2` or `fri-mon` as a list. The parser handles or refuses all other ranges. */
function expandWrappingRanges(text: string, field: Field | undefined): string {
  if (field === undefined) return text;
  const [first, count, names = []] = field;
  const valueOf = (word: string): number => (names.includes(word) ? first + names.indexOf(word) : Number(word));
  const last = count === 7 ? 7 : first + count - 1; // Sunday is both 0 and 7.
  return text.replace(/(\w+)-(\w+)(?:\/(\d+))?(?=,|$)/g, (range, start: string, end: string, step = '1') => {
    const [from, to] = [valueOf(start.toLowerCase()), valueOf(end.toLowerCase())];
    if (!(first <= to && to < from && from <= last && Number(step) > 0)) return range;
    const values: number[] = [];
    for (let value = from; value <= to + count; value += Number(step)) values.push(first + ((value - first) % count));
    return values.join(',');
  });
}

/** Returns the first instant after `fromMs` that has the offset of `toMs`. */
function findOffsetChange(timeZone: string, fromMs: number, toMs: number): number {
  const offset = offsetAt(timeZone, toMs);
  let [low, high] = [fromMs, toMs];
  while (high - low > 1) {
    const middle = Math.floor((low + high) / 2);
    if (offsetAt(timeZone, middle) === offset) high = middle;
    else low = middle;
  }
  return high;
}

const formats: Map<string, Intl.DateTimeFormat> = new Map();

/** Returns how many milliseconds the zone's wall clock is ahead of UTC. */
function offsetAt(timeZone: string, atMs: number): number {
  if (timeZone === 'UTC') return 0;
  // Node.js 20 does not accept an offset as a time zone.
  const text = /^[+-]([01]\d|2[0-3]):[0-5]\d$/.test(timeZone) ? timeZone : formatOf(timeZone).format(atMs);
  const [, sign, hours = 0, minutes = 0, seconds = 0] = /([+-])(\d+):(\d+):?(\d+)?/.exec(text) ?? [];
  return (sign === '-' ? -1000 : 1000) * (Number(hours) * 3600 + Number(minutes) * 60 + Number(seconds));
}

function formatOf(timeZone: string): Intl.DateTimeFormat {
  const id = timeZone.toLowerCase();
  const format = formats.get(id) ?? new Intl.DateTimeFormat('en', { timeZone, timeZoneName: 'longOffset' });
  formats.set(id, format);
  return format;
}
