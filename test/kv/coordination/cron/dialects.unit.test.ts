/** Expressions, time zones and arguments as people bring them from other schedulers. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { readPlan } from '../../../../kv/coordination/cron/options.ts';
import { tickAfter } from '../../../../kv/coordination/cron/ticks.ts';
import { cron, type StoreError } from '../../../../kv/index.ts';
import { simulate } from '../../../../kv/tools/testing/index.ts';

/** A Tuesday. */
const NOW_MS = Date.parse('2027-01-05T10:07:30Z');

function firstTick(when: unknown, timeZone = 'UTC'): string {
  const plan = readPlan(when, { timeZone }, NOW_MS);
  return new Date(tickAfter({ plan, sinceMs: NOW_MS }, NOW_MS) ?? NaN).toISOString().slice(5, 16);
}

function assertRefused(action: () => unknown, ...remedies: string[]): void {
  assert.throws(action, ({ code, message }: StoreError) => {
    assert.equal(code, 'invalid_value');
    for (const remedy of remedies) assert.ok(message.includes(remedy), `${remedy} is missing from: ${message}`);
    return true;
  });
}

test('an expression with one reading works as it was saved', () => {
  const expected = {
    '0\t6  * * *\r\n': '01-06T06:00',
    '\uFEFF"0 6 * * *"\r': '01-06T06:00',
    "'@DAILY' ": '01-06T00:00',
    '“0\u00A06 * * *”': '01-06T06:00',
    '0 6 ? * 1': '01-11T06:00',
    '0 0 6 * * 1': '01-11T06:00',
    '0 0 6 ? * 0': '01-10T06:00',
    '0 0 6 ? * MON#2': '01-11T06:00',
    '0 0/5 14 * * ?': '01-05T14:00',
    '0 15 10 L * ? 2027': '01-31T10:15',
    '0 6 * * THU': '01-07T06:00',
    ' 2027-06-01T12:00Z\n': '06-01T12:00',
  };
  for (const [when, tick] of Object.entries(expected)) assert.equal(firstTick(when), tick, when);
});

test('an expression with two readings is refused, and each spelling in the message has its reading', () => {
  const spellings = {
    '0 12 * * ? *': { '0 12 * * *': '01-05T12:00' },
    '0 7 ? * 2-6 *': { '0 7 * * mon-fri': '01-06T07:00' },
    'cron(15 10 ? * 6L 2027)': { '0 15 10 * * friL 2027': '01-29T10:15' },
    'cron(0/15 * * * ? *)': { '0/15 * * * *': '01-05T10:15' },
    '0 6 1 2 * 2027': { '0 0 6 1 2 * 2027': '02-01T06:00' },
    '0 0 12 ? * 2': { '0 0 12 ? * mon': '01-11T12:00', '0 0 12 ? * tue': '01-05T12:00' },
    '0 0 12 ? * 6#3 *': { '0 0 12 ? * fri#3 *': '01-15T12:00', '0 0 12 ? * sat#3 *': '01-16T12:00' },
    '0 0 12 ? * 1,7': { '0 0 12 ? * sun,sat': '01-09T12:00', '0 0 12 ? * mon,sun': '01-10T12:00' },
    '0 6 1 * 1': { '0 6 1 * +1': '02-01T06:00', '0 6 1 * |1': '01-11T06:00' },
    '0 0 6 */2 * fri': { '0 0 6 */2 * +fri': '01-15T06:00', '0 0 6 */2 * |fri': '01-07T06:00' },
  };
  for (const [when, readings] of Object.entries(spellings))
    for (const [spelling, tick] of Object.entries(readings)) {
      assertRefused(() => firstTick(when), `'${spelling}'`);
      assert.equal(firstTick(spelling), tick, spelling);
    }
});

