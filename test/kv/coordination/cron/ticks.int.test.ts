/** The times at which schedules tick: expression syntax, clock changes, and long gaps between two checks. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { findSyntaxError, newestTicks, tickAfter, type Timing } from '../../../../kv/coordination/cron/ticks.ts';
import { unlessSoak } from '../../../kit/soak.ts';

const BERLIN = 'Europe/Berlin';
const MINUTE_MS = 60_000;
const DAY_MS = 24 * 60 * MINUTE_MS;

const timingOf = (when: string | number, timeZone = 'UTC', sinceMs = 0): Timing => ({
  plan: { when, timeZone },
  sinceMs,
});

function ticks(when: string | number, from: string, count: number, timeZone = BERLIN): string[] {
  let atMs = Date.parse(from);
  const timing = timingOf(when, timeZone, atMs);
  return Array.from({ length: count }, () => {
    atMs = tickAfter(timing, atMs) as number;
    return new Date(atMs).toISOString().slice(5, 16);
  });
}

test('an hourly expression gets no extra tick when the clock skips an hour', () => {
  assert.deepEqual(ticks('15 * * * *', '2027-03-28T00:00Z', 3), ['03-28T00:15', '03-28T01:15', '03-28T02:15']);
});

test('a fixed time that the clock skips ticks once, directly after the gap', () => {
  const before = '2026-03-28T12:00Z'; // At 01:00 UTC on the next day, the clock goes from 2:00 to 3:00.
  for (const when of ['0 2 * * *', '30 2 * * *', '0,30 2 * * *'])
    assert.equal(ticks(when, before, 1)[0], '03-29T01:00');
  assert.deepEqual(ticks('30 2,3 * * *', before, 3), ['03-29T01:00', '03-29T01:30', '03-30T00:30']);
  assert.deepEqual(ticks('30 2 29 3 *', before, 2), ['03-29T01:00', '03-29T00:30']);
});

test('in an hour that the clock repeats, a fixed time ticks once and an hourly expression twice', () => {
  // At 01:00 UTC, the clock goes from 3:00 to 2:00.
  assert.deepEqual(ticks('30 2 * * *', '2026-10-25T00:00Z', 2), ['10-25T00:30', '10-26T01:30']);
  assert.deepEqual(ticks('30 * * * *', '2026-10-25T00:00Z', 3), ['10-25T00:30', '10-25T01:30', '10-25T02:30']);
});

type Matcher = (time: { minute: number; hour: number; day: number; month: number; weekday: number }) => boolean;

const FIXED_TIMES: Record<string, Matcher> = {
  '@daily': ({ minute, hour }) => minute === 0 && hour === 0,
  '30 2 * * *': ({ minute, hour }) => minute === 30 && hour === 2,
  '15 2,14 * * *': ({ minute, hour }) => minute === 15 && hour % 12 === 2,
  '59 23 * * *': ({ minute, hour }) => minute === 59 && hour === 23,
  '45 1 * * *': ({ minute, hour }) => minute === 45 && hour === 1,
  '0 0,45 0-3 * * *': ({ minute, hour }) => minute % 45 === 0 && hour <= 3,
  '0 22-2 * * *': ({ minute, hour }) => minute === 0 && (hour >= 22 || hour <= 2),
  '58-1 0,2 * * *': ({ minute, hour }) => (minute >= 58 || minute <= 1) && (hour === 0 || hour === 2),
  '0 0 * * fri-mon': ({ minute, hour, weekday }) => minute + hour === 0 && [5, 6, 0, 1].includes(weekday),
  '30 2 * * sun': ({ minute, hour, weekday }) => minute === 30 && hour === 2 && weekday === 0,
  '0 12 30-4 oct-mar *': ({ minute, hour, day, month }) =>
    minute === 0 && hour === 12 && (day >= 30 || day <= 4) && (month >= 10 || month <= 3),
};
const RECURRING: Record<string, Matcher> = {
  '@hourly': ({ minute }) => minute === 0,
  '15 * * * *': ({ minute }) => minute === 15,
  '30 0-23 * * *': ({ minute }) => minute === 30,
  '*/20 * * * *': ({ minute }) => minute % 20 === 0,
  '7/25 * * * *': ({ minute }) => [7, 32, 57].includes(minute),
  '10 */2 * * *': ({ minute, hour }) => minute === 10 && hour % 2 === 0,
  '*/15 2 * * *': ({ minute, hour }) => minute % 15 === 0 && hour === 2,
  '*/30 23-0 * * sat-sun': ({ minute, hour, weekday }) => minute % 30 === 0 && hour % 23 === 0 && weekday % 6 === 0,
  '0 21-3/2 * * *': ({ minute, hour }) => minute === 0 && [21, 23, 1, 3].includes(hour),
};

