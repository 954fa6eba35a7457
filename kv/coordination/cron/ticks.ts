/**
 * When a schedule ticks. Its instants are the same on every node: they follow from the expression, its time zone, and
 * for intervals from when it was agreed on.
 *
 * Where clocks are put forward what was planned for the hour that is missing comes right after it, once. Where they are
 * put back a fixed time comes once, and what is planned for every hour in both.
 */
import { Cron } from 'croner';

export interface Timing {
  readonly plan: {
    /** An expression of cron, or the milliseconds from tick to tick. */
    readonly when: string | number;
    readonly timeZone: string;
  };
  /** Intervals are counted from there. */
  readonly sinceMs: number;
}

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
/** Between two changes of a zone's clocks lies more. */
const GAP_STEP_MS = 24 * HOUR_MS;
/** No clock was ever put forward by more. */
const GAP_MS_MAX = 24 * HOUR_MS;
/** No clock was ever further from UTC, with such a gap on top. */
const NEAR_MS = 2 * GAP_MS_MAX;

/** The first tick after that instant; null: there is none any more. */
export function tickAfter(timing: Timing, afterMs: number): number | null {
  const { sinceMs } = timing;
  const { when, timeZone } = timing.plan;
  if (typeof when === 'number') {
    const next = sinceMs + (Math.max(0, Math.floor((afterMs - sinceMs) / when)) + 1) * when;
    return next > afterMs ? next : next + when; // fractions of a millisecond are rounded
  }
  const next = cronOf(when, timeZone).nextRun(new Date(afterMs))?.getTime() ?? null;
  const tick = tickOfGap(when, timeZone, afterMs, next ?? afterMs + 366 * GAP_STEP_MS) ?? next;
  const endMs = tick !== null && isFixed(when) ? endOfRepeat(timeZone, tick) : null;
  return endMs === null ? tick : tickAfter(timing, endMs - 1);
}

/** It names its hours and minutes, rather than saying how often. */
function isFixed(when: string): boolean {
  const fields = when.trim().split(/\s+/);
  if (fields.length < 5) return /^@(?!hourly)/i.test(when.trim());
  const [minutes, hours] = fields.slice(fields.length === 5 ? 0 : 1);
  return !/^0+-23$/.test(hours ?? '') && !/[*?/]/.test(`${minutes} ${hours}`);
}

/** Until when clocks that were put back show times once more; null: they do not at that instant. */
function endOfRepeat(timeZone: string, atMs: number): number | null {
  const offset = offsetOf(timeZone, atMs);
  const backMs = offsetOf(timeZone, atMs - GAP_STEP_MS) - offset;
  if (backMs <= 0 || offsetOf(timeZone, atMs - backMs) === offset) return null;
  return changeBetween(timeZone, atMs - backMs, atMs) + backMs;
}

/** The newest ticks after `fromMs`, up to and with `toMs`, at most so many, in their order. */
export function newestTicks(timing: Timing, fromMs: number, toMs: number, countMax: number): number[] {
  const ticks = firstTicks(timing, fromMs, toMs, countMax + 1);
  if (ticks.length <= countMax) return ticks;
  // From the end, a stretch at a time: longer while there are few in it, shorter where there are too many to list.
  let newest: number[] = [];
  for (let [endMs, spanMs] = [toMs, MINUTE_MS]; newest.length < countMax && endMs > fromMs;) {
    const found = firstTicks(timing, Math.max(fromMs, endMs - spanMs), endMs, countMax + 1);
    if (found.length > countMax) spanMs /= 2;
    else {
      newest = [...found, ...newest];
      endMs -= spanMs;
      spanMs *= 2;
    }
  }
  return newest.slice(-countMax);
}

function firstTicks(timing: Timing, fromMs: number, toMs: number, countMax: number): number[] {
  const ticks: number[] = [];
  for (let tick = tickAfter(timing, fromMs); tick !== null && tick <= toMs; tick = tickAfter(timing, tick)) {
    ticks.push(tick);
    if (ticks.length === countMax) break;
  }
  return ticks;
}

/**
 * What is wrong with an expression, or null.
 *
 * @param nowMs it must tick after that
 */
