/**
 * Reads the string that an application passes as `when`. People paste it from crontab, Quartz, Spring, AWS, Kubernetes
 * or node-cron. A string that these read differently is refused, with the spelling of each reading.
 *
 * Stored plans do not pass through here, so a schedule that is stored with such a string can still be opened.
 */
import { cronError } from './error-messages.ts';
import { dateOf, findSyntaxError, tickAfter, WEEKDAYS } from './ticks.ts';
import { showTyped, unquote } from './typed-text.ts';

const UNITS: readonly (readonly [name: RegExp, ms: number])[] = [
  [/^(ms|milliseconds?|)$/, 1],
  [/^(s|secs?|seconds?)$/, 1000],
  [/^(m|mins?|minutes?)$/, 60_000],
  [/^(h|hours?)$/, 3_600_000],
  [/^(d|days?)$/, 86_400_000],
];

/** The marker of a weekday that matches in addition to the day of the month. Plans are stored without it. */
const EITHER = / \|(?=\w|\*)/;

/** Returns the expression or the instant as a plan stores it. @throws `invalid_value` */
export function readExpression(typed: string, timeZone: string, nowMs: number): string {
  const text = unquote(typed).replace(/\s+/g, ' ');
  const when = text.replace(EITHER, ' ');
  const fields = { path: 'when', expression: showTyped(text) };
  const detail = findForeignForm(text) ?? findInvalid(when);
  if (detail !== null) throw cronError('cron_invalid_expression', 'not-applied', { ...fields, detail });
  if (dateOf(when) !== null) return when;
  const ambiguity = findSecondReading(text.split(' '));
  if (ambiguity !== null) throw cronError('cron_ambiguous', 'not-applied', { ...fields, detail: ambiguity });
  if (tickAfter({ plan: { when, timeZone }, sinceMs: 0 }, nowMs) !== null) return when;
  throw cronError('cron_never_matches', 'not-applied', fields);
}