const CLOCK_CHANGES: Record<string, readonly string[]> = {
  [BERLIN]: ['2027-03-28', '2026-10-25'],
  'America/New_York': ['2026-03-08', '2026-11-01'],
  'Australia/Lord_Howe': ['2025-10-04', '2026-04-04'], // Shifts by 30 minutes.
  'Antarctica/Troll': ['2025-03-30', '2025-10-26'], // Shifts by two hours.
  'Pacific/Chatham': ['2025-09-27', '2025-04-05'], // Shifts at 2:45.
  'America/Havana': ['2023-03-12', '2023-11-05'], // Skips and repeats midnight.
  'America/Sao_Paulo': ['2017-10-15', '2018-02-18'], // Goes back into the previous day.
  'Asia/Kathmandu': ['1985-12-31'], // By 15 minutes.
  'Pacific/Apia': ['2011-12-30'], // Skips a whole day.
  'Pacific/Kwajalein': ['1969-09-30'], // Repeats 23 hours.
};

/** Reads the wall clock once a minute, from two days before the date until two days after it. */
function readClock(timeZone: string, date: string): (readonly [atMs: number, wallMs: number])[] {
  const clock = new Intl.DateTimeFormat('sv', { timeZone, dateStyle: 'short', timeStyle: 'short' });
  return Array.from({ length: 5 * 24 * 60 }, (_, i) => {
    const atMs = Date.parse(date) - 2 * DAY_MS + i * MINUTE_MS;
    return [atMs, Date.parse(`${clock.format(atMs).replace(' ', 'T')}Z`)];
  });
}

/** The reference calendar. It uses neither a parser nor offsets. */
function bruteForce(readings: ReturnType<typeof readClock>, matches: Matcher, isFixed: boolean): number[] {
  const matchesAt = (wallMs: number): boolean => {
    const time = new Date(wallMs);
    const [minute, hour, day] = [time.getUTCMinutes(), time.getUTCHours(), time.getUTCDate()];
    return matches({ minute, hour, day, month: time.getUTCMonth() + 1, weekday: time.getUTCDay() });
  };
  let reachedMs = readings[0]?.[1] as number;
  return readings.slice(1).flatMap(([atMs, wallMs]) => {
    let isReached = false;
    while (reachedMs < wallMs) if (matchesAt((reachedMs += MINUTE_MS))) isReached = true;
    return (isFixed ? isReached : matchesAt(wallMs)) ? [atMs] : [];
  });
}

function assertAgrees(timing: Timing, readings: ReturnType<typeof readClock>, expected: readonly number[]): void {
  const [[fromMs], [toMs]] = [readings[0], readings.at(-1)] as unknown as [[number], [number]];
  const label = `${timing.plan.when} in ${timing.plan.timeZone} from ${new Date(fromMs).toISOString()}`;
  assert.deepEqual(newestTicks(timing, fromMs, toMs, Infinity), expected, label);
  const change = readings.findIndex(([atMs, wallMs]) => wallMs - atMs !== (readings[0]?.[1] as number) - fromMs);
  assert.ok(change > 0, `the clock does not change: ${label}`);
  // The answer must not depend on the instant from which the search starts.
  for (let minutes = -130; minutes <= 130; minutes += 13)
    for (const afterMs of [-1, 0].map((ms) => fromMs + (change + minutes) * MINUTE_MS + ms)) {
      const tick = tickAfter(timing, afterMs) as number;
      assert.equal(
        tick > toMs ? undefined : tick,
        expected.find((ms) => ms > afterMs),
        `${label}, after ${afterMs}`,
      );
    }
}

test('ticks agree with a brute-force calendar around the clock changes of many zones', { skip: unlessSoak }, () => {
  for (const [timeZone, dates] of Object.entries(CLOCK_CHANGES))
    for (const readings of dates.map((date) => readClock(timeZone, date)))
      for (const [when, matches] of Object.entries({ ...FIXED_TIMES, ...RECURRING }))
        assertAgrees(timingOf(when, timeZone), readings, bruteForce(readings, matches, when in FIXED_TIMES));
});

test('the brute-force calendar detects a tick that is added after a skipped hour', () => {
  const readings = readClock(BERLIN, '2027-03-28');
  const withExtraTick = bruteForce(readings, ({ minute }) => minute === 15, true);
  assert.throws(() => assertAgrees(timingOf('15 * * * *', BERLIN), readings, withExtraTick), assert.AssertionError);
});