export function faultOf(when: string, timeZone: string, nowMs: number): string | null {
  try {
    offsetOf(timeZone, nowMs);
  } catch {
    return `there is no time zone ${timeZone}: give one such as 'Europe/Berlin'`;
  }
  try {
    if (cronOf(when, timeZone).nextRun(new Date(nowMs)) !== null) return null;
    return `${when} never comes`;
  } catch (error) {
    const why = (error as Error).message.replace(/^\w+: /, '');
    const shown = when.length > CHARACTERS_MAX ? `${when.slice(0, 40)}...` : when;
    return `'${shown}' is no expression of cron such as '0 6 * * *': ${why}`;
  }
}

/** Whether ticks can be reckoned by it; it may have none left. */
export function isReadable({ when, timeZone }: Timing['plan']): boolean {
  if (typeof when === 'number') return true;
  try {
    offsetOf(timeZone, 0);
    cronOf(when, timeZone);
    return true;
  } catch {
    return false;
  }
}

const parsed: Map<string, Cron> = new Map();
const PARSED_MAX = 1000;
const CHARACTERS_MAX = 1000;
/** As node-cron takes them; the parser knows their first three letters. */
const LONG_NAME =
  /\b(?:(?:sun|mon|tues|wednes|thurs|fri|satur)day|january|february|march|april|june|july|august|september|october|november|december)\b/gi;

function cronOf(when: string, timezone: string): Cron {
  const key = `${timezone} ${when}`;
  let cron = parsed.get(key);
  if (cron === undefined) {
    // the parser counts through every range in it
    if (when.length > CHARACTERS_MAX) throw new RangeError(`it has more than ${CHARACTERS_MAX} characters`);
    cron = new Cron(
      when.replace(LONG_NAME, (name) => name.slice(0, 3)),
      { timezone },
    );
    if (parsed.size >= PARSED_MAX) parsed.clear();
    parsed.set(key, cron);
  }
  return cron;
}

/** The parser leaves out some of what falls into an hour that is skipped. */
function tickOfGap(when: string, timeZone: string, afterMs: number, beforeMs: number): number | null {
  for (let fromMs = afterMs; fromMs < beforeMs; fromMs += GAP_STEP_MS) {
    if (beforeMs - fromMs > NEAR_MS) {
      // it may be years: only days are looked at on which some clock shows a time that is meant
      const meant = cronOf(when, 'UTC').nextRun(new Date(fromMs - GAP_MS_MAX));
      fromMs = Math.max(fromMs, (meant?.getTime() ?? Infinity) - NEAR_MS);
      if (fromMs >= beforeMs) break;
    }
    const toMs = Math.min(fromMs + GAP_STEP_MS, beforeMs);
    const before = offsetOf(timeZone, fromMs);
    const gapMs = offsetOf(timeZone, toMs) - before;
    if (gapMs <= 0 || gapMs > GAP_MS_MAX) continue;
    const atMs = changeBetween(timeZone, fromMs, toMs);
    // as if the clocks showed UTC: from what they would have shown to what they do show
    const skipped = cronOf(when, 'UTC').nextRun(new Date(atMs + before - 1000));
    if (atMs > afterMs && skipped !== null && skipped.getTime() < atMs + before + gapMs) return atMs;
  }
  return null;
}

/** The first instant with the offset of `toMs`. */
function changeBetween(timeZone: string, fromMs: number, toMs: number): number {
  const after = offsetOf(timeZone, toMs);
  let [low, high] = [fromMs, toMs];
  while (high - low > 1) {
    const middle = Math.floor((low + high) / 2);
    if (offsetOf(timeZone, middle) === after) high = middle;
    else low = middle;
  }
  return high;
}

const formats: Map<string, Intl.DateTimeFormat> = new Map();

/** How far the clocks of a zone are ahead of UTC. */
function offsetOf(timeZone: string, atMs: number): number {
  if (timeZone === 'UTC') return 0;
  let format = formats.get(timeZone.toLowerCase());
  if (format === undefined) {
    format = new Intl.DateTimeFormat('en', { timeZone, timeZoneName: 'longOffset' });
    formats.set(timeZone.toLowerCase(), format);
  }
  const name = format.formatToParts(atMs).find(({ type }) => type === 'timeZoneName')?.value ?? '';
  const [, sign, hours, minutes = 0, seconds = 0] = /([+-])(\d+):?(\d+)?:?(\d+)?/.exec(name) ?? [];
  const ms = Number(hours ?? 0) * HOUR_MS + Number(minutes) * MINUTE_MS + Number(seconds) * 1000;
  return sign === '-' ? -ms : ms;
}
