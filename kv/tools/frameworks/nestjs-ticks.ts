/**
 * Determines which tick a `@Cron` method was called for, because Nest does not pass it. Nest's timers fire late but
 * never early, so every instance arrives at the same tick: the latest one that has passed on its own clock.
 */
import { newestTicks } from '../../coordination/cron/ticks.ts';

/** The arguments of `@Cron`, as it stores them. */
export interface CronMetadata {
  /** An expression, a `Date` or a Luxon `DateTime`. */
  readonly cronTime: string | { valueOf(): number };
  readonly name?: string;
  readonly timeZone?: string | null;
  /** In minutes. */
  readonly utcOffset?: number | null;
}

/** The presets of the `cron` package that our parser does not know. */
const PRESETS: Readonly<Record<string, string>> = {
  '@secondly': '* * * * * *',
  '@minutely': '* * * * *',
  '@weekdays': '0 0 * * 1-5',
  '@weekends': '0 0 * * 0,6',
};

/** The first and the last value of each of the six fields. */
const RANGES = [
  [0, 59],
  [0, 59],
  [0, 23],
  [1, 31],
  [1, 12],
  [0, 7],
] as const;

export function latestTick({ cronTime, timeZone, utcOffset }: CronMetadata, nowMs: number): number {
  if (typeof cronTime !== 'string') return cronTime.valueOf();
  const offsetMinutes = utcOffset ?? fixedOffsetOf(timeZone ?? '');
  const isLocal = /^(|local|system|default)$/i.test(timeZone ?? '');
  const zone = isLocal ? Intl.DateTimeFormat().resolvedOptions().timeZone : (timeZone as string);
  const offsetMs = (offsetMinutes ?? 0) * 60_000;
  const ticks = expressionsOf(cronTime).flatMap((when) => {
    const plan = { when, timeZone: offsetMinutes === null ? zone : 'UTC' };
    return newestTicks({ plan, sinceMs: 0 }, 0, nowMs + offsetMs, 1);
  });
  return Math.max(0, ...ticks) - offsetMs;
}

/**
 * Returns expressions that together tick whenever Nest fires. If several hours are listed, Nest fires again in an hour
 * that the clock repeats. Our parser does that only for hours with a step, so the second expression has one.
 */
function expressionsOf(cronTime: string): string[] {
  const fields = expandSteps(PRESETS[cronTime.toLowerCase()] ?? cronTime);
  const [hours, first] = /^(\d+)[,-].*/.exec(fields.at(-4) ?? '') ?? [];
  const repeating = hours === undefined ? [] : [fields.with(-4, `${hours},${first}-${first}/1`)];
  return [fields, ...repeating].map((each) => each.join(' '));
}

/** For Nest, `UTC+2` and `UTC+5:30` are ahead of UTC. Returns minutes. */
function fixedOffsetOf(timeZone: string): number | null {
  const [, sign, hours, minutes = 0] = /^utc([+-])(\d\d?)(?::(\d\d))?$/i.exec(timeZone) ?? [];
  return sign === undefined ? null : (sign === '-' ? -1 : 1) * (Number(hours) * 60 + Number(minutes));
}

/**
 * Makes Nest's reading of steps explicit. It accepts a step that is larger than its field, and counts weekdays up to 7,
 * so that `5/2` includes Sunday.
 */
function expandSteps(expression: string): string[] {
  const fields = expression.trim().split(/\s+/);
  const expand = (field: string, [first, last]: readonly [number, number]): string =>
    field.replace(/([\w*]+)(-\w+)?\/(\d+)/g, (_, from: string, to = `-${last}`, step: string) => {
      const start = from === '*' ? first : from;
      return Number(step) > last - first ? `${start}` : `${start}${to}/${step}`;
    });
  return fields.map((field, i) => expand(field, RANGES[i + RANGES.length - fields.length] ?? [0, 0]));
}
