/**
 * Reads the option `timeZone`. `Intl` accepts names that do not mean what they seem to: `BST` is Dhaka, `EST` has no
 * daylight saving time, and `Etc/GMT+2` is behind UTC. Such names are refused, with the names to use.
 */
import { cronError } from './error-messages.ts';
import { findSyntaxError } from './ticks.ts';
import { showTyped, unquote } from './typed-text.ts';

/** The common abbreviations of each zone, and its name on Windows without "Standard Time". */
const OTHER_NAMES: Readonly<Record<string, string>> = {
  'America/New_York': 'et,est,edt,eastern',
  'America/Chicago': 'ct,cst,cdt,central',
  'America/Denver': 'mt,mst,mdt,mountain',
  'America/Phoenix': 'mst,us mountain',
  'America/Los_Angeles': 'pt,pst,pdt,pacific',
  'America/Halifax': 'ast,adt,atlantic',
  'America/St_Johns': 'nst,ndt,newfoundland',
  'America/Sao_Paulo': 'brt,e. south america',
  'America/Argentina/Buenos_Aires': 'art,argentina',
  'Europe/London': 'bst,gmt',
  'Europe/Lisbon': 'wet,west',
  'Europe/Berlin': 'cet,cest,met,w. europe,central europe,central european,romance',
  'Europe/Athens': 'eet,eest,gtb',
  'Europe/Moscow': 'msk,russian',
  'Asia/Kolkata': 'ist,india',
  'Europe/Dublin': 'ist',
  'Asia/Jerusalem': 'ist,idt,israel',
  'Asia/Riyadh': 'ast,arab',
  'Asia/Dhaka': 'bst,bangladesh',
  'Asia/Shanghai': 'cst,china',
  'Asia/Singapore': 'sgt,singapore',
  'Asia/Seoul': 'kst,korea',
  'Asia/Tokyo': 'jst,tokyo',
  'Australia/Sydney': 'aet,aest,aedt,aus eastern',
  'Pacific/Auckland': 'nzst,nzdt,new zealand',
};

const UTC = /^(z|(etc\/)?(utc|uct|gmt)([+-]?0+(:00)?)?)$/i;
const ABBREVIATION = /^[a-z]{2,3}t$/i;
const OFFSET = /^(etc\/gmt|utc|gmt|) ?([+-])(\d\d?):?(\d\d)?$/i;

/** Returns the zone as a plan stores it. @throws `invalid_value` */
export function readTimeZone(typed: string): string {
  const name = unquote(typed);
  if (UTC.test(name)) return 'UTC';
  const [, prefix, sign, hours = '', minutes = '00'] = OFFSET.exec(name) ?? [];
  const offset = `${hours.padStart(2, '0')}:${minutes}`;
  const timeZone = prefix === '' ? `${sign}${offset}` : name;
  if (!prefix && !ABBREVIATION.test(name) && findSyntaxError({ when: 1000, timeZone }) === null) return timeZone;
  const detail = prefix
    ? `Its sign is read both ways. Write '+${offset}' for a clock that is ahead of UTC, '-${offset}' for one that is behind, ` +
      "or a name such as 'Europe/Berlin' to follow daylight saving time."
    : `Write ${suggestNames(name.toLowerCase()) || "the IANA name of the zone, such as 'Europe/Berlin'"}.`;
  throw cronError('cron_invalid_time_zone', 'not-applied', { path: 'options.timeZone', name: showTyped(name), detail });
}

function suggestNames(name: string): string {
  const short = name.replace(/( standard| daylight| summer)? time$/, '');
  const known = Object.keys(OTHER_NAMES).filter((zone) => OTHER_NAMES[zone]?.split(',').includes(short));
  const city = `/${name.split('/').at(-1)?.replaceAll(' ', '_')}`;
  const cities = Intl.supportedValuesOf('timeZone').filter((zone) => zone.toLowerCase().endsWith(city));
  return [...known, ...cities].map((zone) => `'${zone}'`).join(' or ');
}