/** Returns what to write instead of a form that only another scheduler understands. */
function findForeignForm(text: string): string | null {
  const [, zone, rest] = /^(?:CRON_)?TZ ?= ?(\S+) (.*)/i.exec(text) ?? [];
  if (zone !== undefined)
    return `Write '${showTyped(rest ?? '')}' with the option { timeZone: '${showTyped(unquote(zone))}' }.`;
  if (/^(at\()?\d{4}-\d\d?-\d\d?(?![\d-])/i.test(text)) return findInvalidDate(text);
  const intervalMs = intervalOf(text.toLowerCase());
  if (intervalMs !== null) return `Pass an interval as a number of milliseconds, without quotes: ${intervalMs}.`;
  if (/^@reboot\b/i.test(text)) return 'Call the function at startup, or use once(name, fn) to run it only once.';
  if (/(^| )H(?![a-z])/.test(text)) return 'Replace the H of Jenkins with a number, or H/n with */n, and set jitterMs.';
  const wrapped = /^cron ?\( ?(.*?) ?\)$/i.exec(text)?.[1];
  const fields = (wrapped ?? text).split(' ');
  const hasYear = wrapped !== undefined || fields[2] === '?' || fields[4] === '?' || /^\d{4}\b/.test(fields[5] ?? '');
  if (fields.length === 6 && hasYear && findInvalid(fields.slice(0, 4).join(' ') + ' *') === null)
    return `Six fields start with seconds here, but end with a year in AWS. Write '${showTyped(fromAws(fields))}'.`;
  return wrapped === undefined ? null : 'Write the fields without cron( and ).';
}

/** Only an instant in UTC may be a string. `Date` would turn February 30 into a day in March. */
function findInvalidDate(text: string): string | null {
  const [year = 0, month = 0, day = 0] = (text.match(/\d+/g) ?? []).map(Number);
  const date = new Date(Date.UTC(year, month - 1, day));
  if (date.getUTCMonth() !== month - 1) return 'There is no such day.';
  if (dateOf(text) !== null) return Number.isNaN(Date.parse(text)) ? 'There is no such time.' : null;
  const example = /^\S+T[\d:.]+[+-]\d\d:\d\d$/.test(text) ? text : `${date.toISOString().slice(0, 10)}T06:00:00Z`;
  return `Pass a single point in time as a Date with its offset from UTC, such as new Date('${example}').`;
}

/** Reads `30000`, `5m`, `@every 1h30m`, `every 5 minutes`, `rate(5 minutes)` and `PT5M`. */
function intervalOf(text: string): number | null {
  const duration = text.replace(/^(@?every |rate ?\(|pt)|\)$|_/g, '');
  let totalMs = 0;
  const rest = duration.replace(/(\d+(?:\.\d+)?)(?: ?([a-z]+) ?|$)/gy, (_, count: string, unit: string = '') => {
    totalMs += Number(count) * (UNITS.find(([name]) => name.test(unit))?.[1] ?? NaN);
    return '';
  });
  return rest === '' && totalMs > 0 ? totalMs : null;
}

function fromAws([minute, hour, day, month, weekday = '', year]: readonly string[]): string {
  const fields = [minute, hour, day, month, nameWeekdays(weekday, 1)].join(' ').replaceAll('?', '*');
  return year === '*' ? fields : `0 ${fields} ${year}`;
}

/** Replaces the numbers of weekdays, but not those of steps or of `#`. `sunday` is the number of Sunday. */
function nameWeekdays(field: string, sunday: 0 | 1): string {
  return field.replace(/(?<![/#\d])\d(?!\d)/g, (digit) => WEEKDAYS[(Number(digit) - sunday) % 7] ?? digit);
}

function findInvalid(when: string): string | null {
  const errorOf = (text: string): string | null => findSyntaxError({ when: text, timeZone: 'UTC' });
  const error = errorOf(when);
  if (error === null) return null;
  const words = when.split(' ');
  const count = [1, 5, 6].findLast((n) => /^[a-z/.~$#]/i.test(words[n] ?? '') && !errorOf(words.slice(0, n).join(' ')));
  if (count !== undefined)
    return `If '${showTyped(words[count] ?? '')}' starts a user name, a command or a comment, write only '${words.slice(0, count).join(' ')}'.`;
  if (/steps cannot be greater/.test(error))
    return 'A step cannot exceed the range of its field. Pass an interval as a number of milliseconds.';
  if (words.length >= 5) return error;
  return 'Write five fields (minute, hour, day, month, weekday), or @hourly, @daily, @weekly, @monthly or @yearly. The arguments are cron(name, when, job).';
}

function findSecondReading(fields: readonly string[]): string | null {
  if (fields.length < 5) return null;
  const [dayAt, weekdayAt] = fields.length === 5 ? [2, 4] : [3, 5];
  const [day = '', weekday = ''] = [fields[dayAt], fields[weekdayAt]];
  const spell = (field: string): string => `'${fields.with(weekdayAt, field).join(' ')}'`;
  if (fields.some((field, i) => field.includes('?') && i !== dayAt && i !== weekdayAt))
    return 'Outside of the day and the weekday, ? can mean any value or the time of the start. Write * or a number.';
  // Only Quartz and Spring have both seconds and a question mark, and only Spring has a weekday 0.
  const [quartz, spring] = [nameWeekdays(weekday, 1), nameWeekdays(weekday, 0)];
  if (fields.length > 5 && day === '?' && quartz !== spring && !/(?<![/\d])0/.test(weekday))
    return `Weekday 1 is Sunday in Quartz and Monday in Spring. Write ${spell(quartz)} for Quartz, or ${spell(spring)} for Spring.`;
  if (/^[*?]$/.test(day) || /^([*?]$|[+|])/.test(weekday)) return null;
  const both = `${spell(`+${weekday}`)} if both the day and the weekday must match, as in node-cron and Spring`;
  return `Write ${both}, or ${spell(`|${weekday}`)} if either is enough, as in POSIX crontab.`;
}