test('a form of another scheduler is refused with what to write', () => {
  const remedies = {
    'CRON_TZ=Europe/Paris 0 7 * * *': "'0 7 * * *' with the option { timeZone: 'Europe/Paris' }",
    'TZ="Asia/Tokyo"\n@daily': "'@daily' with the option { timeZone: 'Asia/Tokyo' }",
    '@every 1h30m': ': 5400000.',
    'rate(5 minutes)': ': 300000.',
    PT10S: ': 10000.',
    '30000': ': 30000.',
    '*/90 * * * *': 'milliseconds',
    '17 * * * * root cd / && run-parts /etc/cron.hourly': "only '17 * * * *'",
    '0 6 * * 1\t/usr/bin/backup': "only '0 6 * * 1'",
    '0 6 * * * curl https://example.com': "only '0 6 * * *'",
    '@daily backup.sh': "only '@daily'",
    '@reboot': 'once(',
    'H/15 * * * *': 'jitterMs',
    '? ? * * *': 'Write * or a number',
    '0 9 * * 1–5': '1\\u20135',
    '2027-06-01': "new Date('2027-06-01T06:00:00Z')",
    'at(2027-06-01T09:00:00)': 'new Date(',
    '2027-06-01T09:00+02:00': "new Date('2027-06-01T09:00+02:00')",
    '': 'five fields',
  };
  for (const [when, remedy] of Object.entries(remedies)) assertRefused(() => firstTick(when), remedy);
  assertRefused(() => firstTick(NOW_MS + 60_000), 'new Date(ms)');
});

test('an impossible date is refused', () => {
  const strings = ['2027-02-29T00:00Z', '2027-04-31T06:00:00.000Z', '2027-13-01T00:00Z', '2027-06-01T25:00Z'];
  for (const when of [...strings, '0 0 30 2 *', '0 0 0 29 2 ? 2027', new Date(NaN)])
    assertRefused(() => firstTick(when));
});

test('a time zone with one reading works as it was saved', () => {
  const expected = {
    '"europe/BERLIN"\r': '08:00',
    'US/Pacific': '17:00',
    Japan: '00:00',
    utc: '09:00',
    Z: '09:00',
    'Etc/GMT+0': '09:00',
    '+05:30': '03:30',
    '-0800': '17:00',
  };
  for (const [zone, time] of Object.entries(expected)) assert.equal(firstTick('0 9 * * *', zone).slice(6), time, zone);
});

test('an abbreviation, a signed name and a Windows name are refused with the zones to use', () => {
  const remedies = {
    BST: ['Europe/London', 'Asia/Dhaka'],
    est: ['America/New_York'],
    IST: ['Asia/Kolkata', 'Europe/Dublin'],
    CEST: ['Europe/Berlin'],
    SST: ['Europe/Berlin'],
    'UTC+2': ['+02:00', '-02:00'],
    'gmt-5:30': ['-05:30'],
    'Etc/GMT+2': ['+02:00', '-02:00'],
    'GMT Standard Time': ['Europe/London'],
    'Pacific Standard Time': ['America/Los_Angeles'],
    'America/New York': ['America/New_York'],
    Paris: ['Europe/Paris'],
    '+25:00': ['Europe/Berlin'],
    '': ['Europe/Berlin'],
  };
  for (const [typed, zones] of Object.entries(remedies))
    for (const zone of zones) {
      assertRefused(() => firstTick('0 9 * * *', typed), `'${zone}'`);
      firstTick('0 9 * * *', zone);
    }
});

test('a slip in the arguments is answered with what to write', () =>
  simulate({ nodes: 1 }, ({ nodes: [n1] }) =>
    n1.run(() => {
      const job = (): void => undefined;
      const untyped = cron as unknown as ((...args: unknown[]) => void) & { schedule(...args: unknown[]): void };
      const slips = [
        ['0 6 * * *', job],
        ['0 6 * * *', job, { timezone: 'UTC' }],
        ['0 6 * * *', 'report', job],
        [30_000, 'report', job],
        ['report', job, '0 6 * * *'],
        ['report', '0 6 * * *', {}, job],
      ];
      for (const args of slips) assertRefused(() => untyped(...args), 'cron(name, when, job');
      assertRefused(() => untyped.schedule('0 6 * * *', job), 'cron(name, when, job');
      assertRefused(() => untyped('report', '0 6 * * *', job, { timezone: 'UTC' }), 'write timeZone');
    }),
  ));
