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
  readonly timeZone?: string;
  /** In minutes. */
  readonly utcOffset?: number;
}

/** The presets of the `cron` package that our parser does not know. */
const PRESETS: Readonly<Record<string, string>> = {
  '@secondly': '* * * * * *',
  '@minutely': '* * * * *',
  '@weekdays': '0 0 * * 1-5',
  '@weekends': '0 0 * * 0,6',
};

export function latestTick({ cronTime, timeZone, utcOffset }: CronMetadata, nowMs: number): number {
  if (typeof cronTime !== 'string') return cronTime.valueOf();
  const plan = {
    when: PRESETS[cronTime.toLowerCase()] ?? cronTime,
    timeZone: utcOffset === undefined ? (timeZone ?? Intl.DateTimeFormat().resolvedOptions().timeZone) : 'UTC',
  };
  const offsetMs = (utcOffset ?? 0) * 60_000;
  const [tickMs = 0] = newestTicks({ plan, sinceMs: 0 }, 0, nowMs + offsetMs, 1);
  return tickMs - offsetMs;
}