test('steps from a number, wrapping ranges and full names have their usual meaning', () => {
  const equivalents = {
    '0/5 * * * *': '*/5 * * * *',
    '10/20 0 0 1 * *': '10,30,50 0 0 1 * *',
    '0 1/8 * * *': '0 1,9,17 * * *',
    '0 0 2/10 2/5 *': '0 0 2,12,22 2,7,12 *',
    '0 0 * * tue/2': '0 0 * * 2,4,6',
    '58-1 0 0 * * *': '0,1,58,59 0 0 * * *',
    '50-10/7 0 * * *': '4,50,57 0 * * *',
    '0 12,22-2 * * *': '0 0,1,2,12,22,23 * * *',
    '0 0 30-2 NOV-Feb *': '0 0 1,2,30,31 1,2,11,12 *',
    '0 0 * * Friday-Monday': '0 0 * * 0,1,5,6',
    '0 0 * * mon-sun': '0 0 * * *',
    '0 0 * * 7-2': '0 0 * * 0,1,2',
    '0 0 * * 5-7': '0 0 * * 0,5,6',
    '0 0 1-7 * +sat-mon': '0 0 * * 6#1,0#1,1#1',
    '0 6 * March,September Sunday': '0 6 * 3,9 0',
  };
  for (const [when, plain] of Object.entries(equivalents))
    assert.deepEqual(ticks(when, '2027-01-01', 40, 'UTC'), ticks(plain, '2027-01-01', 40, 'UTC'), when);
});

test('either the day of the month or the weekday must match, and both with a plus sign', () => {
  assert.deepEqual(ticks('0 6 1 * 1', '2027-01-02', 1, 'UTC'), ['01-04T06:00']);
  assert.deepEqual(ticks('0 6 1 * +1', '2027-01-02', 1, 'UTC'), ['02-01T06:00']);
});

test('invalid expressions and unknown time zones are detected', () => {
  assert.equal(findSyntaxError({ when: '0 6 * * MON-FRI', timeZone: BERLIN }), null);
  assert.notEqual(findSyntaxError({ when: '* * * * *', timeZone: 'Mars/Phobos' }), null);
  const invalid = ['', '61 * * * *', '0 24-2 * * *', '0 0 5-0 * *', '0 22-2/0 * * *', '0/0 * * * *', '70/5 * * * *'];
  for (const when of [...invalid, '0 0 * * 8-1', '0 0 * fri-mon *', '2030-01-01T06:00:00'])
    assert.notEqual(findSyntaxError({ when, timeZone: 'UTC' }), null, when);
});

test('an interval follows elapsed time from its start', () => {
  assert.deepEqual(ticks(DAY_MS, '2026-03-28T12:00Z', 2), ['03-29T12:00', '03-30T12:00']);
  const next = [0, 5000, 5999, 6000, 9500].map((atMs) => tickAfter(timingOf(1000, 'UTC', 5000), atMs));
  assert.deepEqual(next, [6000, 6000, 6000, 7000, 10_000]);
});

test('a date ticks once, in any time zone', () => {
  assert.deepEqual(newestTicks(timingOf(new Date(1234).toISOString(), BERLIN), 0, DAY_MS, 100), [1234]);
});

test('the newest ticks are found without listing the millions before them', () => {
  const nowMs = Date.parse('2026-12-01');
  const secondsUpTo = (lastMs: number): number[] => Array.from({ length: 100 }, (_, i) => lastMs - (99 - i) * 1000);
  const everySecond = timingOf('* * * * * *');
  assert.deepEqual(newestTicks(everySecond, 0, nowMs, 100), secondsUpTo(nowMs));
  assert.deepEqual(newestTicks(everySecond, nowMs - 2500, nowMs, 100), [nowMs - 2000, nowMs - 1000, nowMs]);
  assert.deepEqual(newestTicks(everySecond, nowMs, nowMs, 100), []);
  const january = newestTicks(timingOf('* * * * 1 *', BERLIN), 0, nowMs, 100);
  assert.deepEqual(january, secondsUpTo(Date.parse('2026-01-31T22:59:59Z')));
  const fractional = newestTicks(timingOf(1000, 'UTC', 1e12 + 2 ** -13), 0, nowMs + 500, 100);
  assert.deepEqual(fractional.map(Math.round), secondsUpTo(nowMs));
});

test('a distant tick is found quickly, also in a skipped hour', () => {
  const before = performance.now();
  assert.deepEqual(ticks('0 0 12 1 7 * 2900', '2026-01-01', 1), ['07-01T10:00']);
  assert.deepEqual(ticks('0 30 2 31 3 * 2030', '2026-01-01', 1), ['03-31T01:00']);
  assert.equal(tickAfter(timingOf('0 0 30 2 *', BERLIN), 0), null);
  assert.ok(performance.now() - before < 2000);
});
