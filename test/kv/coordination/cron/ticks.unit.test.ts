/** When schedules tick: over the changes of clocks, and after a time in which nobody looked. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { faultOf, newestTicks, tickAfter } from '../../../../kv/coordination/cron/ticks.ts';

const BERLIN = 'Europe/Berlin';

function ticks(when: string | number, from: string, count: number, timeZone = BERLIN): string[] {
  const timing = { plan: { when, timeZone }, sinceMs: Date.parse(from) };
  let atMs: number | null = Date.parse(from);
  return Array.from({ length: count }, () => {
    atMs = tickAfter(timing, atMs as number);
    return new Date(atMs as number).toISOString().slice(5, 19);
  });
}

test('what is planned for the hour that is skipped in spring comes once, right after it', () => {
  const before = '2026-03-28T12:00:00Z'; // at 01:00 UTC the next day clocks go from 2:00 to 3:00
  for (const when of ['0 2 * * *', '30 2 * * *', '0,30 2 * * *'])
    assert.equal(ticks(when, before, 2)[0], '03-29T01:00:00', when);
  assert.deepEqual(ticks('30 2 * * *', before, 2), ['03-29T01:00:00', '03-30T00:30:00']);
  assert.deepEqual(ticks('30 2,3 * * *', before, 3), ['03-29T01:00:00', '03-29T01:30:00', '03-30T00:30:00']);
  assert.deepEqual(ticks('30 2 29 3 *', before, 2), ['03-29T01:00:00', '03-29T00:30:00']);
  // what comes every hour is not missed in one that is not there
  assert.deepEqual(ticks('0 * * * *', '2026-03-29T00:30:00Z', 2), ['03-29T01:00:00', '03-29T02:00:00']);
});

test('what is planned for the hour that comes twice in autumn comes once, and what comes every hour twice', () => {
  const before = '2026-10-24T12:00:00Z'; // at 01:00 UTC the next day clocks go from 3:00 to 2:00
  assert.deepEqual(ticks('30 2 * * *', before, 2), ['10-25T00:30:00', '10-26T01:30:00']);
  assert.deepEqual(ticks('30 * * * *', '2026-10-25T00:00:00Z', 3), [
    '10-25T00:30:00',
    '10-25T01:30:00',
    '10-25T02:30:00',
  ]);
});

test('intervals follow elapsed time, from when they were agreed on', () => {
  const day = 24 * 3_600_000;
  assert.deepEqual(ticks(day, '2026-03-28T12:00:00Z', 2), ['03-29T12:00:00', '03-30T12:00:00']);
  const timing = { plan: { when: 1000, timeZone: 'UTC' }, sinceMs: 5000 };
  assert.deepEqual(
    [0, 5000, 5999, 6000, 9500].map((atMs) => tickAfter(timing, atMs)),
    [6000, 6000, 6000, 7000, 10_000],
  );
});

test('the newest ticks of any time are found, however many there were', () => {
  const timing = { plan: { when: '* * * * * *', timeZone: 'UTC' }, sinceMs: 0 };
  const nowMs = Date.parse('2026-06-01T00:00:00Z');
  const newest = newestTicks(timing, nowMs - 365 * 24 * 3_600_000, nowMs, 100);
  assert.deepEqual(
    newest,
    Array.from({ length: 100 }, (_, i) => nowMs - (99 - i) * 1000),
  );
  assert.deepEqual(newestTicks(timing, nowMs - 2500, nowMs, 100), [nowMs - 2000, nowMs - 1000, nowMs]);
  assert.deepEqual(newestTicks(timing, nowMs, nowMs, 100), []);
});

test('an expression that cannot be, or never comes, is named with what is wrong', () => {
  const nowMs = Date.parse('2026-06-01T00:00:00Z');
  assert.equal(faultOf('0 6 * * MON-FRI', BERLIN, nowMs), null);
  assert.match(faultOf('61 * * * *', 'UTC', nowMs) ?? '', /'61 \* \* \* \*' is no expression of cron .*minute: 61/);
  assert.match(faultOf('0 0 30 2 *', 'UTC', nowMs) ?? '', /never comes/);
  assert.match(faultOf('* * * * *', 'Mars/Phobos', nowMs) ?? '', /no time zone Mars\/Phobos/);
});

test('what node-cron takes can be said: whole names, and a day that is both of the month and of the week', () => {
  const first = (when: string): number | null =>
    tickAfter({ plan: { when, timeZone: 'UTC' }, sinceMs: 0 }, Date.UTC(2027, 0, 2));
  assert.equal(first('0 6 * March,September Sunday'), Date.UTC(2027, 2, 7, 6));
  assert.equal(first('0 6 1 * 1'), Date.UTC(2027, 0, 4, 6));
  assert.equal(first('0 6 1 * +1'), Date.UTC(2027, 1, 1, 6));
});

test('the newest ticks are found without listing the millions before them, and from any fraction of a millisecond', () => {
  const nowMs = Date.parse('2026-12-01T00:00:00Z');
  const january = newestTicks({ plan: { when: '* * * * 1 *', timeZone: BERLIN }, sinceMs: 0 }, 0, nowMs, 100);
  const lastMs = Date.parse('2026-01-31T22:59:59Z');
  assert.deepEqual(
    january,
    Array.from({ length: 100 }, (_, i) => lastMs - (99 - i) * 1000),
  );
  const odd = newestTicks({ plan: { when: 1000, timeZone: 'UTC' }, sinceMs: 1e12 + 2 ** -13 }, 0, nowMs + 500, 100);
  assert.deepEqual(
    odd.map(Math.round),
    Array.from({ length: 100 }, (_, i) => nowMs - (99 - i) * 1000),
  );
});

test('a tick that is far away is found at once, also in an hour that is skipped', () => {
  const before = performance.now();
  assert.deepEqual(ticks('0 0 12 1 7 * 2900', '2026-01-01T00:00:00Z', 1), ['07-01T10:00:00']);
  assert.deepEqual(ticks('0 30 2 31 3 * 2030', '2026-01-01T00:00:00Z', 1), ['03-31T01:00:00']);
  assert.ok(performance.now() - before < 2000);
});

test('around clocks that are put back, asked from any moment, ticks are those of somebody who watches the clock', () => {
  const STEP_MS = 900_000;
  const changes = {
    [BERLIN]: '2026-10-25T01:00Z',
    'America/Havana': '2026-11-01T05:00Z',
    'Australia/Lord_Howe': '2026-04-04T15:00Z',
    'Antarctica/Troll': '2026-10-25T01:00Z',
  };
  const fixed = {
    '30 2,14 * * *': /(02|14):30$/,
    '0 0,45 0-2 * * *': /0[0-2]:(00|45)$/,
    '45 1 * * *': /01:45$/,
    '@daily': /00:00$/,
  };
  const often = { '*/15 * * * *': /./, '30 0-23 * * *': /30$/, '@hourly': /00$/ };
  for (const [timeZone, change] of Object.entries(changes)) {
    const clock = new Intl.DateTimeFormat('sv', { timeZone, dateStyle: 'short', timeStyle: 'short' });
    const instants = Array.from({ length: 150 }, (_, i) => Date.parse(change) + (i - 12) * STEP_MS);
    const shown = instants.map((atMs) => clock.format(atMs));
    for (const [when, meant] of Object.entries({ ...fixed, ...often }))
      for (const [from, fromMs] of instants.slice(0, 24).entries()) {
        const next = shown.findIndex(
          (time, i) => i > from && meant.test(time) && (when in often || shown.indexOf(time) === i),
        );
        assert.equal(
          tickAfter({ plan: { when, timeZone }, sinceMs: 0 }, fromMs),
          instants[next],
          `${when} in ${timeZone} after ${shown[from]} (${from})`,
        );
      }
  }
});
